//! What a caller is entitled to.

use std::ops::BitOrAssign;

use proto_ids::maps::HashMap;
use proto_rpcs::{Access, Scope};
use regex::Regex;

/// Permissions for this namespace hold in the whole cluster, and in all namespaces.
const SYSTEM: &str = "temporal-system";

/// The role of another cluster; what stands in the place of the namespace is its name.
const REPLICATE: &str = "replicate";

/// The role of a gateway, in [`SYSTEM`].
const GATEWAY: &str = "gateway";

/// Roles in one place, together: as in Temporal, a set that has a role entitles to whatever lower ones do.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Role(u8);

impl Role {
    /// Entitles to nothing by itself.
    pub const WORKER: Self = Self(1);
    /// May read.
    pub const READER: Self = Self(2);
    /// May do what applications do.
    pub const WRITER: Self = Self(4);
    /// May do everything.
    pub const ADMIN: Self = Self(8);

    fn for_access(access: Access) -> Self {
        match access {
            Access::ReadOnly => Self::READER,
            Access::Write => Self::WRITER,
            Access::Admin => Self::ADMIN,
        }
    }

    fn named(name: &str) -> Option<Self> {
        Some(match name.to_ascii_lowercase().as_str() {
            "worker" => Self::WORKER,
            "read" => Self::READER,
            "write" => Self::WRITER,
            "admin" => Self::ADMIN,
            _ => return None,
        })
    }
}

impl BitOrAssign for Role {
    fn bitor_assign(&mut self, other: Self) {
        self.0 |= other.0;
    }
}

/// How permissions are written: a pattern with the groups `namespace` and `role`.
#[derive(Clone, Debug)]
pub struct Pattern(pub(crate) Regex);

/// The text is no pattern of permissions.
#[derive(Debug, thiserror::Error)]
pub enum BadPattern {
    /// It is no regular expression.
    #[error(transparent)]
    Syntax(#[from] regex::Error),
    /// A group lacks.
    #[error("must contain the groups (?P<namespace>...) and (?P<role>...)")]
    Groups,
}

impl std::str::FromStr for Pattern {
    type Err = BadPattern;

    fn from_str(text: &str) -> Result<Self, BadPattern> {
        let pattern = Regex::new(text)?;
        let has = |wanted| pattern.capture_names().flatten().any(|name| name == wanted);
        match has("namespace") && has("role") {
            true => Ok(Self(pattern)),
            false => Err(BadPattern::Groups),
        }
    }
}

/// Who calls, and what that entitles it to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Claims {
    /// The name that the caller has proved.
    pub subject: String,
    /// Its roles in the whole cluster.
    pub system: Role,
    /// Its roles in single namespaces.
    pub namespaces: HashMap<String, Role>,
    /// The cluster that it is, by the permission `CLUSTER:replicate`.
    pub cluster: Option<String>,
    /// Whether it may read the routes, and pass on the certificates of its clients.
    pub is_gateway: bool,
    /// All that its token says, as JSON; empty without one.
    pub told: String,
}

impl Claims {
    /// Adds what permissions entitle to. Those that cannot be read entitle to nothing.
    pub(crate) fn grant<'a>(
        &mut self,
        permissions: impl IntoIterator<Item = &'a str>,
        pattern: Option<&Pattern>,
    ) {
        for permission in permissions {
            let parts = match pattern {
                None => permission.split_once(':'),
                Some(Pattern(pattern)) => pattern.captures(permission).and_then(|found| {
                    let part = |name| found.name(name).map(|part| part.as_str());
                    Some((part("namespace")?, part("role")?))
                }),
            };
            if let Some((cluster, REPLICATE)) = parts {
                self.cluster = Some(cluster.to_owned());
                continue;
            }
            if parts == Some((SYSTEM, GATEWAY)) {
                self.is_gateway = true;
                continue;
            }
            let Some((namespace, role)) = parts.and_then(|(n, r)| Some((n, Role::named(r)?)))
            else {
                tracing::warn!(
                    permission,
                    subject = self.subject,
                    "ignoring a permission that cannot be parsed"
                );
                continue;
            };
            match namespace {
                SYSTEM => self.system |= role,
                name => *self.namespaces.entry(name.to_owned()).or_default() |= role,
            }
        }
    }

    /// Whether the text is a permission that entitles to anything.
    pub(crate) fn is_permission(text: &str) -> bool {
        match text.split_once(':') {
            None | Some(("", _)) => false,
            Some((_, REPLICATE) | (SYSTEM, GATEWAY)) => true,
            Some((_, role)) => Role::named(role).is_some_and(|role| role != Role::WORKER),
        }
    }

    pub(crate) fn allow_workers(&self, namespace: &str) -> bool {
        self.allow(Scope::Namespace, Access::Write, namespace)
    }

    /// Whether they entitle to this access. `namespace` counts where the scope is one.
    pub fn allow(&self, scope: Scope, access: Access, namespace: &str) -> bool {
        let mut role = self.system;
        if scope == Scope::Namespace {
            role |= self.namespaces.get(namespace).copied().unwrap_or_default();
        }
        role >= Role::for_access(access)
    }

    /// Whether they entitle to this access in any namespace.
    pub(crate) fn allow_somewhere(&self, access: Access) -> bool {
        let mut roles = [&self.system].into_iter().chain(self.namespaces.values());
        roles.any(|role| *role >= Role::for_access(access))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAMESPACE: Scope = Scope::Namespace;

    fn claims(permissions: &[&str], pattern: Option<&str>) -> Claims {
        let pattern = pattern.map(|text| text.parse().unwrap());
        let mut claims = Claims::default();
        claims.grant(permissions.iter().copied(), pattern.as_ref());
        claims
    }

    #[test]
    fn roles_count_where_they_are_given() {
        let claims = claims(
            &[
                "orders:Write",
                "stock:read",
                "stock:worker",
                "nonsense",
                "a:b",
            ],
            None,
        );
        assert!(claims.allow(NAMESPACE, Access::Write, "orders"));
        assert!(claims.allow(NAMESPACE, Access::ReadOnly, "orders"));
        assert!(!claims.allow(NAMESPACE, Access::Admin, "orders"));
        assert!(claims.allow(NAMESPACE, Access::ReadOnly, "stock"));
        // A worker writes; the role alone does not entitle to it, as with Temporal.
        assert!(!claims.allow(NAMESPACE, Access::Write, "stock"));
        for (scope, namespace) in [
            (NAMESPACE, "other"),
            (NAMESPACE, ""),
            (Scope::Cluster, "orders"),
        ] {
            assert!(!claims.allow(scope, Access::ReadOnly, namespace));
        }
    }

    #[test]
    fn a_role_in_the_system_holds_everywhere() {
        let claims = claims(&["temporal-system:write"], None);
        for (scope, namespace) in [(NAMESPACE, "any"), (Scope::Cluster, "")] {
            assert!(claims.allow(scope, Access::Write, namespace));
            assert!(!claims.allow(scope, Access::Admin, namespace));
        }
    }

    #[test]
    fn permissions_may_be_written_otherwise() {
        let pattern = r"^(?P<role>\w+)@(?P<namespace>\w+)$";
        let claims = claims(&["admin@orders", "orders:admin"], Some(pattern));
        assert!(claims.allow(NAMESPACE, Access::Admin, "orders"));
        assert_eq!(claims.namespaces.len(), 1);
        assert!(matches!("(".parse::<Pattern>(), Err(BadPattern::Syntax(_))));
        assert!(matches!(
            "(?P<role>.*)".parse::<Pattern>(),
            Err(BadPattern::Groups)
        ));
    }
}

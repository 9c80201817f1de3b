//! Who may call what. A caller proves by a token or a certificate who it is; that gives it claims, and the table of RPCs says
//! which of them a call needs. The rules, the claims and the configuration are those of Temporal Server's default authorizer and
//! claim mapper.
//!
//! [`Authorization::guard`] stands before all services of a frontend's port. What is about the cluster is decided there; a call
//! on a namespace goes on with a [`Caller`], since the namespace stands in the message.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod caller;
mod certificate_rule;
mod claims;
mod external;
mod fetch;
mod guard;
mod keys;
mod token;
mod verifier;
mod watch;

use std::{fmt, path::PathBuf, sync::Arc, time::Duration};

use arc_swap::ArcSwap;
use cluster_audit::AuditLog;
use cluster_rpc::{ChannelOptions, Channels, Security, guard::AuthenticatedPeer, web::WebClient};
use cluster_runtime::{
    Metrics,
    task::{TaskKind, Tasks},
};
use regex::Regex;

pub use self::{
    caller::{Caller, CallerSlot},
    certificate_rule::CertificateRule,
    claims::{BadPattern, Claims, Pattern, Role},
    external::ExternalOptions,
    fetch::{BadSource, Source},
};
use self::{external::External, keys::Keys, token::Tokens, watch::Watch};

/// How callers are known, and what that entitles them to.
#[derive(Clone, Debug)]
pub struct Options {
    /// Where the keys are that tokens are signed with, as JSON Web Key Sets.
    pub key_sources: Vec<Source>,
    /// CAs that the certificates of those on the web must come from; those that this machine trusts when empty.
    pub key_trust: Vec<PathBuf>,
    /// How often they are read again. An unknown key has them read again in any case, not more often than every ten seconds.
    pub refresh_interval: Option<Duration>,
    /// The claim of a token that lists permissions.
    pub permissions_claim: String,
    /// How a permission is written, unless it is `NAMESPACE:ROLE`.
    pub permissions_pattern: Option<Pattern>,
    /// Whom a token must be meant for.
    pub audience: Option<String>,
    /// Who must have issued it.
    pub issuer: Option<String>,
    /// The header that has the token.
    pub header: String,
    /// What the holders of certificates may do that show no token.
    pub certificates: Vec<CertificateRule>,
    /// Fits the subject of the CAs that issue the certificates of clusters. `None` allows every trusted CA.
    pub cluster_issuer: Option<Regex>,
    /// A server with rules of its own, which decides instead of the roles.
    pub external: Option<ExternalOptions>,
}

impl Options {
    /// Describes each issuer that fits none of the trusted CAs' subjects, and so admits no caller.
    pub fn unmatched_issuers(&self, subjects: &[String]) -> Vec<String> {
        let of_rules = self
            .certificates
            .iter()
            .filter_map(|rule| rule.issuer.as_ref());
        let all = (self
            .cluster_issuer
            .iter()
            .map(|issuer| ("clusterIssuer", issuer)))
        .chain(of_rules.map(|issuer| ("certificates.issuer", issuer)));
        all.filter(|(_, issuer)| {
            !subjects
                .iter()
                .any(|subject| certificate_rule::fits(issuer, subject))
        })
        .map(|(key, issuer)| {
            format!(
                "global.authorization.{key}: `{issuer}` matches none of the trusted CAs ({}), \
                     so it rejects every certificate",
                subjects.join("; ")
            )
        })
        .collect()
    }

    /// What decides who gets in, in one line for the audit log. Keys have entries of their own.
    pub fn brief(&self) -> String {
        let mut parts = vec![match &self.external {
            Some(external) => format!("external authorizer at {}", external.address),
            None => "default authorizer".to_owned(),
        }];
        parts.push(format!("permissions in claim {}", self.permissions_claim));
        parts.extend(
            self.permissions_pattern
                .iter()
                .map(|p| format!("written as {}", p.0)),
        );
        parts.extend(self.issuer.iter().map(|name| format!("issuer {name}")));
        parts.extend(self.audience.iter().map(|name| format!("audience {name}")));
        parts.extend(
            self.cluster_issuer
                .iter()
                .map(|ca| format!("clusters certified by {ca}")),
        );
        parts.extend(self.certificates.iter().map(CertificateRule::brief));
        parts.join(", ")
    }
}

/// The authorization of a frontend. Cheap to clone.
#[derive(Clone)]
pub struct Authorization(Arc<Inner>);

struct Inner {
    tokens: Tokens,
    options: Options,
    /// They replace those of `options`.
    certificates: ArcSwap<Vec<CertificateRule>>,
    is_cluster: Box<dyn Fn(&AuthenticatedPeer) -> bool + Send + Sync>,
    watch: Arc<Watch>,
    external: Option<Arc<External>>,
}

impl Authorization {
    /// Reads the keys and keeps them fresh. When they cannot be read, callers with tokens are refused until they can.
    /// `is_cluster` says whether a certificate is that of another cluster. Refused calls are counted, and the audit log tells of
    /// those that matter. `security` is for the way to the external authorizer.
    pub async fn start(
        options: Options,
        security: Security,
        web: WebClient,
        metrics: &Metrics,
        audit: AuditLog,
        tasks: &Tasks,
        is_cluster: impl Fn(&AuthenticatedPeer) -> bool + Send + Sync + 'static,
    ) -> Self {
        let external = options.external.clone().map(|external| {
            let way = ChannelOptions::within_cluster();
            let channels = Channels::new(web.network().clone(), security, way);
            Arc::new(External::new(external, channels))
        });
        let sources = options.key_sources.clone();
        let keys = Keys::new(sources, options.key_trust.clone(), web, audit.clone());
        keys.refresh().await;
        if let Some(every) = options.refresh_interval {
            let keys = keys.clone();
            tasks.spawn_restarting(TaskKind::Background, "token-keys", move || {
                let keys = keys.clone();
                async move {
                    loop {
                        tokio::time::sleep(every).await;
                        keys.refresh().await;
                    }
                }
            });
        }
        Self(Arc::new(Inner {
            tokens: Tokens::new(keys, &options),
            certificates: ArcSwap::from_pointee(options.certificates.clone()),
            options,
            is_cluster: Box::new(is_cluster),
            watch: Arc::new(Watch::new(metrics, audit)),
            external,
        }))
    }
}

impl Authorization {
    /// Replaces the rules for certificates, also for the next call on each open connection.
    pub fn set_certificate_rules(&self, rules: Vec<CertificateRule>) {
        self.0.certificates.store(Arc::new(rules));
    }

    /// The header that has the token.
    pub fn header(&self) -> &str {
        &self.0.options.header
    }
}

impl fmt::Debug for Authorization {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Authorization by {:?}", self.0.options.key_sources)
    }
}

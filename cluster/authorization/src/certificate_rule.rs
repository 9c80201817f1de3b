//! The rules that give permissions to the holders of certificates.

use cluster_rpc::guard::AuthenticatedPeer;
use regex::Regex;

/// Permissions of those whose certificate has a name like this.
#[derive(Clone, Debug)]
pub struct CertificateRule {
    /// Fits the whole of the subject, of its common name, or of a DNS name or a URI among the alternative names.
    pub name: Regex,
    /// Fits the whole subject of the trusted CA that must have issued it. `None` allows every trusted CA.
    pub issuer: Option<Regex>,
    /// Whether it applies only while the certificate is that of a registered cluster.
    pub is_for_peer: bool,
    /// As tokens list them.
    pub permissions: Vec<String>,
}

impl CertificateRule {
    /// A rule for any certificate with this name.
    pub fn new(name: Regex, permissions: Vec<String>) -> Self {
        Self {
            name,
            issuer: None,
            is_for_peer: false,
            permissions,
        }
    }

    pub(crate) fn applies_to(&self, holder: &AuthenticatedPeer, is_cluster: bool) -> bool {
        let mut names = [&holder.subject]
            .into_iter()
            .chain(&holder.common_name)
            .chain(&holder.dns_names)
            .chain(&holder.uris);
        names.any(|name| fits(&self.name, name))
            && is_issued_by(holder, self.issuer.as_ref())
            && (is_cluster || !self.is_for_peer)
    }

    /// Describes it for the audit log.
    pub(crate) fn brief(&self) -> String {
        let mut holders = format!("certificates {}", self.name);
        if let Some(issuer) = &self.issuer {
            holders += &format!(" from {issuer}");
        }
        if self.is_for_peer {
            holders += " of a registered cluster";
        }
        format!("{holders} have {}", self.permissions.join(" "))
    }
}

/// Whether a CA whose subject fits `issuer` has issued the certificate. True without a pattern.
pub(crate) fn is_issued_by(holder: &AuthenticatedPeer, issuer: Option<&Regex>) -> bool {
    issuer.is_none_or(|issuer| holder.issuers.iter().any(|subject| fits(issuer, subject)))
}

pub(crate) fn fits(pattern: &Regex, text: &str) -> bool {
    pattern
        .find(text)
        .is_some_and(|found| found.len() == text.len())
}

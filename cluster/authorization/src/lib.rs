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
mod issuer;
mod keys;
mod stored_keys;
mod token;
mod token_rule;
mod verifier;
mod watch;

use std::{fmt, path::PathBuf, sync::Arc, time::Duration};

use arc_swap::ArcSwap;
use cluster_audit::AuditLog;
use cluster_rpc::{ChannelOptions, Channels, Security, guard::AuthenticatedPeer, web::WebClient};
use cluster_runtime::{Metrics, task::Tasks};
use futures::future::join_all;
use proto_failover::meridian::failover::v1::TokenIssuer;
use regex::Regex;
use schema_store::record::RecordStore;

pub use self::{
    caller::{Caller, CallerSlot},
    certificate_rule::CertificateRule,
    claims::{BadPattern, Claims, Pattern, Role},
    external::ExternalOptions,
    fetch::{BadSource, Source},
    issuer::IssuerOptions,
    keys::KeyOptions,
    token_rule::{BadRule, TokenRule},
};
use self::{
    external::External,
    issuer::Issuer,
    keys::{KeyDeps, Keys},
    token::Tokens,
    watch::Watch,
};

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
    /// Further issuers of tokens, each with its own keys and rules.
    pub issuers: Vec<IssuerOptions>,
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
        parts.extend(self.issuers.iter().map(IssuerOptions::brief));
        parts.join(", ")
    }
}

/// The authorization of a frontend. Cheap to clone.
#[derive(Clone)]
pub struct Authorization(Arc<Inner>);

/// What an [`Authorization`] needs of its frontend.
pub struct AuthorizationDeps<'a> {
    /// For the connection to the external authorizer.
    pub security: Security,
    /// Reads key sets.
    pub web: WebClient,
    /// Keeps the key sets of `issuers`.
    pub store: Arc<dyn RecordStore>,
    /// Counts refused calls.
    pub metrics: &'a Metrics,
    /// Records changes of keys, and refused administrative calls.
    pub audit: AuditLog,
    /// Runs the refreshes of the keys.
    pub tasks: &'a Tasks,
}

struct Inner {
    tokens: ArcSwap<Tokens>,
    /// The issuer of Temporal's keys in the configuration. It is not reloaded.
    key_provider: Option<Arc<Issuer>>,
    key_deps: KeyDeps,
    options: Options,
    /// These two replace those of `options`.
    certificates: ArcSwap<Vec<CertificateRule>>,
    cluster_issuer: ArcSwap<Option<Regex>>,
    is_cluster: Box<dyn Fn(&AuthenticatedPeer) -> bool + Send + Sync>,
    watch: Arc<Watch>,
    external: Option<Arc<External>>,
}

impl Authorization {
    /// Reads the keys and keeps them fresh. Tokens are refused until their keys could be read.
    /// `is_cluster` says whether a certificate is that of another cluster.
    pub async fn start(
        options: Options,
        deps: AuthorizationDeps<'_>,
        is_cluster: impl Fn(&AuthenticatedPeer) -> bool + Send + Sync + 'static,
    ) -> Self {
        let external = options.external.clone().map(|external| {
            let way = ChannelOptions::within_cluster();
            let channels = Channels::new(deps.web.network().clone(), deps.security, way);
            Arc::new(External::new(external, channels))
        });
        let key_deps = KeyDeps {
            web: deps.web,
            store: deps.store,
            audit: deps.audit.clone(),
            tasks: deps.tasks.clone(),
        };
        let mut key_provider = None;
        if !options.key_sources.is_empty() {
            let key_options = KeyOptions {
                sources: options.key_sources.clone(),
                trust: options.key_trust.clone(),
                token_file: None,
                refresh_interval: options.refresh_interval,
            };
            let keys = Keys::start(key_options, None, &key_deps).await;
            key_provider = Some(Arc::new(Issuer::of_key_provider(&options, keys)));
        }
        let authorization = Self(Arc::new(Inner {
            tokens: ArcSwap::from_pointee(Tokens::new(Vec::new())),
            key_provider,
            key_deps,
            certificates: ArcSwap::default(),
            cluster_issuer: ArcSwap::default(),
            options: options.clone(),
            is_cluster: Box::new(is_cluster),
            watch: Arc::new(Watch::new(deps.metrics, deps.audit)),
            external,
        }));
        authorization.set_rules(options).await;
        authorization
    }

    /// Replaces the issuers of tokens and of clusters, and the rules for certificates, also for the
    /// next call on each open connection. Ignores the other options.
    pub async fn set_rules(&self, options: Options) {
        (self.0.cluster_issuer).store(Arc::new(options.cluster_issuer));
        self.0.certificates.store(Arc::new(options.certificates));
        let started = options.issuers.into_iter().map(|it| self.start_issuer(it));
        let mut issuers = join_all(started).await;
        issuers.extend(self.0.key_provider.clone());
        self.0.tokens.store(Arc::new(Tokens::new(issuers)));
    }

    /// An issuer keeps its keys while their sources are unchanged, because those may be down.
    async fn start_issuer(&self, options: IssuerOptions) -> Arc<Issuer> {
        let running = self.0.tokens.load_full();
        let keys = match running.issuers().iter().find(|it| it.has_keys_of(&options)) {
            Some(same) => same.keys.clone(),
            None => {
                Keys::start(
                    options.keys.clone(),
                    Some(&options.issuer),
                    &self.0.key_deps,
                )
                .await
            }
        };
        Arc::new(Issuer::with_rules(options, keys))
    }

    /// Describes the issuers, and which of their tokens may run workers in the namespace.
    pub fn token_issuers(&self, namespace: &str) -> Vec<TokenIssuer> {
        let tokens = self.0.tokens.load();
        let issuers = tokens.issuers().iter();
        issuers.map(|issuer| issuer.describe(namespace)).collect()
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

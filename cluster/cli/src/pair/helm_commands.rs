//! The `kubectl` and `helm` commands of one release, as the operator can paste them. Pure.
//!
//! Each command names its context and namespace, so the current context never decides where a site
//! is installed.

use cluster_runtime::terminal::shell_word;

use super::{
    description::{Backups, Description, Release},
    directory::Directory,
};

/// Makes `kubectl create` print the object, so that `kubectl apply` can create or update it.
const PRINT: &str = "--dry-run=client -o json";

pub(super) struct HelmCommands<'a> {
    name: &'a str,
    release: &'a Release,
    chart: &'a str,
    description: &'a Description,
    directory: &'a Directory,
}

impl<'a> HelmCommands<'a> {
    /// Returns `None` if `pair.toml` has no release of that name.
    pub(super) fn of(
        name: &'a str,
        description: &'a Description,
        directory: &'a Directory,
    ) -> Option<Self> {
        let kubernetes = description.kubernetes.as_ref()?;
        Some(Self {
            name,
            release: kubernetes.releases.get(name)?,
            chart: &kubernetes.chart,
            description,
            directory,
        })
    }

    /// Returns the lines that install the release in an empty Kubernetes cluster.
    pub(super) fn install(&self) -> Vec<String> {
        let mut secrets = format!("{} && {}", self.create_namespace(), self.apply_secrets());
        if self.is_site() {
            let variable = format!("{}_PASSWORD", self.name.to_uppercase().replace('-', "_"));
            // The password comes second, because only the pair's secrets can refuse another pair.
            // With `:?`, an unset variable does not replace the password with an empty one.
            secrets = format!(
                "{secrets} && kubectl create secret generic meridian-database \
                 --from-literal=password=\"${{{variable}:?}}\" {PRINT} | {} apply -f -",
                self.kubectl()
            );
        }
        self.with_upgrade(secrets)
    }

    /// Returns the lines that move a site to another database. A rolling update would run pods with
    /// both databases behind one address.
    pub(super) fn reinstall(&self) -> Vec<String> {
        let mut lines = vec![self.uninstall()];
        lines.extend(self.install());
        lines
    }

    pub(super) fn uninstall(&self) -> String {
        format!(
            "helm uninstall {} --kube-context {} -n {} --cascade foreground --wait",
            self.name,
            shell_word(&self.release.context),
            self.release.namespace
        )
    }

    /// Returns the lines that apply changed values. Those can name secrets that are new.
    pub(super) fn upgrade(&self) -> Vec<String> {
        self.with_upgrade(self.apply_secrets())
    }

    pub(super) fn apply_secrets(&self) -> String {
        format!("{} apply -f {}", self.kubectl(), self.file("secrets.json"))
    }

    /// `kubectl apply` would remove the labels with which others have applied an existing namespace.
    fn create_namespace(&self) -> String {
        let kubectl = format!("kubectl --context {}", shell_word(&self.release.context));
        let name = &self.release.namespace;
        format!("({kubectl} get namespace {name} 2>/dev/null || {kubectl} create namespace {name})")
    }

    fn with_upgrade(&self, secrets: String) -> Vec<String> {
        let mut lines = vec![secrets];
        if let Some(backups) = &self.description.backups
            && self.is_site()
        {
            lines.extend(self.backup_access(backups));
        }
        lines.push(format!(
            "helm upgrade --install {} {} --kube-context {} -n {} -f {} --wait",
            self.name,
            shell_word(self.chart),
            shell_word(&self.release.context),
            self.release.namespace,
            self.file("values.yaml")
        ));
        lines
    }

    /// These secrets are never replaced, because a backup cannot be read without its earlier keys.
    fn backup_access(&self, backups: &Backups) -> Vec<String> {
        let credentials = if backups.storage.starts_with("gs:") {
            r#"--from-file=credentials.json="${GOOGLE_APPLICATION_CREDENTIALS:?}""#
        } else {
            r#"--from-literal=AWS_ACCESS_KEY_ID="${AWS_ACCESS_KEY_ID:?}" --from-literal=AWS_SECRET_ACCESS_KEY="${AWS_SECRET_ACCESS_KEY:?}""#
        };
        let keys = r#"--from-file=backup.keys="${BACKUP_KEY_FILE:?}""#;
        let kubectl = self.kubectl();
        let mut lines = Vec::new();
        for (secret, source) in [
            (&backups.credentials_secret, credentials),
            (&backups.key_secret, keys),
        ] {
            lines.extend(secret.iter().map(|name| {
                format!(
                    "({kubectl} get secret {name} || {kubectl} create secret generic {name} {source})"
                )
            }));
        }
        lines.extend(backups.claim.iter().map(|claim| {
            format!(
                "# {} needs the claim {claim} in {}, with ReadWriteMany access to a volume that both sites share",
                self.name, self.release.namespace
            )
        }));
        lines
    }

    fn is_site(&self) -> bool {
        self.description.site(self.name).is_some()
    }

    fn kubectl(&self) -> String {
        let context = shell_word(&self.release.context);
        format!("kubectl --context {context} -n {}", self.release.namespace)
    }

    fn file(&self, name: &str) -> String {
        let path = self.directory.named.join(self.name).join(name);
        let path = path.display().to_string();
        // Both programs read `-f` as a line of CSV.
        if path.contains([',', '"']) {
            shell_word(&format!("\"{}\"", path.replace('"', "\"\"")))
        } else {
            shell_word(&path)
        }
    }
}

/// Returns the end of a step. A step is one line, so the commands are chained, and comments follow them.
pub(super) fn run_lines(lines: &[String]) -> String {
    let lines = lines.iter().map(String::as_str);
    let (comments, commands): (Vec<_>, Vec<_>) = lines.partition(|line| line.starts_with('#'));
    let text = format!("run: {} {}", commands.join(" && "), comments.join(" "));
    text.trim_end().to_owned()
}

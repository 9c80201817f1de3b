//! Reads a profile from the `temporal` CLI's TOML file. Like that CLI, it ignores unknown keys.

use std::{
    collections::BTreeMap,
    io::ErrorKind,
    path::{Path, PathBuf},
};

use anyhow::{Context, anyhow, bail, ensure};
use serde::{Deserialize, de::IgnoredAny};

use super::Layer;
use crate::{
    ClientFlags, Environment,
    flags::explicit,
    tls::{Pem, TlsOptions},
    toml_hint::no_break_space_hint,
    warn,
};

const DEFAULT_PROFILE: &str = "default";

#[derive(Default, Deserialize)]
#[serde(default)]
struct ConfigFile {
    profile: BTreeMap<String, ProfileTable>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ProfileTable {
    address: String,
    namespace: String,
    api_key: String,
    grpc_meta: BTreeMap<String, String>,
    tls: Option<TlsTable>,
    oauth: Option<IgnoredAny>,
    authority: Option<IgnoredAny>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct TlsTable {
    disabled: bool,
    client_cert_path: String,
    client_cert_data: String,
    client_key_path: String,
    client_key_data: String,
    server_ca_cert_path: String,
    server_ca_cert_data: String,
    server_name: String,
    disable_host_verification: Option<bool>,
}

/// Returns the options of the selected profile. Only the default profile may be missing.
pub(super) fn load(flags: &ClientFlags, environment: &Environment) -> anyhow::Result<Layer> {
    let name = explicit(flags.profile.as_ref());
    if flags.disable_config_file {
        ensure!(
            name.is_none(),
            "--profile cannot be used with --disable-config-file"
        );
        return Ok(Layer::default());
    }
    let name = name.or_else(|| environment.get("TEMPORAL_PROFILE"));
    let Some((path, text)) = read(flags, environment)? else {
        return match name {
            Some(name) => bail!(
                "profile {name} not found: there is no configuration file; pass one with --config-file"
            ),
            None => Ok(Layer::default()),
        };
    };
    let mut profiles = parse(&path, &text)?.profile;
    let (path, selected) = (path.display(), name.as_deref().unwrap_or(DEFAULT_PROFILE));
    match profiles.remove(selected) {
        Some(profile) => profile
            .into_layer(selected)
            .with_context(|| format!("invalid profile {selected} in {path}")),
        None if name.is_none() => Ok(Layer {
            unselected: profiles.into_keys().collect(),
            ..Layer::default()
        }),
        None => bail!(
            "profile {selected} not found in {path}, which has [{}]; check --profile and \
             TEMPORAL_PROFILE",
            Vec::from_iter(profiles.into_keys()).join(", ")
        ),
    }
}

/// Returns the path and text of the configuration file, if there is one.
fn read(
    flags: &ClientFlags,
    environment: &Environment,
) -> anyhow::Result<Option<(PathBuf, String)>> {
    let flag = explicit(flags.config_file.as_ref());
    let is_required = flag.is_some();
    let named = flag.or_else(|| environment.get("TEMPORAL_CONFIG_FILE"));
    let is_default = named.is_none();
    let named = named.map(PathBuf::from);
    let Some(path) = named.or_else(|| environment.default_config_file()) else {
        return Ok(None);
    };
    let error = match std::fs::read_to_string(&path) {
        Ok(text) => return Ok(Some((path, text))),
        Err(error) => error,
    };
    let is_missing = matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory);
    let failure = format!("cannot read the profiles in {}: {error}", path.display());
    match (is_default, is_missing) {
        (true, true) => {}
        // In a container, HOME often names a directory of another user.
        (true, false) if error.kind() == ErrorKind::PermissionDenied => warn(&failure),
        // The `temporal` CLI accepts a variable that names a file which does not exist yet.
        (false, true) if !is_required => warn(&failure),
        _ => bail!(failure),
    }
    Ok(None)
}

/// The error omits the excerpt that the parser provides, because the line may contain a secret.
fn parse(path: &Path, text: &str) -> anyhow::Result<ConfigFile> {
    toml::from_str(text).map_err(|error| {
        let before = text.bytes().take(error.span().map_or(0, |span| span.start));
        anyhow!(
            "cannot parse {}, line {}: {}{}; fix the file or pass --disable-config-file",
            path.display(),
            before.filter(|byte| *byte == b'\n').count() + 1,
            error.message(),
            no_break_space_hint(text, &error)
        )
    })
}

impl ProfileTable {
    fn into_layer(self, name: &str) -> anyhow::Result<Layer> {
        if self.oauth.is_some() {
            warn("the profile's oauth settings are not supported; pass a token with --api-key");
        }
        if self.authority.is_some() {
            warn("the profile's authority is not supported; calls use the address as authority");
        }
        let use_tls = self.tls.as_ref().map(|tls| !tls.disabled);
        let tls = self.tls.unwrap_or_default();
        let pem = |name: &str, path: String, data: String| {
            Pem::choose(
                (&format!("tls.{name}_path"), non_empty(path)),
                (&format!("tls.{name}_data"), non_empty(data)),
            )
        };
        Ok(Layer {
            profile_name: Some(name.to_owned()),
            unselected: Vec::new(),
            address: non_empty(self.address),
            namespace: non_empty(self.namespace),
            api_key: non_empty(self.api_key),
            headers: self.grpc_meta,
            use_tls,
            tls: TlsOptions {
                ca: pem(
                    "server_ca_cert",
                    tls.server_ca_cert_path,
                    tls.server_ca_cert_data,
                )?,
                cert: pem("client_cert", tls.client_cert_path, tls.client_cert_data)?,
                key: pem("client_key", tls.client_key_path, tls.client_key_data)?,
                server_name: non_empty(tls.server_name),
                skip_verification: tls.disable_host_verification,
            },
        })
    }
}

fn non_empty(text: String) -> Option<String> {
    (!text.is_empty()).then_some(text)
}

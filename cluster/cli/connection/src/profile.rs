//! Merges the profile, the environment variables and the flags, in rising order of precedence.

mod file;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use anyhow::{Context, bail};
use tonic::metadata::{
    AsciiMetadataKey, AsciiMetadataValue, BinaryMetadataKey, BinaryMetadataValue, MetadataMap,
};

use crate::{
    ClientFlags, DEFAULT_ADDRESS, DEFAULT_NAMESPACE, Environment, Flag,
    flags::explicit,
    print_once,
    tls::{Pem, TlsOptions},
};

/// The connection options in effect.
pub struct Profile {
    /// The address to use unless `--address` is on the command line.
    pub address: String,
    /// The namespace to use unless `--namespace` is on the command line.
    pub namespace: String,
    /// The API key and the other headers to send with every call.
    pub metadata: MetadataMap,
    /// The file's profiles, if none is selected and no variable sets the address.
    pub unselected: Vec<String>,
    /// The name of the profile that set the namespace, if one did.
    namespace_from: Option<String>,
    /// Set if the API key comes from the file, and no flag or variable accepts plaintext.
    key_scope: Option<KeyScope>,
    pub(crate) transport: Transport,
    pub(crate) tls: TlsOptions,
}

/// The only address that may receive a profile's API key in plaintext.
struct KeyScope {
    address: String,
    header: String,
}

/// Whether connections use TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transport {
    Plaintext,
    Tls,
    /// There is an API key, but no TLS option. Plaintext is used if the server does not speak TLS.
    TlsFirst,
}

/// The options from one source.
#[derive(Default)]
struct Layer {
    profile_name: Option<String>,
    unselected: Vec<String>,
    address: Option<String>,
    namespace: Option<String>,
    api_key: Option<String>,
    /// An empty value removes the header of a lower layer.
    headers: BTreeMap<String, String>,
    use_tls: Option<bool>,
    tls: TlsOptions,
}

impl Profile {
    /// Reads the configuration file and applies the variables and flags.
    ///
    /// # Errors
    ///
    /// Fails if the file or a value is invalid, or if the selected profile does not exist.
    pub fn load(flags: &ClientFlags, environment: &Environment) -> anyhow::Result<Self> {
        let file = file::load(flags, environment)?;
        let mut overrides = Layer::default();
        if !flags.disable_config_env {
            overrides.apply(Layer::of_variables(environment)?);
        }
        overrides.apply(Layer::of_flags(flags));
        let uses_file_namespace = file.namespace.is_some() && overrides.namespace.is_none();
        let namespace_from = file.profile_name.clone().filter(|_| uses_file_namespace);
        let uses_file_key = file.api_key.is_some() && overrides.api_key.is_none();
        let key_scope = (uses_file_key && overrides.use_tls.is_none()).then(|| KeyScope {
            address: file
                .address
                .as_deref()
                .unwrap_or(DEFAULT_ADDRESS)
                .to_owned(),
            header: flags.api_key_header.to_ascii_lowercase(),
        });
        let unselected = match overrides.address {
            Some(_) => Vec::new(),
            None => file.unselected.clone(),
        };
        let mut merged = Layer::default();
        merged.apply(file);
        merged.apply(overrides);
        Ok(Self {
            unselected,
            namespace_from,
            key_scope,
            metadata: merged.metadata(&flags.api_key_header)?,
            transport: match (merged.use_tls, &merged.api_key) {
                (Some(true), _) => Transport::Tls,
                (None, Some(_)) => Transport::TlsFirst,
                (Some(false), _) | (None, None) => Transport::Plaintext,
            },
            address: merged.address.unwrap_or_else(|| DEFAULT_ADDRESS.into()),
            namespace: merged.namespace.unwrap_or_else(|| DEFAULT_NAMESPACE.into()),
            tls: merged.tls,
        })
    }

    /// Sets the namespace unless it is on the command line, and says so if a profile chose it.
    pub fn resolve_namespace(&self, flag: &mut Flag) {
        if let (None, Some(profile)) = (flag.explicit(), &self.namespace_from) {
            print_once(&format!(
                "using namespace {} from profile {profile}",
                self.namespace
            ));
        }
        flag.fall_back_to(&self.namespace);
    }

    /// Returns the headers without the API key, if this address must not receive it in plaintext.
    pub(crate) fn without_foreign_key(&self, address: &str) -> Option<MetadataMap> {
        let scope = self
            .key_scope
            .as_ref()
            .filter(|scope| scope.address != address)?;
        let mut metadata = self.metadata.clone();
        metadata.remove(&scope.header);
        Some(metadata)
    }

    /// Drops the expected server name, which applies only to the first cluster. TLS stays enabled.
    pub fn clear_server_name(&mut self) {
        self.tls.server_name = None;
    }
}

impl Layer {
    fn of_variables(environment: &Environment) -> anyhow::Result<Self> {
        let pem = |path: &str, data: &str| {
            Pem::choose((path, environment.get(path)), (data, environment.get(data)))
        };
        // As in the `temporal` CLI, the older names override the newer ones.
        let either = |old: &str, new: &str| -> anyhow::Result<Option<Pem>> {
            match pem(old, &format!("{old}_DATA"))? {
                None => pem(&format!("{new}_PATH"), &format!("{new}_DATA")),
                found => Ok(found),
            }
        };
        Ok(Self {
            profile_name: None,
            unselected: Vec::new(),
            address: environment.get("TEMPORAL_ADDRESS"),
            namespace: environment.get("TEMPORAL_NAMESPACE"),
            api_key: environment.get("TEMPORAL_API_KEY"),
            headers: environment.headers(),
            use_tls: environment.boolean("TEMPORAL_TLS")?,
            tls: TlsOptions {
                ca: either("TEMPORAL_TLS_CA", "TEMPORAL_TLS_SERVER_CA_CERT")?,
                cert: either("TEMPORAL_TLS_CERT", "TEMPORAL_TLS_CLIENT_CERT")?,
                key: either("TEMPORAL_TLS_KEY", "TEMPORAL_TLS_CLIENT_KEY")?,
                server_name: environment.get("TEMPORAL_TLS_SERVER_NAME"),
                skip_verification: environment.boolean("TEMPORAL_TLS_DISABLE_HOST_VERIFICATION")?,
            },
        })
    }

    fn of_flags(flags: &ClientFlags) -> Self {
        Self {
            api_key: explicit(flags.api_key.as_ref()),
            use_tls: flags.tls,
            tls: TlsOptions {
                ca: explicit(flags.tls_ca_path.as_ref()).map(Pem::File),
                cert: explicit(flags.tls_cert_path.as_ref()).map(Pem::File),
                key: explicit(flags.tls_key_path.as_ref()).map(Pem::File),
                server_name: explicit(flags.tls_server_name.as_ref()),
                skip_verification: None,
            },
            ..Self::default()
        }
    }

    /// Overrides these options with those that `higher` sets.
    fn apply(&mut self, higher: Self) {
        fn set<T>(option: &mut Option<T>, value: Option<T>) {
            *option = value.or(option.take());
        }
        // A TLS option enables TLS, unless its own layer or a higher one disables it.
        let implied = (higher.tls != TlsOptions::default()).then_some(true);
        set(&mut self.use_tls, higher.use_tls.or(implied));
        set(&mut self.address, higher.address);
        set(&mut self.namespace, higher.namespace);
        set(&mut self.api_key, higher.api_key);
        set(&mut self.tls.ca, higher.tls.ca);
        set(&mut self.tls.cert, higher.tls.cert);
        set(&mut self.tls.key, higher.tls.key);
        set(&mut self.tls.server_name, higher.tls.server_name);
        set(
            &mut self.tls.skip_verification,
            higher.tls.skip_verification,
        );
        for (name, value) in higher.headers {
            let name = name.to_ascii_lowercase().replace('_', "-");
            self.headers.insert(name, value);
        }
    }

    /// Errors never include a value, which may be a secret.
    fn metadata(&self, api_key_header: &str) -> anyhow::Result<MetadataMap> {
        let mut metadata = MetadataMap::new();
        for (name, value) in self.headers.iter().filter(|(_, value)| !value.is_empty()) {
            if let Ok(key) = name.parse::<BinaryMetadataKey>() {
                let mut value = BinaryMetadataValue::from_bytes(value.as_bytes());
                value.set_sensitive(true);
                metadata.insert_bin(key, value);
                continue;
            }
            let (Ok(key), Some(value)) = (name.parse::<AsciiMetadataKey>(), sensitive(value))
            else {
                bail!(
                    "the gRPC header {name} has an invalid name or value; check grpc_meta in the \
                     profile and the TEMPORAL_GRPC_META_ variables"
                );
            };
            metadata.insert(key, value);
        }
        if let Some(key) = &self.api_key {
            let token = sensitive(&format!("Bearer {key}"))
                .context("the API key contains characters that are not allowed in a header")?;
            let header = api_key_header.to_ascii_lowercase();
            let header = header.parse::<AsciiMetadataKey>();
            let header = header.context("--api-key-header is not a valid header name")?;
            metadata.insert(header, token);
        }
        Ok(metadata)
    }
}

fn sensitive(text: &str) -> Option<AsciiMetadataValue> {
    let mut value: AsciiMetadataValue = text.parse().ok()?;
    value.set_sensitive(true);
    Some(value)
}

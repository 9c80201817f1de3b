//! The connection flags that every command with a server has.

use std::{ffi::OsStr, fmt, ops::Deref, path::PathBuf};

use clap::{
    Arg, Args, Command,
    builder::{StringValueParser, TypedValueParser, ValueParserFactory},
    parser::ValueSource,
};

/// The address if no flag, variable or profile sets one.
pub const DEFAULT_ADDRESS: &str = "127.0.0.1:7233";
/// The namespace if no flag, variable or profile sets one.
pub const DEFAULT_NAMESPACE: &str = "default";

/// Flags for the profile, the credentials and TLS.
#[derive(Clone, Debug, Args)]
pub struct ClientFlags {
    /// Profile to use from the `temporal` CLI's configuration file. Defaults to the profile named
    /// default, if it exists.
    #[arg(long, env = "TEMPORAL_PROFILE")]
    pub(crate) profile: Option<Flag>,
    /// TOML file with the profiles. Defaults to temporalio/temporal.toml in the user's
    /// configuration directory.
    #[arg(long, env = "TEMPORAL_CONFIG_FILE")]
    pub(crate) config_file: Option<Flag>,
    /// Do not read a profile.
    #[arg(long)]
    pub(crate) disable_config_file: bool,
    /// Ignore the environment variables for the address, namespace, credentials and TLS.
    #[arg(long)]
    pub(crate) disable_config_env: bool,
    /// Bearer token, for servers that require authentication.
    #[arg(long, env = "TEMPORAL_API_KEY", hide_env_values = true)]
    pub(crate) api_key: Option<Flag>,
    /// Header that carries the token. Must match the server's `authHeaderName`.
    #[arg(long, default_value = "authorization")]
    pub(crate) api_key_header: String,
    /// Require TLS, or plaintext with --tls=false. The variable TEMPORAL_TLS does the same. The
    /// other TLS options imply TLS. With only an API key, the command tries TLS first, and warns if
    /// the server supports only plaintext.
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true",
        hide_possible_values = true
    )]
    pub(crate) tls: Option<bool>,
    /// PEM file with the CAs that verify the server's certificate. Defaults to the system's CAs.
    #[arg(long, env = "TEMPORAL_TLS_SERVER_CA_CERT_PATH")]
    pub(crate) tls_ca_path: Option<Flag>,
    /// PEM file with the client certificate.
    #[arg(long, env = "TEMPORAL_TLS_CLIENT_CERT_PATH")]
    pub(crate) tls_cert_path: Option<Flag>,
    /// PEM file with the private key of the client certificate.
    #[arg(long, env = "TEMPORAL_TLS_CLIENT_KEY_PATH")]
    pub(crate) tls_key_path: Option<Flag>,
    /// Name expected in the server's certificate.
    #[arg(long, env = "TEMPORAL_TLS_SERVER_NAME")]
    pub(crate) tls_server_name: Option<Flag>,
}

/// The TLS options of a connection that no flag, variable or profile describes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsFiles {
    /// The CAs that verify the server.
    pub ca: Option<PathBuf>,
    /// The client's certificate.
    pub certificate: Option<PathBuf>,
    /// The client's private key.
    pub key: Option<PathBuf>,
    /// The name expected in the server's certificate.
    pub server_name: Option<String>,
}

impl From<&TlsFiles> for ClientFlags {
    /// Without any option, the connection is plaintext.
    fn from(files: &TlsFiles) -> Self {
        let path = |path: &PathBuf| Flag::given(&path.display().to_string());
        Self {
            profile: None,
            config_file: None,
            disable_config_file: true,
            disable_config_env: true,
            api_key: None,
            api_key_header: "authorization".to_owned(),
            tls: None,
            tls_ca_path: files.ca.as_ref().map(path),
            tls_cert_path: files.certificate.as_ref().map(path),
            tls_key_path: files.key.as_ref().map(path),
            tls_server_name: files.server_name.as_deref().map(Flag::given),
        }
    }
}

impl ClientFlags {
    /// Returns those on the command line that name a profile, a file or a server, with their values.
    pub fn typed(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let flags = [
            ("--config-file", &self.config_file),
            ("--profile", &self.profile),
            ("--tls-ca-path", &self.tls_ca_path),
            ("--tls-cert-path", &self.tls_cert_path),
            ("--tls-key-path", &self.tls_key_path),
            ("--tls-server-name", &self.tls_server_name),
        ];
        (flags.into_iter()).filter_map(|(name, flag)| Some((name, flag.as_ref()?.explicit()?)))
    }

    /// Returns flags that select another profile of the same file, with no overrides.
    #[must_use]
    pub fn only_profile(&self, name: &str) -> Self {
        Self {
            profile: Some(Flag::given(name)),
            disable_config_env: true,
            api_key: None,
            tls: None,
            tls_ca_path: None,
            tls_cert_path: None,
            tls_key_path: None,
            tls_server_name: None,
            ..self.clone()
        }
    }
}

/// The value of a flag that a profile can also set.
///
/// clap fills in the flag's variable or default, which `--help` shows. Only a value from the command
/// line overrides the [`Profile`](crate::Profile), which reads the variables itself.
#[derive(Clone, Debug)]
pub struct Flag {
    text: String,
    is_explicit: bool,
}

/// Records whether a value came from the command line.
#[derive(Clone)]
pub struct FlagParser;

impl Flag {
    /// A value that counts as given on the command line.
    pub fn given(text: &str) -> Self {
        Self {
            text: text.to_owned(),
            is_explicit: true,
        }
    }

    /// Returns the value if it was on the command line.
    pub fn explicit(&self) -> Option<&str> {
        self.is_explicit.then_some(&self.text)
    }

    /// Replaces the value unless it was on the command line.
    pub fn fall_back_to(&mut self, value: &str) {
        if !self.is_explicit {
            value.clone_into(&mut self.text);
        }
    }
}

impl Deref for Flag {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}

impl fmt::Display for Flag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.text)
    }
}

impl ValueParserFactory for Flag {
    type Parser = FlagParser;

    fn value_parser() -> FlagParser {
        FlagParser
    }
}

impl TypedValueParser for FlagParser {
    type Value = Flag;

    fn parse_ref(
        &self,
        command: &Command,
        arg: Option<&Arg>,
        value: &OsStr,
    ) -> Result<Flag, clap::Error> {
        self.parse_ref_(command, arg, value, ValueSource::CommandLine)
    }

    fn parse_ref_(
        &self,
        command: &Command,
        arg: Option<&Arg>,
        value: &OsStr,
        source: ValueSource,
    ) -> Result<Flag, clap::Error> {
        Ok(Flag {
            text: StringValueParser::new().parse_ref(command, arg, value)?,
            is_explicit: source == ValueSource::CommandLine,
        })
    }
}

/// Returns a flag's value if it was on the command line and is not empty.
pub(crate) fn explicit(flag: Option<&Flag>) -> Option<String> {
    let value = flag?.explicit().filter(|value| !value.is_empty());
    value.map(str::to_owned)
}

//! Errors of connections, worded so that the next step is plain: which host, what happened, what to do.

use std::{error::Error, fmt, io, time::Duration};

/// A server that could not be talked to.
#[derive(Debug)]
pub struct Unreachable {
    address: String,
    cause: Cause,
    suggests_plaintext: bool,
}

#[derive(Debug, PartialEq, Eq)]
enum Cause {
    /// No process listens there.
    Refused,
    /// The host's name means nothing.
    Unresolved,
    /// The network has no route to the host.
    NoRoute,
    /// No answer came in time.
    TimedOut,
    /// The server accepted the connection, but did not respond within this time.
    Silent(Duration),
    /// TLS was spoken to a plaintext port.
    NotTls,
    /// The server's certificate does not come from a CA that is trusted here.
    Untrusted,
    /// The server's certificate is for other names.
    WrongName,
    /// The server's certificate cannot be used for another reason.
    BadCertificate(String),
    /// The server refused the certificate shown to it, or that none was shown.
    Refusal(String),
    /// The connection ended without an answer; whether TLS and a client certificate were used tells why.
    Ended { tls: bool, certificate: bool },
}

impl Unreachable {
    /// The meaning of a transport error.
    pub(crate) fn new(
        address: &str,
        tls: bool,
        certificate: bool,
        error: &(dyn Error + 'static),
    ) -> Self {
        let ended = Cause::Ended { tls, certificate };
        Self {
            address: address.to_owned(),
            cause: chain(error).find_map(cause_of).unwrap_or(ended),
            suggests_plaintext: false,
        }
    }

    /// The error for a server that did not respond within `timeout`.
    pub(crate) fn silent(address: &str, timeout: Duration) -> Self {
        Self {
            address: address.to_owned(),
            cause: Cause::Silent(timeout),
            suggests_plaintext: false,
        }
    }

    /// Records that `error` occurred before the connection was established.
    pub(crate) fn in_handshake(mut self, error: &(dyn Error + 'static)) -> Self {
        use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
        let mut errors = chain(error).filter_map(|error| error.downcast_ref::<io::Error>());
        let is_closed =
            errors.any(|e| matches!(e.kind(), BrokenPipe | ConnectionReset | UnexpectedEof));
        self.suggests_plaintext = is_closed || self.cause == Cause::NotTls;
        self
    }

    /// True if the server closed a TLS handshake or responded in another protocol, as a plaintext
    /// port does. False after a certificate error, a TLS alert or a timeout.
    pub(crate) fn suggests_plaintext(&self) -> bool {
        self.suggests_plaintext
    }

    /// True if the error is what a server causes by rejecting the client's certificate. A proxy
    /// without a server can cause it too.
    pub fn suggests_rejection(&self) -> bool {
        matches!(
            self.cause,
            Cause::Refusal(_)
                | Cause::Ended {
                    certificate: true,
                    ..
                }
        )
    }

    /// Whether an error of a call came from the transport, and not from the server.
    pub fn is_transport(status: &tonic::Status) -> bool {
        status.source().is_some()
    }
}

/// The error and what caused it.
fn chain<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |&e| e.source())
}

fn cause_of(error: &(dyn Error + 'static)) -> Option<Cause> {
    if let Some(tls) = error.downcast_ref::<rustls::Error>() {
        return of_tls(tls);
    }
    let io = error.downcast_ref::<io::Error>()?;
    if let Some(tls) = io.get_ref().and_then(|e| e.downcast_ref::<rustls::Error>()) {
        return of_tls(tls);
    }
    match io.kind() {
        io::ErrorKind::ConnectionRefused => Some(Cause::Refused),
        io::ErrorKind::NetworkUnreachable | io::ErrorKind::HostUnreachable => Some(Cause::NoRoute),
        io::ErrorKind::TimedOut => Some(Cause::TimedOut),
        // What the resolver says has no kind of its own.
        _ if io.to_string().contains("lookup address") => Some(Cause::Unresolved),
        _ => None,
    }
}

fn of_tls(error: &rustls::Error) -> Option<Cause> {
    use rustls::{CertificateError, Error};
    Some(match error {
        Error::InvalidMessage(_) => Cause::NotTls,
        Error::InvalidCertificate(CertificateError::UnknownIssuer) => Cause::Untrusted,
        Error::InvalidCertificate(
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
        ) => Cause::WrongName,
        Error::InvalidCertificate(other) => Cause::BadCertificate(other.to_string()),
        Error::AlertReceived(alert) => Cause::Refusal(format!("{alert:?}")),
        _ => return None,
    })
}

impl fmt::Display for Unreachable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at = &self.address;
        match &self.cause {
            Cause::Refused => write!(
                f,
                "nothing listens on {at}: start the server, or name another one with --address"
            ),
            Cause::Unresolved => write!(
                f,
                "cannot resolve the host of {at}: --address takes HOST:PORT, such as 127.0.0.1:7233"
            ),
            Cause::NoRoute => write!(
                f,
                "there is no route to {at}: check the address and the network"
            ),
            Cause::TimedOut => write!(
                f,
                "connection to {at} timed out: check the address, the server and any firewall in between"
            ),
            Cause::Silent(timeout) => write!(
                f,
                "{at} did not respond within {} s: the server may be frozen or overloaded. If the \
                 cluster is down, point --address at another cluster",
                timeout.as_secs()
            ),
            Cause::NotTls => write!(
                f,
                "{at} does not use TLS: omit the --tls options or pass --tls=false, or use the server's TLS port"
            ),
            Cause::Untrusted => write!(
                f,
                "the certificate of {at} was not issued by a CA in --tls-ca-path (by default, the system's CAs): pass the CA that issued it"
            ),
            Cause::WrongName => write!(
                f,
                "the certificate of {at} is not valid for this host name: pass one of its names \
                 with --tls-server-name"
            ),
            Cause::BadCertificate(why) => write!(
                f,
                "the certificate of {at} is invalid ({why}): replace it on the server"
            ),
            Cause::Refusal(alert) => write!(
                f,
                "{at} rejected the client certificate ({alert}): --tls-cert-path and \
                 --tls-key-path must name a valid certificate from a CA that the server trusts. \
                 The server's log has the details"
            ),
            Cause::Ended { tls: false, .. } => write!(
                f,
                "{at} closed the connection without a response. If the address is a proxy or \
                 load balancer, check that the server behind it is running. If the port requires \
                 TLS, pass --tls-ca-path (and --tls-cert-path with --tls-key-path for mutual \
                 TLS)"
            ),
            Cause::Ended {
                certificate: false, ..
            } => write!(
                f,
                "{at} closed the connection without a response. Check that the server is \
                 running. If it requires a client certificate, pass --tls-cert-path and \
                 --tls-key-path"
            ),
            Cause::Ended { .. } => write!(
                f,
                "{at} closed the connection without a response. Check that the server is \
                 running, and that the certificate in --tls-cert-path is neither expired nor revoked, \
                 and comes from a CA that the server trusts. The server's log has the details"
            ),
        }
    }
}

impl Error for Unreachable {}

#[cfg(test)]
mod tests {
    use rustls::{AlertDescription, CertificateError, InvalidMessage};

    use super::*;

    fn described(error: impl Error + 'static, tls: bool) -> String {
        Unreachable::new("db.example:7233", tls, false, &error).to_string()
    }

    fn tls(error: rustls::Error) -> io::Error {
        io::Error::new(io::ErrorKind::InvalidData, error)
    }

    #[test]
    fn an_unreachable_network_is_not_reported_as_a_closed_connection() {
        let text = described(io::Error::from(io::ErrorKind::NetworkUnreachable), false);
        assert!(
            text.starts_with("there is no route to db.example"),
            "{text}"
        );
    }

    #[test]
    fn only_a_port_without_tls_suggests_plaintext() {
        use rustls::Error::{AlertReceived, DecryptError, InvalidCertificate};
        for (error, expected) in [
            (tls(InvalidMessage::InvalidContentType.into()), true),
            (io::ErrorKind::UnexpectedEof.into(), true),
            (tls(InvalidCertificate(CertificateError::Expired)), false),
            (
                tls(AlertReceived(AlertDescription::HandshakeFailure)),
                false,
            ),
            (tls(DecryptError), false),
            (io::ErrorKind::TimedOut.into(), false),
        ] {
            let failure = Unreachable::new("west:7233", true, false, &error).in_handshake(&error);
            assert_eq!(failure.suggests_plaintext(), expected, "{error}");
        }
    }

    #[test]
    fn a_server_out_of_reach_is_told_with_host_cause_and_remedy() {
        let cases = [
            (
                io::Error::from(io::ErrorKind::ConnectionRefused),
                "nothing listens on",
            ),
            (io::Error::from(io::ErrorKind::TimedOut), "timed out"),
            (
                tls(rustls::Error::InvalidMessage(
                    InvalidMessage::InvalidContentType,
                )),
                "does not use TLS: omit the --tls options",
            ),
            (
                tls(rustls::Error::InvalidCertificate(
                    CertificateError::UnknownIssuer,
                )),
                "was not issued by a CA in --tls-ca-path",
            ),
            (
                tls(rustls::Error::InvalidCertificate(
                    CertificateError::NotValidForName,
                )),
                "--tls-server-name",
            ),
            (
                tls(rustls::Error::AlertReceived(
                    AlertDescription::CertificateExpired,
                )),
                "(CertificateExpired): --tls-cert-path",
            ),
            (
                io::Error::from(io::ErrorKind::BrokenPipe),
                "If it requires a client certificate",
            ),
        ];
        for (error, expected) in cases {
            let described = described(error, true);
            assert!(described.contains("db.example:7233"), "{described}");
            assert!(described.contains(expected), "{described}");
        }
        let plain = described(io::Error::from(io::ErrorKind::BrokenPipe), false);
        assert!(
            plain.contains("If the port requires TLS, pass --tls-ca-path"),
            "{plain}"
        );
    }
}

//! A list of certificates that count no more, `ca.crl`, made by the authority in a folder (`issue`).

use std::{
    fs, io,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use rcgen::{
    CertificateRevocationListParams, KeyIdMethod, RevokedCertParams, SerialNumber, date_time_ymd,
};
use rustls_pki_types::CertificateRevocationListDer;
use x509_parser::{
    certificate::X509Certificate, prelude::FromDer, revocation_list::CertificateRevocationList,
};

use crate::{
    CertError,
    expiry::since_epoch,
    identity::{parse_certificates, parse_revoked},
    issue::{PUBLIC, authority, read_if_present, replaced_file, take_turn, write_whole},
};

/// A list is read again whenever it changes, and nobody refuses an expired one.
const GOOD_FOR: Duration = Duration::from_secs(3_650 * 86_400);

/// Revokes every certificate that the folder has issued for a cluster or client, beside those that were revoked before; returns the list's file.
/// Whoever names it refuses the certificate from the next connection on.
pub fn revoke(dir: &Path, cluster: &str) -> Result<PathBuf, CertError> {
    let file = dir.join(format!("{cluster}.pem"));
    if !file.exists() {
        let remedy = "check the name, and that this is the folder of the CA that issued it";
        return Err(CertError::new(&file, "does not exist", remedy));
    }
    let _turn = take_turn(dir)?;
    let mut all = parse_certificates(&file, &read_if_present(&file)?)?;
    all.truncate(1);
    let replaced = replaced_file(dir, cluster);
    if replaced.exists() {
        all.extend(parse_certificates(&replaced, &read_if_present(&replaced)?)?);
    }
    let mut added = Vec::new();
    for certificate in &all {
        let serial = X509Certificate::from_der(certificate).map(|(_, c)| c.raw_serial().to_vec());
        added.push(serial.map_err(|e| unreadable(&file, &e))?);
    }
    extend_list(dir, added)
}

/// Returns the folder's list, which is created empty if nothing has been revoked. A server can name
/// it from its first start, so that a revocation only replaces a file.
pub fn ensure_list(dir: &Path) -> Result<PathBuf, CertError> {
    let _turn = take_turn(dir)?;
    extend_list(dir, Vec::new())
}

fn extend_list(dir: &Path, added: Vec<Vec<u8>>) -> Result<PathBuf, CertError> {
    let issuer = authority(dir)?;
    let list = dir.join("ca.crl");
    let mut revoked = match fs::read(&list) {
        Ok(pem) => serials(&list, &parse_revoked(&list, &pem)?)?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        Err(error) => return Err(CertError::read(&list, error)),
    };
    for serial in added {
        if !revoked.contains(&serial) {
            revoked.push(serial);
        }
    }
    let (epoch, now) = (date_time_ymd(1970, 1, 1), SystemTime::now());
    let number = u64::try_from(revoked.len()).unwrap_or(u64::MAX);
    let params = CertificateRevocationListParams {
        this_update: epoch + since_epoch(now),
        next_update: epoch + since_epoch(now + GOOD_FOR),
        crl_number: SerialNumber::from(number),
        issuing_distribution_point: None,
        revoked_certs: revoked
            .into_iter()
            .map(|serial| RevokedCertParams {
                serial_number: SerialNumber::from(serial),
                revocation_time: epoch + since_epoch(now),
                reason_code: None,
                invalidity_date: None,
            })
            .collect(),
        key_identifier_method: KeyIdMethod::Sha256,
    };
    let refused = |e: rcgen::Error| {
        CertError::new(&list, "cannot be issued", "report this as a bug").because(e)
    };
    let pem = params.signed_by(&issuer).and_then(|signed| signed.pem());
    write_whole(&list, pem.map_err(refused)?.as_bytes(), PUBLIC)?;
    Ok(list)
}

fn serials(
    file: &Path,
    lists: &[CertificateRevocationListDer<'_>],
) -> Result<Vec<Vec<u8>>, CertError> {
    let mut all = Vec::new();
    for list in lists {
        let (_, parsed) =
            CertificateRevocationList::from_der(list).map_err(|e| unreadable(file, &e))?;
        all.extend(
            parsed
                .iter_revoked_certificates()
                .map(|c| c.raw_serial().to_vec()),
        );
    }
    Ok(all)
}

fn unreadable(file: &Path, error: &dyn std::fmt::Display) -> CertError {
    CertError::new(file, "cannot be read", "reissue the certificate").because(error.to_string())
}

//! How a release of Temporal Server relates to those that `scenarios/interop` has tested.

/// The major and minor version of the newest tested release.
const NEWEST_TESTED: (u32, u32) = (1, 32);

/// Returns the major and minor number of a version such as `1.32.0`.
pub fn parse(version: &str) -> Option<(u32, u32)> {
    let mut numbers = version.split('.').map(|number| number.parse().ok());
    Some((numbers.next()??, numbers.next()??))
}

/// Returns a warning for operators if `version` is newer than every tested release.
pub fn warning_if_newer(version: &str) -> Option<String> {
    let (major, minor) = NEWEST_TESTED;
    (parse(version)? > NEWEST_TESTED).then(|| {
        format!(
            "Temporal {version} is newer than {major}.{minor}, the newest tested release, so \
             Meridian may drop parts of its events and state"
        )
    })
}

//! Versioning overrides, which replace the behavior that a workflow's code declares.

#![expect(deprecated, reason = "clients still send the older forms")]

use proto_messages::temporal::api::{
    enums::v1::VersioningBehavior,
    workflow::v1::{
        VersioningOverride,
        versioning_override::{Override, PinnedOverride, PinnedOverrideBehavior},
    },
};

use crate::version::{self, Version};

/// Validates an override and returns it in the current form.
pub fn normalize(given: &VersioningOverride) -> Result<VersioningOverride, &'static str> {
    let kind = match &given.r#override {
        Some(Override::AutoUpgrade(false)) => return Err("auto-upgrade override must be true"),
        Some(Override::Pinned(pinned)) if pinned.version.is_none() => {
            return Err("must provide version if override is pinned.");
        }
        Some(Override::Pinned(pinned))
            if pinned.behavior() == PinnedOverrideBehavior::Unspecified =>
        {
            return Err("must specify pinned override behavior if override is pinned.");
        }
        Some(Override::OneTime(once)) if once.target_deployment_version.is_none() => {
            return Err("must provide target deployment version if override is one-time.");
        }
        Some(kind) => kind.clone(),
        None => from_legacy(given)?,
    };
    Ok(VersioningOverride {
        r#override: Some(kind),
        ..Default::default()
    })
}

/// Returns the version to which a normalized override sends tasks, if it names one.
pub fn target(normalized: &VersioningOverride) -> Option<&Version> {
    match normalized.r#override.as_ref()? {
        Override::Pinned(pinned) => pinned.version.as_ref(),
        Override::OneTime(once) => once.target_deployment_version.as_ref(),
        Override::AutoUpgrade(_) => None,
    }
}

/// Returns the override that pins a workflow to a version.
pub fn pinned_to(version: Version) -> Override {
    Override::Pinned(PinnedOverride {
        behavior: PinnedOverrideBehavior::Pinned.into(),
        version: Some(version),
    })
}

/// Fills in the deprecated fields of a normalized override, which older clients display.
pub fn with_legacy_fields(mut normalized: VersioningOverride) -> VersioningOverride {
    match &normalized.r#override {
        Some(Override::Pinned(pinned)) => {
            normalized.pinned_version = version::legacy_id(pinned.version.as_ref());
            normalized.set_behavior(VersioningBehavior::Pinned);
        }
        Some(Override::AutoUpgrade(_)) => normalized.set_behavior(VersioningBehavior::AutoUpgrade),
        Some(Override::OneTime(_)) | None => {}
    }
    normalized
}

fn from_legacy(given: &VersioningOverride) -> Result<Override, &'static str> {
    use VersioningBehavior::{AutoUpgrade, Pinned, Unspecified};
    match (
        given.behavior(),
        &given.deployment,
        given.pinned_version.as_str(),
    ) {
        (Unspecified, ..) => Err("override behavior is required"),
        (AutoUpgrade, None, "") => Ok(Override::AutoUpgrade(true)),
        (AutoUpgrade, Some(_), _) => Err("only provide deployment if behavior is 'PINNED'"),
        (AutoUpgrade, None, _) => Err("only provide pinned version if behavior is 'PINNED'"),
        (Pinned, Some(old), _) => Ok(pinned_to(version::new(&old.series_name, &old.build_id))),
        (Pinned, None, "") => {
            Err("must provide deployment (deprecated) or pinned version if behavior is 'PINNED'")
        }
        (Pinned, None, text) => version::parse(text)
            .map(pinned_to)
            .ok_or("invalid version string, expected format is \"<deployment_name>.<build_id>\""),
    }
}

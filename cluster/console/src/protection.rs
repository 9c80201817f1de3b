//! Shows the protection that `GetStatus` reports, in the words of `meridian status`.

use maud::{Markup, html};
use proto_failover::meridian::failover::v1::{
    Availability, NamespaceStatus, Protection, ReadinessState,
};

use crate::{
    format,
    widgets::{self, Tone},
};

/// Says whether workflows run, by the namespaces that are worst off. Returns a title and a sentence,
/// unless all of them run with their standbys.
pub(crate) fn availability(all: &[NamespaceStatus]) -> Option<(Tone, &'static str, String)> {
    let worst = all.iter().min_by_key(|one| one.availability())?;
    let (tone, title) = match worst.availability() {
        Availability::Unspecified | Availability::Running => return None,
        Availability::Down => (Tone::Bad, "Down"),
        Availability::Unknown => (Tone::Bad, "Down or cut off"),
        Availability::Impaired => (Tone::Bad, "Impaired"),
        Availability::TakenOver => (Tone::Warn, "Running alone since a takeover"),
        Availability::Alone => (Tone::Warn, "Running alone"),
    };
    let alike = all
        .iter()
        .filter(|one| one.availability_detail == worst.availability_detail);
    let affected = match alike.count() {
        1 => worst.namespace.clone(),
        count => format::counted(count, "namespace"),
    };
    Some((
        tone,
        title,
        format!("{affected}: {}.", worst.availability_detail),
    ))
}

/// Summarizes the protection of all namespaces in one line.
pub(crate) fn headline(all: &[NamespaceStatus]) -> (Tone, String) {
    let replicated = Vec::from_iter(
        all.iter()
            .filter(|one| !one.standbys.is_empty() || !one.is_protected),
    );
    let total = format::counted(replicated.len(), "replicated namespace");
    let exposed = replicated.iter().filter(|one| !one.is_protected).count();
    let mut verdicts = all.iter().flat_map(|one| &one.standbys);
    if replicated.is_empty() {
        (Tone::Neutral, "No namespace is replicated".to_owned())
    } else if 0 < exposed {
        let is_down = verdicts.any(|verdict| verdict.state() == ReadinessState::ActiveDown);
        let tone = if is_down { Tone::Bad } else { Tone::Warn };
        (
            tone,
            format!("Not protected: {} of {total}", format::number(exposed)),
        )
    } else if replicated.iter().any(|one| !one.cause.is_empty()) {
        (Tone::Warn, format!("Protected: {total}, with warnings"))
    } else {
        (Tone::Good, format!("Protected: {total}"))
    }
}

/// The protection that the namespace has now.
pub(crate) fn badge(status: Option<&NamespaceStatus>) -> Markup {
    let Some(status) = status else {
        return widgets::badge(Tone::Busy, "Checking");
    };
    let tone = match (status.is_protected, status.current()) {
        (true, Protection::None) => Tone::Neutral,
        (true, _) => Tone::Good,
        (false, Protection::None) => Tone::Bad,
        (false, _) => Tone::Warn,
    };
    widgets::badge(tone, &name(status.current()))
}

/// The configured protection, and the state of automatic failover.
pub(crate) fn configured(status: Option<&NamespaceStatus>) -> String {
    let Some(status) = status else {
        return String::new();
    };
    let mut text = name(status.configured());
    if let Some(automatic) = &status.automatic {
        let state = format::words(automatic.state().as_str_name(), "AUTOMATIC_STATE_");
        text += &format!(" ({state})");
    }
    format!("Configured: {}", text.to_lowercase())
}

/// Why the namespace is not protected or has a warning, and what to do.
pub(crate) fn notice(status: Option<&NamespaceStatus>) -> Markup {
    let Some(status) = status.filter(|status| !status.cause.is_empty()) else {
        return html! {};
    };
    let title = if status.is_protected {
        "Protected, with a warning"
    } else {
        "Not protected"
    };
    let automatic = status.automatic.iter().map(|automatic| &automatic.detail);
    let body = html! {
        (widgets::folded(&status.cause))
        @for detail in automatic.filter(|detail| !status.cause.contains(*detail)) { (widgets::folded(detail)) }
        p { (widgets::sentence(&status.remedy)) }
    };
    widgets::notice(Tone::Warn, title, body)
}

fn name(protection: Protection) -> String {
    format::words(protection.as_str_name(), "PROTECTION_")
}

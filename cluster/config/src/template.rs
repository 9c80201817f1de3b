//! Temporal's template actions that read the environment, in files that say `# enable-template` near their beginning. They become
//! this program's own references; whatever else a template can do is refused.

use std::borrow::Cow;

/// Where the comment has to stand.
const BEGINNING: usize = 1_024;

/// The text without actions.
pub(super) fn without_actions(text: &str) -> Result<Cow<'_, str>, String> {
    let beginning = text.bytes().take(BEGINNING).collect::<Vec<_>>();
    let beginning = String::from_utf8_lossy(&beginning);
    let mut comments = beginning
        .lines()
        .filter(|l| l.trim_start().starts_with('#'));
    if !comments.any(|line| line.contains("enable-template")) {
        return Ok(text.into());
    }
    let (mut out, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once("{{") {
        let (action, after) = after
            .split_once("}}")
            .ok_or("a template action starts with {{ but has no closing }}")?;
        out.push_str(before);
        out.push_str(&reference(action).ok_or_else(|| {
            format!(
                "the template action `{}` is not supported; use `env \"NAME\"` or `default \"VALUE\" (env \"NAME\")`",
                action.trim()
            )
        })?);
        rest = after;
    }
    out.push_str(rest);
    Ok(out.into())
}

/// `${NAME:-VALUE}` for an action. A value that stands alone is text anyway, so `quote` has nothing to do.
fn reference(action: &str) -> Option<String> {
    let action = action.trim_matches(['-', ' ']);
    let action = match action.split_once('|') {
        Some((action, filter)) => (filter.trim() == "quote").then_some(action.trim())?,
        None => action,
    };
    let (value, variable) = match action.strip_prefix("default ") {
        Some(given) => {
            let (value, variable) = quoted(given)?;
            let variable = variable.trim().strip_prefix('(')?.strip_suffix(')')?;
            (value, variable.trim())
        }
        None => ("", action),
    };
    let (name, nothing) = quoted(variable.strip_prefix("env ")?)?;
    nothing.is_empty().then(|| format!("${{{name}:-{value}}}"))
}

/// The text in quotes, and what follows.
fn quoted(text: &str) -> Option<(&str, &str)> {
    text.trim_start().strip_prefix('"')?.split_once('"')
}

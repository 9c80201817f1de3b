//! Rewrites the shared statements, which are in PostgreSQL's syntax, for MySQL.
//!
//! This is not a parser. It handles the few forms that `plain` uses, and never sees users' text.

/// Translates parameters and upserts.
///
/// `DO NOTHING` is dropped, so a duplicate key fails with `Conflict`. `INSERT IGNORE` would also
/// truncate long values.
///
/// # Errors
///
/// Fails unless each parameter occurs once and in order, because MySQL's are positional.
pub(super) fn translate(sql: &str) -> Result<String, String> {
    let mut parts = sql.split('$');
    let mut text = parts.next().unwrap_or_default().to_owned();
    for (expected, part) in (1u32..).zip(parts) {
        let (number, rest) = split_word(part);
        if number.parse() != Ok(expected) {
            return Err(format!("parameter ${number} is out of order in: {sql}"));
        }
        text.extend(["?", rest]);
    }
    let text = text.replace("CAST(? AS BIGINT)", "?");
    let Some((insert, conflict)) = text.split_once("ON CONFLICT") else {
        return Ok(text);
    };
    let Some((_, assignments)) = conflict.split_once("SET") else {
        return Ok(insert.to_owned());
    };
    let mut parts = assignments.split("excluded.");
    let mut upsert = format!("{insert}ON DUPLICATE KEY UPDATE");
    upsert.extend(parts.next());
    for (column, rest) in parts.map(split_word) {
        upsert.extend(["VALUES(", column, ")", rest]);
    }
    Ok(upsert)
}

fn split_word(text: &str) -> (&str, &str) {
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    text.split_at(end.unwrap_or(text.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reordered_or_repeated_parameters_are_rejected() {
        assert_eq!(translate("SELECT $1, $2").as_deref(), Ok("SELECT ?, ?"));
        assert!(translate("SELECT $2, $1").is_err());
        assert!(translate("SELECT $1, $1").is_err());
    }
}

//! Parsers of files and of other servers' responses: no input makes one panic, hang or use much
//! memory.

mod archive;
mod elasticsearch;
mod plans;
mod templates;

use std::time::{Duration, Instant};

use serde_json::{Value as Json, json};

use crate::{Findings, dice::Dice, status_mb, texts::damaged};

/// Far above the milliseconds that an input needs, so that a busy machine passes.
const TIME_MAX: Duration = Duration::from_secs(20);
const MEMORY_MB_MAX: usize = 100;

/// Gives each parser `count` inputs.
pub async fn parsers(seed: u64, count: usize, findings: &Findings) {
    let mut dice = Dice::new(seed);
    templates::fuzz(&mut dice, count, findings).await;
    archive::fuzz(&mut dice, count, findings).await;
    elasticsearch::fuzz(&mut dice, count, findings).await;
    plans::fuzz(&mut dice, count / 4, findings).await;
}

/// Runs a parser, and reports it if it exceeds a bound.
async fn bounded<T>(
    findings: &Findings,
    parser: &str,
    input: &str,
    parse: impl Future<Output = T>,
) -> Option<T> {
    // Resets the peak of the resident memory. Other systems than Linux have no bound on memory.
    let _ = std::fs::write("/proc/self/clear_refs", "5");
    let (began, before) = (Instant::now(), status_mb("VmHWM:"));
    let parsed = tokio::time::timeout(TIME_MAX, parse).await.ok();
    if parsed.is_none() || TIME_MAX < began.elapsed() {
        findings.add(&format!("{parser} takes too long"), input);
    }
    if before + MEMORY_MB_MAX < status_mb("VmHWM:") {
        findings.add(&format!("{parser} takes too much memory"), input);
    }
    parsed
}

/// Replaces, inserts or repeats some words of a text. `pieces` is the parser's own syntax.
fn with_pieces(dice: &mut Dice, text: &str, pieces: &[&str]) -> String {
    let mut words: Vec<_> = text.split(' ').map(str::to_owned).collect();
    for _ in 0..=dice.below(2) {
        let (at, piece) = (dice.below(words.len()), *dice.pick(pieces));
        match dice.below(8) {
            0 => words[at] = damaged(dice, &format!("{} ", words[at])),
            1 => words[at] = piece.repeat(1 + dice.below(200_000 / piece.len())),
            2 => words.insert(at, piece.repeat(dice.below(40))),
            3 | 4 => words.insert(at, piece.to_owned()),
            _ => words[at] = piece.to_owned(),
        }
    }
    words.join(" ")
}

/// Damages a JSON document, mostly by replacing one value so that it still parses.
fn damaged_json(dice: &mut Dice, text: &[u8]) -> Vec<u8> {
    let Some(mut json) = serde_json::from_slice(text)
        .ok()
        .filter(|_| !dice.once_in(5))
    else {
        let mut bytes = text.to_vec();
        dice.spoil(&mut bytes);
        return bytes;
    };
    for _ in 0..=dice.below(2) {
        replace_value(dice, &mut json);
    }
    json.to_string().into()
}

fn replace_value(dice: &mut Dice, json: &mut Json) {
    let mut children: Vec<_> = match json {
        Json::Array(items) => items.iter_mut().collect(),
        Json::Object(fields) => fields.values_mut().collect(),
        _ => Vec::new(),
    };
    if !children.is_empty() && !dice.once_in(8) {
        let at = dice.below(children.len());
        return replace_value(dice, children[at]);
    }
    let integer = *dice.pick(&[0, -1, 1, 7, i64::MAX, i64::MIN, 1 << 53]);
    let text = *dice.pick(&[
        "",
        "\0é",
        "NaN",
        "-315576000000.999999999s",
        "0001-01-01T00:00:00Z",
        "9999-12-31T23:59:59.999999999Z",
    ]);
    *json = match dice.below(12) {
        0 => json!([null, {}, [], true, 1e308, u64::MAX])[dice.below(6)].take(),
        1 => (0..dice.below(200)).fold(json.take(), |inner, _| json!([inner])),
        2 => vec![json.take(); 50].into(),
        3 | 4 => text.into(),
        _ if json.is_string() => integer.to_string().into(),
        _ => integer.into(),
    };
}

//! Scripts: what happens to one of the crate's values, line by line, with its answers. `scripts/*.txt` hold them;
//! `UPDATE_SCRIPTS=1 cargo test -p cluster-shard-state` writes the answers anew, to be reviewed as a diff.

use std::{fmt::Display, path::Path, str::FromStr};

mod attempts;
mod change_log;
mod event_cache;
mod merge;
mod ownership;
mod queues;
mod regenerations;
mod replication;
mod row_batch;
mod slot_index;
mod spill;
mod timer_heap;
mod wait_list;
mod watches;

/// A line of a script that begins with `> `: a name, words, and `key=value` pairs.
struct Command<'a> {
    line: &'a str,
    name: &'a str,
}

impl<'a> Command<'a> {
    fn new(line: &'a str) -> Self {
        let name = line.split(' ').next().unwrap_or_default();
        Self { line, name }
    }

    /// Its words, without the pairs.
    fn words(&self) -> impl Iterator<Item = &'a str> {
        self.line
            .split(' ')
            .skip(1)
            .filter(|word| !word.contains('='))
    }

    fn word(&self, n: usize) -> &'a str {
        let word = self.words().nth(n);
        word.unwrap_or_else(|| panic!("`{}` lacks a word", self.line))
    }

    fn pair(&self, key: &str) -> Option<&'a str> {
        let mut pairs = self.line.split(' ').filter_map(|word| word.split_once('='));
        pairs.find(|(k, _)| *k == key).map(|(_, value)| value)
    }

    fn number<T: FromStr>(&self, key: &str) -> Option<T> {
        let text = self.pair(key)?;
        let number = text.parse().ok();
        Some(number.unwrap_or_else(|| panic!("`{}`: {key} is no number", self.line)))
    }

    fn unknown(&self) -> ! {
        panic!("no command `{}`", self.line)
    }
}

/// Runs a script and compares its answers. Lines that begin with `#` and empty ones stay as they are.
fn check(name: &str, mut run: impl FnMut(&Command<'_>) -> String) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts");
    let path = folder.join(name).with_extension("txt");
    let script = std::fs::read_to_string(&path).expect("the script");
    let mut found = String::new();
    for line in script.lines() {
        let command = line.strip_prefix("> ");
        if command.is_some() || line.is_empty() || line.starts_with('#') {
            found.push_str(line);
            found.push('\n');
        }
        let answer = command.map(|line| run(&Command::new(line)));
        for line in answer.iter().flat_map(|answer| answer.lines()) {
            found.push_str(line);
            found.push('\n');
        }
    }
    if std::env::var_os("UPDATE_SCRIPTS").is_some() {
        std::fs::write(&path, found).expect("write the script");
        return;
    }
    let differs = |((n, found), wanted): ((usize, &str), &str)| {
        (found != wanted).then(|| format!("line {}: {found:?}, not {wanted:?}", n + 1))
    };
    let lines = found.lines().chain([""]).enumerate();
    let first = lines.zip(script.lines().chain([""])).find_map(differs);
    assert!(found == script, "{}: {first:?}", path.display());
}

/// Words with spaces between, or `-` for none.
fn list(items: impl IntoIterator<Item = impl Display>) -> String {
    let words: Vec<_> = items.into_iter().map(|item| item.to_string()).collect();
    match words.is_empty() {
        true => "-".to_owned(),
        false => words.join(" "),
    }
}

/// What there is, or `-`.
fn maybe(item: Option<impl Display>) -> String {
    list(item)
}

//! The snapshot format, and the rules that decide whether an entry changed its meaning.
//!
//! A snapshot has one entry per line: `KEY | NAME=VALUE | NAME=VALUE`. A later release may add
//! entries, add attributes, shorten the list in `requires`, and implement an ignored key as a string,
//! which still accepts every scalar. Any other difference is a break.

use std::{collections::BTreeMap, fmt, path::Path};

const SEPARATOR: &str = " | ";

type Attributes = BTreeMap<String, String>;

/// All entries of one release, by key.
#[derive(Clone, Debug, Default)]
pub struct Surface(BTreeMap<String, Attributes>);

impl Surface {
    /// Adds an entry if it is new, and returns its attributes.
    pub fn entry(&mut self, key: impl Into<String>) -> &mut Attributes {
        self.0.entry(key.into()).or_default()
    }

    /// Sets one attribute of an entry.
    pub fn set(&mut self, key: &str, name: &str, value: impl ToString) {
        self.entry(key).insert(name.to_owned(), value.to_string());
    }

    pub fn contains(&self, key: &str) -> bool {
        self.0.contains_key(key)
    }

    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    fn parse(text: &str) -> Self {
        let mut surface = Self::default();
        for line in text.lines() {
            let mut parts = line.split(SEPARATOR);
            let attributes = surface.entry(parts.next().unwrap_or_default());
            for part in parts {
                let (name, value) = part.split_once('=').expect("NAME=VALUE");
                attributes.insert(name.to_owned(), value.to_owned());
            }
        }
        surface
    }

    /// Replaces the attributes that `corrections` lists for entries of this surface.
    pub fn correct(&mut self, corrections: &str) {
        for (key, corrected) in Self::parse(corrections).0 {
            if let Some(attributes) = self.0.get_mut(&key) {
                attributes.extend(corrected);
            }
        }
    }

    /// Describes how `later` breaks the entry `key` of this surface, if it does.
    fn break_in(&self, key: &str, later: &Self) -> Option<String> {
        let Some(now) = later.0.get(key) else {
            return Some("is gone".to_owned());
        };
        self.0[key].iter().find_map(|(name, before)| {
            let after = now.get(name).map_or("(none)", String::as_str);
            let is_kept = match name.as_str() {
                "requires" => items(after).all(|item| items(before).any(|i| i == item)),
                "type" if before == "ignored" => ["ignored", "string"].contains(&after),
                _ => after == before,
            };
            (!is_kept).then(|| format!("changed its `{name}` from `{before}` to `{after}`"))
        })
    }
}

impl fmt::Display for Surface {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (key, attributes) in &self.0 {
            f.write_str(key)?;
            for (name, value) in attributes {
                write!(f, "{SEPARATOR}{name}={value}")?;
            }
            writeln!(f)?;
        }
        Ok(())
    }
}

fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').filter(|item| !item.is_empty())
}

/// Reads the files `VERSION.txt` of a folder, oldest release first.
pub fn releases(folder: &Path) -> Vec<(String, Surface)> {
    let mut releases = Vec::new();
    for file in std::fs::read_dir(folder).expect("list the snapshots") {
        let path = file.expect("a snapshot").path();
        let version = path.file_stem().expect("a name").to_string_lossy();
        let text = std::fs::read_to_string(&path).expect("read a snapshot");
        releases.push((version.into_owned(), Surface::parse(&text)));
    }
    releases.sort_by_key(|(version, _)| {
        let numbers = version.split('.').map(|n| n.parse().expect("a version"));
        numbers.collect::<Vec<u32>>()
    });
    releases
}

/// Returns one line for each released entry that `today` breaks.
///
/// A line `VERSION KEY` of `conflicts` excuses an entry; a `*` at its end matches any text. It
/// applies only if a later release already broke that entry, so it cannot excuse a new break.
pub fn check(releases: &[(String, Surface)], conflicts: &str, today: &Surface) -> Vec<String> {
    let patterns = conflicts.lines();
    let patterns = patterns.filter(|line| !line.is_empty() && !line.starts_with('#'));
    let mut is_used: BTreeMap<&str, bool> = patterns.map(|line| (line, false)).collect();
    let mut failures = Vec::new();
    for (index, (version, released)) in releases.iter().enumerate() {
        for key in released.keys() {
            let Some(change) = released.break_in(key, today) else {
                continue;
            };
            let mut later = releases[index + 1..].iter();
            let is_conflict = later.any(|(_, later)| released.break_in(key, later).is_some());
            let name = format!("{version} {key}");
            let excuse = is_used.iter_mut().find(|(p, _)| match p.strip_suffix('*') {
                Some(prefix) => name.starts_with(prefix),
                None => name == **p,
            });
            match excuse {
                Some((_, is_used)) if is_conflict => *is_used = true,
                _ => failures.push(format!("`{key}` of release {version} {change}")),
            }
        }
    }
    let unused = is_used.into_iter().filter(|(_, is_used)| !is_used);
    failures.extend(unused.map(|(line, _)| format!("conflicts.txt: `{line}` excuses nothing")));
    failures
}

#[test]
fn additions_and_fewer_requirements_are_compatible() {
    let released = [("1".into(), Surface::parse("a | requires=x,y | type=t"))];
    let today = Surface::parse("a | requires=y | short=s | type=t\nb");
    assert_eq!(check(&released, "", &today), [""; 0]);
}

#[test]
fn an_ignored_key_may_be_implemented_but_not_restricted() {
    let released = [("1".into(), Surface::parse("a | type=ignored"))];
    let breaks = |today| check(&released, "", &Surface::parse(today)).len();
    assert_eq!(breaks("a | type=string"), 0);
    assert_eq!(breaks("a | type=duration"), 1);
}

#[test]
fn a_correction_allows_only_the_listed_value() {
    let mut released = Surface::parse("a | type=x\nb | type=x");
    released.correct("# A reason.\na | type=y");
    let released = [("1".into(), released)];
    let breaks = |today| check(&released, "", &Surface::parse(today)).len();
    assert_eq!(breaks("a | type=y\nb | type=x"), 0);
    assert_eq!(breaks("a | type=z\nb | type=y"), 2);
}

#[test]
fn a_break_names_the_entry_and_the_release() {
    let released = Surface::parse("a\nb | default=1\nc | requires=");
    let today = Surface::parse("b | default=2\nc | requires=x");
    assert_eq!(
        check(&[("1".into(), released)], "", &today),
        [
            "`a` of release 1 is gone",
            "`b` of release 1 changed its `default` from `1` to `2`",
            "`c` of release 1 changed its `requires` from `` to `x`",
        ]
    );
}

#[test]
fn a_conflict_excuses_only_what_a_later_release_broke() {
    let first = ("1".into(), Surface::parse("old\nkept"));
    let second = ("2".into(), Surface::parse("kept"));
    assert_eq!(
        check(&[first, second], "1 *\n2 kept", &Surface::default()),
        [
            "`kept` of release 1 is gone",
            "`kept` of release 2 is gone",
            "conflicts.txt: `2 kept` excuses nothing",
        ]
    );
}

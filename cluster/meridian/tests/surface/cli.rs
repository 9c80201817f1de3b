//! Commands, flags and exit codes, from the binary's own `--help`.

use std::path::Path;

use crate::{
    page::{self, code},
    pair::Observed,
    process::Program,
    serde_types::parse_files,
    snapshot::Surface,
};

const INTRODUCTION: &str = r#"# Command line

`meridian` is one binary for the server, the operator commands, drills and the benchmark. Every command accepts `--help`
and `--version`. Commands write data to standard output, and progress and errors to standard error.

With `--output json`, an error is one line of JSON on standard error:
`{"error":"...","code":"NotFound","exit_code":1}`. `code` is the gRPC status code, present if the server rejected the request.

## Exit codes

| Code | Command | Meaning | Next step |
| --- | --- | --- | --- |
| 0 | any | Success. | None. |
| 1 | any | A check or the server rejected the request. | The error gives the reason and what is accepted. |
| 1 | `server`, `up` | The server could not start, or failed. | The error names the failed step; read the log for earlier events. |
| 1 | `namespace failover` | The target is a partial replica, or the loss exceeds `--accept-loss` or `--accept-loss-window`. | Wait for the backfill or pass `--accept-partial`; choose another target or raise the limit. |
| 1 | `preflight` | NO GO. | The output gives a remedy for each check. |
| 1 | `replication status` | A cluster is missing data of a namespace, could not be compared, or is rejected as stale; or a namespace's active cluster is unreachable. | `meridian replication repair` resends missing runs. `--streams-only` skips the checks of namespaces. |
| 1 | `verify` | Runs or settings differ, or a copy is damaged. | The output lists the findings and their remedies. |
| 1 | `drill run`, `drill random` | A check failed, or a drill file is invalid. | The report names the check and shows evidence; the error names the line. |
| 2 | `namespace switchover`, `migrate` | The target did not catch up in time, and the switchover was rolled back. Nothing changed. | Check `meridian replication status`, then retry with a longer `--max-pause`. |
| 2 | `drill run`, `drill random` | The drill could not run. | The error names the step. |
| 2 | `drill check` | A drill file is invalid. | The error names the line or step. |
| 3 | `namespace switchover`, `namespace failover` | The possible loss is unknown, so nothing changed. | Fix the reported cause, or pass `--accept-unknown`. |
| 3 | `preflight` | GO WITH LOSS: a forced failover is possible, but may lose writes. | Read the loss window, and decide. |
| 3 | `verify` | A result is pending, stale or unknown, and no difference is known. | Wait, or pass `--full`. |
| 4 | any that calls a server, including `bench` | The server is unreachable or not ready. | The error gives the address, the cause and the remedy. |
| 5 | `namespace switchover`, `namespace failover` | The active cluster changed, but the target has not confirmed it. | The target receives the change when the clusters reconnect. Or run `namespace failover` against the target's frontend. |
| 5 | `migrate` | A schedule is stopped until its last workflow closes. | Repeat the command, or add `--allow-overlap`. |
| 64 | any | The arguments are invalid. | See `--help`. |
| 141 | any that only prints | The reader closed standard output. | None. |

"#;

/// Release builds do not have this command.
const DEBUG_ONLY: &str = "drill mutants";

pub struct Command {
    /// The words after `meridian`.
    name: String,
    about: String,
    usage: String,
    /// Whether it only groups its subcommands, and cannot run itself.
    is_group: bool,
    arguments: Vec<Argument>,
    /// The text after the options, such as examples.
    epilogue: String,
}

/// A flag or a positional argument.
#[derive(Clone, Default, PartialEq)]
struct Argument {
    /// As the help shows it: `-n, --namespace <NAMESPACE>`.
    syntax: String,
    help: String,
    default: Option<String>,
    variable: Option<String>,
    /// Each possible value with its description.
    choices: Vec<(String, String)>,
}

impl Argument {
    /// Parses an item of the help: the syntax, then its text on the same or the following lines.
    fn parse(lines: &[&str]) -> Self {
        let first = lines[0].trim();
        let (syntax, rest) = first.split_once("  ").unwrap_or((first, ""));
        let (mut words, mut choices, mut in_choices) = (vec![rest.trim()], Vec::new(), false);
        for line in lines[1..].iter().map(|line| line.trim()) {
            match line.strip_prefix("- ") {
                _ if line == "Possible values:" => in_choices = true,
                Some(choice) if in_choices => {
                    let (name, help) = choice.split_once(':').unwrap_or((choice, ""));
                    choices.push((name.to_owned(), help.trim().to_owned()));
                }
                _ => words.push(line),
            }
        }
        let mut help = words.join(" ");
        let mut take = |tag: &str| {
            let start = help.find(&format!("[{tag}: "))?;
            let end = start + help[start..].find(']')?;
            let whole: String = help.drain(start..=end).collect();
            Some(whole[tag.len() + 3..whole.len() - 1].to_owned())
        };
        let default = take("default").filter(|value| !matches!(value.as_str(), "" | "\"\""));
        let variable = take("env").map(|name| name.trim_end_matches('=').to_owned());
        let listed = take("possible values");
        let listed = listed.iter().flat_map(|list| list.split(", "));
        choices.extend(listed.map(|name| (name.to_owned(), String::new())));
        Self {
            syntax: syntax.to_owned(),
            help: help.split_whitespace().collect::<Vec<_>>().join(" "),
            default,
            variable,
            choices,
        }
    }

    fn long(&self) -> Option<&str> {
        let mut words = self.required_syntax().split(' ');
        words.find(|word| word.starts_with("--"))
    }

    /// The syntax without an optional value: `--tls` for `--tls[=<BOOL>]`.
    fn required_syntax(&self) -> &str {
        self.syntax.split("[=").next().unwrap_or_default()
    }

    fn row(&self) -> [String; 3] {
        let mut text = sentence(&self.help);
        if let Some(variable) = &self.variable {
            text += &format!(" Environment: `{variable}`.");
        }
        if self.choices.iter().any(|(_, help)| !help.is_empty()) {
            for (name, help) in &self.choices {
                text += &format!("<br>`{name}`: {}", sentence(help));
            }
        } else if !self.choices.is_empty() {
            let names = self.choices.iter().map(|(name, _)| name);
            text += &format!(" One of {}.", page::codes(names));
        }
        let default = code(self.default.as_deref().unwrap_or_default());
        [code(&self.syntax), default, text]
    }
}

/// Restores the period that clap removes.
fn sentence(text: &str) -> String {
    match text.is_empty() || text.ends_with(['.', '?', ':']) {
        true => text.to_owned(),
        false => format!("{text}."),
    }
}

/// All commands, each followed by its subcommands.
pub fn commands(program: &Program) -> Vec<Command> {
    let (mut commands, mut pending) = (Vec::new(), vec![String::new()]);
    while let Some(name) = pending.pop() {
        let output = program.run(&format!("{name} --help"));
        assert_eq!(output.code, 0, "{name}: {output:?}");
        let (command, children) = parse_help(&name, &output.stdout);
        let children = children.iter().rev().filter(|child| *child != "help");
        let children = children.map(|child| format!("{name} {child}").trim().to_owned());
        pending.extend(children.filter(|child| child != DEBUG_ONLY));
        commands.push(command);
    }
    commands
}

/// Returns the command and the names of its subcommands.
fn parse_help(name: &str, help: &str) -> (Command, Vec<String>) {
    let (about, rest) = help.split_once("Usage: ").expect("a usage line");
    let (usage, rest) = rest.split_once("\n\n").expect("sections");
    let indent = |line: &str| line.len() - line.trim_start().len();
    let lines: Vec<&str> = rest.lines().collect();
    let (mut arguments, mut children, mut epilogue) = (Vec::new(), Vec::new(), String::new());
    for section in lines.chunk_by(|_, next| next.is_empty() || indent(next) > 0) {
        let (title, body) = (section[0], &section[1..]);
        let has_flags = body.first().is_some_and(|line| {
            let line = line.trim_start();
            line.starts_with('-') && !line.starts_with("- ")
        });
        if title == "Commands:" || title.ends_with(" commands:") {
            let names = body.iter().filter(|line| indent(line) == 2);
            let names = names.filter_map(|line| line.split_whitespace().next());
            children.extend(names.map(str::to_owned));
        } else if title == "Arguments:" || has_flags {
            let items = body.chunk_by(|_, next| next.trim().is_empty() || indent(next) > 6);
            arguments.extend(items.map(Argument::parse));
        } else {
            epilogue += &(section.join("\n") + "\n");
        }
    }
    arguments.retain(|a| !matches!(a.long(), Some("--help" | "--version")));
    let command = Command {
        name: name.to_owned(),
        about: about.trim().to_owned(),
        usage: usage.to_owned(),
        is_group: !children.is_empty() && arguments.is_empty(),
        arguments,
        epilogue: epilogue.trim_end().to_owned(),
    };
    (command, children)
}

pub fn add_commands(commands: &[Command], surface: &mut Surface) {
    for command in commands.iter().filter(|command| !command.name.is_empty()) {
        let (mut required, mut positions) = (Vec::new(), 1..);
        for argument in &command.arguments {
            let position = format!("#{}", positions.start);
            let name = argument.long().unwrap_or(&position);
            let key = format!("flag {} {name}", command.name);
            let is_required = match argument.long() {
                Some(long) => command.usage.split(' ').any(|word| word == long),
                None => positions.next().is_some() && argument.syntax.starts_with('<'),
            };
            required.extend(is_required.then(|| name.to_owned()));
            let values = argument.required_syntax().matches(['<', '[']).count();
            let more = if argument.syntax.ends_with("...") {
                "+"
            } else {
                ""
            };
            surface.set(&key, "values", format!("{values}{more}"));
            let short = argument.syntax.split_once(", ").map(|(short, _)| short);
            for (attribute, value) in [
                ("short", short),
                ("default", argument.default.as_deref()),
                ("env", argument.variable.as_deref()),
            ] {
                value.inspect(|value| surface.set(&key, attribute, value));
            }
            for (choice, _) in &argument.choices {
                let long = argument.long().map(|long| format!("{long} "));
                let long = long.unwrap_or_default();
                surface.entry(format!("choice {} {long}{choice}", command.name));
            }
        }
        let key = format!("command {}", command.name);
        surface.set(&key, "requires", required.join(","));
    }
}

/// Adds the released values of flags that the help no longer lists but the parser still accepts.
pub fn add_hidden_choices(program: &Program, released: &Surface, today: &mut Surface) {
    let is_accepted = |line: &str| program.run(&format!("{line} --help")).code == 0;
    for key in released.keys() {
        if let Some(line) = key.strip_prefix("choice ")
            && !today.contains(key)
            && is_accepted(line)
            && !is_accepted(&format!("{line}-invalid"))
        {
            today.entry(key);
        }
    }
}

/// Adds the exit codes of real runs, and the constants, which also cover rare outcomes.
pub fn add_exit_codes(source: &Path, seen: &Observed, surface: &mut Surface) {
    for (situation, code) in &seen.exit_codes {
        surface.set(&format!("exit {situation}"), "code", code);
    }
    let filter = |text: &str| text.contains("const ROLLED_BACK");
    let files = parse_files(&source.join("cluster/cli/src"), &filter);
    for item in files.iter().flat_map(|(_, file)| &file.items) {
        if let syn::Item::Const(constant) = item
            && let syn::Expr::Lit(literal) = &*constant.expr
            && let syn::Lit::Int(code) = &literal.lit
        {
            surface.set(&format!("exit {}", constant.ident), "code", code);
        }
    }
}

pub fn page(commands: &[Command]) -> String {
    let leaves: Vec<_> = commands.iter().filter(|c| !c.is_group).collect();
    let uses = |a: &Argument| leaves.iter().filter(|c| c.arguments.contains(a)).count();
    let list = leaves.iter().find(|c| c.name == "namespace list");
    let list = list.expect("namespace list").arguments.iter();
    let common: Vec<_> = list.filter(|argument| uses(argument) > 10).collect();
    let table = |arguments: Vec<&Argument>| {
        let rows: Vec<_> = arguments.into_iter().map(Argument::row).collect();
        page::table(["Argument", "Default", "Description"], &rows)
    };
    let index = leaves.iter().map(|command| {
        let link = format!("[{}](#{})", command.name, command.name.replace(' ', "-"));
        [link, sentence(command.about.lines().next().unwrap_or(""))]
    });
    let mut text = format!(
        "{INTRODUCTION}## Common flags\n\nCommands that call a server accept these flags.\n\n\
         {}## Commands\n\n{}",
        table(common.clone()),
        page::table(["Command", "Description"], &index.collect::<Vec<_>>()),
    );
    let is_shown = |c: &&Command| !c.is_group || !c.epilogue.is_empty();
    for command in commands
        .iter()
        .filter(|c| !c.name.is_empty())
        .filter(is_shown)
    {
        let (name, about, usage) = (&command.name, sentence(&command.about), &command.usage);
        text += &format!("### {name}\n\n{about}\n\n```text\n{usage}\n```\n\n");
        let has_common = common.iter().all(|flag| command.arguments.contains(flag));
        let own = command.arguments.iter();
        let own = own.filter(|argument| !(has_common && common.contains(argument)));
        text += &table(own.collect());
        if has_common {
            text += "Accepts the [common flags](#common-flags).\n\n";
        }
        if !command.epilogue.is_empty() {
            text += &format!("```text\n{}\n```\n\n", command.epilogue);
        }
    }
    text
}

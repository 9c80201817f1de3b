//! The top-level help, which groups the commands by job. clap itself prints only one list.

use clap::{
    Command,
    error::{ContextKind, ContextValue, ErrorKind},
};

/// Each heading ends in "commands", by which the surface test finds the lists.
const GROUPS: [(&str, &[&str]); 5] = [
    (
        "Setup",
        &[
            "up",
            "pair",
            "server",
            "witness",
            "gateway",
            "schema",
            "certs",
            "cluster",
            "migrate",
            "task-queue",
        ],
    ),
    (
        "Failover",
        &[
            "status",
            "namespace",
            "readiness",
            "preflight",
            "plan",
            "auto",
            "failover",
            "ledger",
        ],
    ),
    (
        "Inspection and repair",
        &[
            "replication",
            "verify",
            "replaced",
            "dlq",
            "backup",
            "audit",
        ],
    ),
    ("Test", &["drill", "bench", "bench-failover"]),
    ("Other", &[]),
];

/// Replaces the list of commands. A command that no group names is in the last one.
pub fn group_commands(root: Command) -> Command {
    let (header, literal) = (
        root.get_styles().get_header(),
        root.get_styles().get_literal(),
    );
    let is_grouped = |name: &&str| GROUPS.iter().any(|(_, names)| names.contains(name));
    let all = root.get_subcommands().map(Command::get_name);
    let others = Vec::from_iter(all.filter(|name| !is_grouped(name)));
    let mut text = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (title, names) in GROUPS {
        text += &format!("\n{header}{title} commands:{header:#}\n");
        let names = if names.is_empty() { &others[..] } else { names };
        for command in names.iter().filter_map(|name| root.find_subcommand(name)) {
            let name = command.get_name();
            let about = command.get_about().cloned().unwrap_or_default();
            text += &format!("  {literal}{name:14}{literal:#}  {about}\n");
        }
    }
    text += &format!("\n{header}Options:{header:#}\n{{options}}");
    root.help_template(text)
}

/// Suggests `namespace switchover` for `meridian switchover`. clap compares only the names of one
/// level, and would suggest `failover`, which moves nothing.
pub fn suggest_nested(root: &Command, mut error: clap::Error) -> clap::Error {
    let first = std::env::args_os().nth(1).unwrap_or_default();
    let first = first.to_string_lossy();
    let groups = root.get_subcommands();
    let groups = groups.filter(|group| group.find_subcommand(&*first).is_some());
    let mut meant = Vec::from_iter(groups.map(|group| format!("{} {first}", group.get_name())));
    if first == "version" {
        meant.push("--version".to_owned());
    }
    let is_unknown = matches!(error.get(ContextKind::InvalidSubcommand),
        Some(ContextValue::String(typed)) if *typed == first);
    let is_misused = matches!(
        error.kind(),
        ErrorKind::UnknownArgument | ErrorKind::InvalidSubcommand
    );
    if is_unknown && !meant.is_empty() {
        error.insert(
            ContextKind::SuggestedSubcommand,
            ContextValue::Strings(meant),
        );
    } else if is_misused && !meant.is_empty() {
        // `failover` and `backup` exist at both levels.
        let tips = (meant.iter()).map(|it| format!("there is also 'meridian {it}'").into());
        error.insert(
            ContextKind::Suggested,
            ContextValue::StyledStrs(tips.collect()),
        );
    }
    error
}

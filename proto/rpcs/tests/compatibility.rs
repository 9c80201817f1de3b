//! Checks the RPC list in `docs/reference/compatibility.md` against the table. `MERIDIAN_BLESS=1` regenerates it.

use std::{fmt::Write, fs, path::Path};

use proto_rpcs::{Access, Forwarded, LongPoll, Rpc, SERVICES, Scope};

const BEGIN: &str = "<!-- The rest is generated from the table of RPCs: MERIDIAN_BLESS=1 cargo test -p proto-rpcs -->\n";

fn list() -> String {
    let mut list = String::from(
        "\n## Every RPC\n\nAn RPC that is not served returns UNIMPLEMENTED. *Forwarded* lists the redirection policies under \
         which a standby forwards the call\nto the active cluster. *Access* is the scope and role that authorization \
         requires, as in Temporal.\n",
    );
    for service in SERVICES {
        let served = service.rpcs.iter().filter(|rpc| rpc.is_served).count();
        let (_, name) = service.name.rsplit_once('.').expect("a package");
        let _ = write!(
            list,
            "\n### {name}: {served} of {}\n\n| RPC | Served | Kind | Access | Forwarded | Capability flag |\n\
             | --- | --- | --- | --- | --- | --- |\n",
            service.rpcs.len()
        );
        for rpc in service.rpcs {
            let there = match (rpc.is_served, rpc.is_refusing) {
                (true, false) => "yes",
                (true, true) => "[refuses](#rpcs-that-refuse)",
                (false, _) => "",
            };
            let flag = rpc.flag.map(|f| format!("`{f}`")).unwrap_or_default();
            let _ = writeln!(
                list,
                "| {} | {there} | {} | {} | {} | {flag} |",
                rpc.name,
                kind(rpc),
                access(rpc),
                passed_on(rpc)
            );
        }
    }
    list
}

fn kind(rpc: &Rpc) -> &'static str {
    match rpc.long_poll {
        _ if rpc.is_best_effort => "best effort",
        LongPoll::No => "call",
        LongPoll::Task | LongPoll::Read => "long poll",
    }
}

fn access(rpc: &Rpc) -> String {
    let scope = match rpc.scope {
        Scope::Cluster => "cluster",
        Scope::Namespace => "namespace",
    };
    let access = match rpc.access {
        Access::ReadOnly => "read",
        Access::Write => "write",
        Access::Admin => "admin",
    };
    format!("{scope}, {access}")
}

fn passed_on(rpc: &Rpc) -> &'static str {
    match rpc.forwarded {
        Forwarded::Selected => "selected, all",
        Forwarded::All => "all",
        Forwarded::Never => "",
    }
}

#[test]
fn the_list_in_the_documentation_is_the_table() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/compatibility.md");
    let there = fs::read_to_string(&path).expect("the page");
    let (written, listed) = there.split_once(BEGIN).expect("the mark of the list");
    let made = list();
    if std::env::var_os("MERIDIAN_BLESS").is_some() {
        fs::write(&path, format!("{written}{BEGIN}{made}")).expect("write");
        return;
    }
    assert!(
        listed == made,
        "the RPC list in docs/reference/compatibility.md is out of date; run MERIDIAN_BLESS=1 cargo test -p proto-rpcs"
    );
}

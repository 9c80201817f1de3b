//! Plan files, through the command that reads them and the server that validates them.

use std::{process::ExitCode, time::SystemTime};

use cluster_cli::{Inside, run_inside};
use cluster_rpc::{ChannelOptions, Channels, Security};
use cluster_runtime::network::SystemNetwork;
use cluster_server::Role;

use super::{bounded, with_pieces};
use crate::{Findings, dice::Dice};

const PLAN: &str = "name = 'p' \nto = 'west' \nconcurrency = 2 \nmax_pause = '5s' \n\
    wait_between_waves = '1m' \n[[wave]] \nnamespaces = [ 'orders', 'spare' ] \n\
    [[wave]] \nselect = { tier = 'a' } \nsize = 3 \n";
const PIECES: [&str; 14] = [
    "[",
    "{ a = ",
    "a.",
    "'a',",
    "\n[[wave]]\nall = true\n",
    "'''",
    "\"\\u0000é\"",
    "''",
    "0",
    "4294967295",
    "nan",
    "'-1s'",
    "'18446744073709551615h'",
    "'2562047h'",
];

pub async fn fuzz(dice: &mut Dice, count: usize, findings: &Findings) {
    let folder = tempfile::tempdir().expect("a folder");
    let node = crate::start_on_sqlite(folder.path()).await;
    let address = node.address(Role::Frontend).expect("a frontend");
    let options = ChannelOptions::between_clusters();
    let channels = Channels::new(SystemNetwork::shared(), Security::Plain, options);
    let channel = channels
        .get(address.to_string().as_str())
        .expect("a channel");
    crate::register(&channel, "orders", &["west"]).await;
    let (file, mut validated) = (folder.path().join("plan.toml"), 0);
    for _ in 0..count {
        let text = with_pieces(dice, PLAN, &PIECES);
        std::fs::write(&file, &text).expect("writes");
        let (said, mut printed) = tokio::sync::mpsc::unbounded_channel();
        let inside = Inside {
            channel: channel.clone(),
            others: Default::default(),
            said,
            now: Box::new(SystemTime::now),
        };
        let path = file.display().to_string();
        let words = ["plan", "create", "--dry-run", "--file", &path].map(str::to_owned);
        let code = bounded(findings, "a plan", &text, run_inside(words, inside)).await;
        let output: String = std::iter::from_fn(|| printed.try_recv().ok()).collect();
        let is_explained =
            output.contains("the plan is invalid") || output.contains("the plan has no");
        if code != Some(ExitCode::SUCCESS) && !is_explained {
            findings.add(&format!("a plan fails without a reason: {output}"), &text);
        }
        // The server finds that this namespace does not exist.
        validated += usize::from(output.contains("spare"));
    }
    assert!(
        count / 50 <= validated,
        "the server validated {validated} of {count}"
    );
    node.stop().await.expect("stops");
}

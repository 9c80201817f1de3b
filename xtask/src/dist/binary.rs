//! Builds the released binary with link-time and profile-guided optimisation.

use std::{
    fs,
    io::{BufRead, BufReader},
    net::TcpListener,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context, ensure};

use super::output;

/// The `meridian bench` workloads that train the profile. Other code is optimised for size.
const TRAINING: &str = "w1,w2,w3,w3-eager,w3-local,w5,w6,w6-queries,w7";

/// Returns the path of the binary.
pub(super) fn build(root: &Path, use_pgo: bool) -> anyhow::Result<PathBuf> {
    let metadata = cargo_metadata::MetadataCommand::new()
        .current_dir(root)
        .no_deps()
        .exec()?;
    let target = PathBuf::from(metadata.target_directory);
    let host = rustc_print("host-tuple")?;
    let binary = target.join(&host).join("dist/meridian");
    let profdata = if use_pgo { find_profdata()? } else { None };
    let Some(profdata) = profdata else {
        compile(root, &host, &[])?;
        return Ok(binary);
    };

    let has_postgres = can_train_on_postgres();
    let folder = target.join("pgo");
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    let (counters, profile) = (folder.join("counters"), folder.join("meridian.profdata"));
    eprintln!("[1/3] building an instrumented binary");
    compile(
        root,
        &host,
        &[format!("-Cprofile-generate={}", counters.display())],
    )?;
    eprintln!("[2/3] training");
    for clusters in ["1", "2"] {
        train(&binary, clusters, &folder.join("data"))?;
    }
    if has_postgres {
        train_recommended_deployment(root, &binary)?;
    }
    ensure!(
        counters.exists(),
        "training wrote no profile; unset RUSTFLAGS, which overrides the instrumentation, or pass --no-pgo"
    );
    output(
        Command::new(profdata)
            .args(["merge", "-o"])
            .args([&profile, &counters]),
    )?;
    eprintln!("[3/3] building with the profile");
    compile(
        root,
        &host,
        &[format!("-Cprofile-use={}", profile.display())],
    )?;
    Ok(binary)
}

/// Returns the `llvm-profdata` that `LLVM_PROFDATA` names, or else rustup's, or else a matching
/// one from the path. Warns if there is none.
fn find_profdata() -> anyhow::Result<Option<PathBuf>> {
    if let Some(program) = std::env::var_os("LLVM_PROFDATA") {
        // Otherwise a wrong path would fail only after the first build.
        output(Command::new(&program).arg("--version")).context("check LLVM_PROFDATA")?;
        return Ok(Some(program.into()));
    }
    let program = Path::new(&rustc_print("target-libdir")?).with_file_name("bin/llvm-profdata");
    if program.exists() {
        return Ok(Some(program));
    }
    // The format of a profile changes between major releases of LLVM.
    let rustc = output(Command::new("rustc").arg("-vV"))?;
    let wanted = llvm_major(&rustc).context("rustc does not name its LLVM version")?;
    for name in [
        format!("llvm-profdata-{wanted}"),
        "llvm-profdata".to_owned(),
    ] {
        let printed = output(Command::new(&name).arg("--version"));
        if printed.is_ok_and(|text| llvm_major(&text) == Some(wanted)) {
            return Ok(Some(name.into()));
        }
    }
    eprintln!(
        "warning: building without profile-guided optimisation; to enable it, run \
         `rustup component add llvm-tools`, or set LLVM_PROFDATA"
    );
    Ok(None)
}

/// Reads `LLVM version 21.1.3`, which rustc prints with a colon.
fn llvm_major(text: &str) -> Option<u32> {
    let version = text.split_once("LLVM version")?.1;
    version
        .trim_start_matches([':', ' '])
        .split('.')
        .next()?
        .parse()
        .ok()
}

fn rustc_print(what: &str) -> anyhow::Result<String> {
    let printed = output(Command::new("rustc").args(["--print", what]))?;
    Ok(printed.trim().to_owned())
}

/// An explicit target keeps `flags` away from build scripts. Cargo appends them to the flags in
/// `.cargo/config.toml`.
fn compile(root: &Path, host: &str, flags: &[String]) -> anyhow::Result<()> {
    let arguments = "build --locked --profile dist --package meridian --all-features";
    let flags = format!("build.rustflags={}", serde_json::to_string(flags)?);
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(arguments.split(' ')).current_dir(root);
    if let Some(commit) = modified_commit(root) {
        cargo.env("MERIDIAN_COMMIT", commit);
    }
    output(cargo.args(["--target", host, "--config", &flags])).map(drop)
}

/// Returns the commit with a suffix if tracked files differ from it, so that the binary cannot pass
/// for a build of that commit. Returns `None` for a clean checkout, and outside a checkout.
fn modified_commit(root: &Path) -> Option<String> {
    let arguments = "describe --always --abbrev=8 --exclude=* --dirty=-modified";
    let mut git = Command::new("git");
    let described = git
        .args(arguments.split(' '))
        .current_dir(root)
        .output()
        .ok()?;
    let described = String::from_utf8(described.stdout).ok()?;
    let described = described.trim();
    described
        .ends_with("-modified")
        .then(|| described.to_owned())
}

/// Warns if it cannot.
fn can_train_on_postgres() -> bool {
    const HAS_PYTHON: &str = "import sys, venv; assert sys.version_info >= (3, 14)";
    let has_programs = Path::new("/usr/lib/postgresql").exists()
        && output(Command::new("python3").args(["-c", HAS_PYTHON])).is_ok();
    if !has_programs {
        eprintln!(
            "warning: training the profile only on SQLite; to cover the recommended deployment, \
             install PostgreSQL and Python 3.14"
        );
    }
    has_programs
}

fn train_recommended_deployment(root: &Path, binary: &Path) -> anyhow::Result<()> {
    let port = free_port_base()?.to_string();
    let mut python = Command::new("python3");
    python.args(["-m", "scenarios.comparison.training", "--binary"]);
    python.arg(binary).current_dir(root);
    output(python.args(["--workloads", TRAINING, "--port-base", &port])).map(drop)
}

/// Runs the workloads against `meridian up` on SQLite.
fn train(binary: &Path, clusters: &str, data: &Path) -> anyhow::Result<()> {
    let port = free_port_base()?.to_string();
    let mut server = Command::new(binary)
        .args(["up", "--clusters", clusters, "--port-base", &port, "--data"])
        .arg(data)
        .stdout(Stdio::piped())
        .spawn()?;
    // The server prints its first line when it is ready. The pipe stays open until it has stopped.
    let mut printed = BufReader::new(server.stdout.take().context("no standard output")?);
    let trained = match printed.read_line(&mut String::new()) {
        Ok(1..) => bench(binary, &format!("127.0.0.1:{port}")),
        _ => Err(anyhow::anyhow!("the server for training did not start")),
    };
    // A process writes its counters only if it exits normally, so SIGKILL would lose them.
    output(Command::new("sh").args(["-c", &format!("kill {}", server.id())]))?;
    let status = server.wait()?;
    trained?;
    ensure!(
        status.success(),
        "the server for training ended with {status}"
    );
    Ok(fs::remove_dir_all(data)?)
}

fn bench(binary: &Path, address: &str) -> anyhow::Result<()> {
    let options = "--namespace default --in-flight 16 --warmup 0s --duration 3s";
    let mut bench = Command::new(binary);
    // The builder's Temporal profile and environment may name another server's credentials.
    bench.env_clear().args(["bench", "--address", address]);
    output(
        bench
            .args(["--workload", TRAINING])
            .args(options.split(' ')),
    )
    .map(drop)
}

/// Two clusters use ports up to 200 above the base.
fn free_port_base() -> anyhow::Result<u16> {
    let is_free = |port| TcpListener::bind(("127.0.0.1", port)).is_ok();
    (21_000..31_000)
        .step_by(200)
        .find(|base| (*base..base + 200).all(is_free))
        .context("found no 200 free ports for training")
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_llvm_version_is_read_from_rustc_and_from_llvm_profdata() {
        let texts = [
            "release: 1.93.0\nLLVM version: 21.1.8\n",
            "Debian LLVM version 14.0.6\n  Optimized build.",
            "unknown option",
        ];
        assert_eq!(texts.map(super::llvm_major), [Some(21), Some(14), None]);
    }
}

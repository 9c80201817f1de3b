//! A PostgreSQL server of its own: the machine's binaries, a data folder and a private port.

use std::{
    fs::Permissions,
    io::Write,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use serde_json::{Value, json};

use crate::process::port;

/// A running server; stopped when dropped.
pub(crate) struct Postgres {
    child: Child,
    port: u16,
    folder: tempfile::TempDir,
}

impl Postgres {
    /// Starts one; reports a skip and returns `None` if PostgreSQL is not installed.
    pub(crate) fn start() -> Option<Self> {
        let Some(bin) = binaries() else {
            xtask_features::skip("PostgreSQL (apt-get install postgresql)");
            return None;
        };
        let folder = tempfile::tempdir().expect("folder");
        std::fs::set_permissions(folder.path(), Permissions::from_mode(0o777)).expect("open it");
        let data = folder.path().join("data");
        let made = command(&bin.join("initdb"))
            .args(["-A", "trust", "-U", "meridian", "--no-sync", "-E", "UTF8"])
            .arg("--no-locale")
            .arg("-D")
            .arg(&data)
            .output()
            .expect("run initdb");
        assert!(
            made.status.success(),
            "{}",
            String::from_utf8_lossy(&made.stderr)
        );
        let port = port();
        let child = spawn(&bin, &data, port);
        let server = Self {
            child,
            port,
            folder,
        };
        let begun = Instant::now();
        while !server.succeeds(&bin, "createdb", &["meridian"]) {
            assert!(
                begun.elapsed() < Duration::from_secs(30),
                "postgres does not answer"
            );
            std::thread::sleep(Duration::from_millis(50));
        }
        Some(server)
    }

    /// Where it listens, on 127.0.0.1.
    pub(crate) fn port(&self) -> u16 {
        self.port
    }

    /// The part of a configuration that names its database.
    pub(crate) fn datastore(&self) -> Value {
        json!({
            "pluginName": "postgres12",
            "databaseName": "meridian",
            "connectAddr": format!("127.0.0.1:{}", self.port),
            "user": "meridian",
            "maxConns": 8,
        })
    }

    /// Sends a signal, such as STOP or CONT, to the server and its sessions.
    pub(crate) fn signal(&self, name: &str) {
        let pid = self.child.id();
        let script = format!(
            "kill -{name} {pid} && for child in $(cat /proc/{pid}/task/{pid}/children); do kill -{name} $child || true; done"
        );
        let sent = Command::new("sh").args(["-c", &script]).status();
        assert!(sent.is_ok_and(|s| s.success()), "the signal was not sent");
    }

    /// Runs statements in a transaction that stays open until the result is killed.
    pub(crate) fn hold(&self, statements: &str) -> Child {
        let mut session = Command::new(binaries().expect("installed").join("psql"))
            .args([
                "-h",
                "127.0.0.1",
                "-U",
                "meridian",
                "-p",
                &self.port.to_string(),
            ])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .spawn()
            .expect("start psql");
        let input = session.stdin.as_mut().expect("piped");
        writeln!(input, "BEGIN; {statements};").expect("write");
        session
    }

    /// Ends the server and its sessions without a checkpoint.
    pub(crate) fn crash(&mut self) {
        self.run("pg_ctl", "data", &["stop", "--mode=immediate", "--no-wait"]);
        self.child.wait().expect("the server ends");
    }

    /// Starts the server again after [`Self::crash`].
    pub(crate) fn restart(&mut self) {
        let bin = binaries().expect("installed");
        self.child = spawn(&bin, &self.folder.path().join("data"), self.port);
    }

    /// Creates a physical replica that receives nothing after this call.
    pub(crate) fn create_lagging_replica(&self) {
        let port = self.port.to_string();
        let source = ["-h", "127.0.0.1", "-U", "meridian", "-p", &port];
        let options = ["--checkpoint=fast", "--no-sync", "--write-recovery-conf"];
        self.run(
            "pg_basebackup",
            "replica",
            &[&source[..], &options].concat(),
        );
    }

    /// Crashes the primary, starts the replica at its address, and promotes the replica.
    pub(crate) fn promote_replica(&mut self) {
        self.crash();
        let bin = binaries().expect("installed");
        self.child = spawn(&bin, &self.folder.path().join("replica"), self.port);
        let begun = Instant::now();
        while !self.succeeds(&bin, "pg_isready", &[]) {
            assert!(
                begun.elapsed() < Duration::from_secs(60),
                "the replica does not start"
            );
            std::thread::sleep(Duration::from_millis(50));
        }
        self.run("pg_ctl", "replica", &["promote"]);
    }

    fn run(&self, program: &str, data: &str, arguments: &[&str]) {
        let mut command = command(&binaries().expect("installed").join(program));
        command.arg("-D").arg(self.folder.path().join(data));
        let output = command.args(arguments).output().expect("run");
        assert!(output.status.success(), "{program}: {output:?}");
    }

    fn succeeds(&self, bin: &Path, program: &str, arguments: &[&str]) -> bool {
        let output = Command::new(bin.join(program))
            .args(["-h", "127.0.0.1", "-U", "meridian", "-p"])
            .arg(self.port.to_string())
            .args(arguments)
            .output();
        output.is_ok_and(|o| o.status.success())
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        // A frozen session would outlive the server.
        if std::thread::panicking() && matches!(self.child.try_wait(), Ok(None)) {
            self.signal("CONT");
        }
        // Both fail only when it is gone already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn spawn(bin: &Path, data: &Path, port: u16) -> Child {
    command(&bin.join("postgres"))
        .arg("-D")
        .arg(data)
        .args(["-p", &port.to_string(), "-k"])
        .arg(data)
        .args([
            "-c",
            "listen_addresses=127.0.0.1",
            "-c",
            "max_connections=200",
        ])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("start postgres")
}

/// The newest installed server.
fn binaries() -> Option<PathBuf> {
    let versions = std::fs::read_dir("/usr/lib/postgresql").ok()?.flatten();
    let number = |path: &Path| path.file_name()?.to_str()?.parse::<u32>().ok();
    let newest = versions.map(|e| e.path()).max_by_key(|path| number(path))?;
    let bin = newest.join("bin");
    bin.join("postgres").exists().then_some(bin)
}

/// The server refuses to run as root.
fn command(program: &Path) -> Command {
    let id = Command::new("id").arg("-u").output().expect("run id");
    let mut command = Command::new(program);
    if id.stdout.trim_ascii() == b"0" {
        command = Command::new("setpriv");
        command
            .args(["--reuid=postgres", "--regid=postgres", "--clear-groups"])
            .arg(program);
    }
    // A folder that everybody may enter.
    command.current_dir("/");
    command
}

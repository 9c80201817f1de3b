//! `cargo xtask dist`: a tarball, a Debian package and the file system of the container image.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context, ensure};

mod binary;

const VERSION: &str = env!("CARGO_PKG_VERSION");
const CA_BUNDLE: &str = "etc/ssl/certs/ca-certificates.crt";
const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "share/bash-completion/completions/meridian"),
    ("zsh", "share/zsh/vendor-completions/_meridian"),
    ("fish", "share/fish/vendor_completions.d/meridian.fish"),
];

/// Package Meridian for this machine's architecture. Needs Debian or Ubuntu.
#[derive(clap::Parser)]
#[command(bin_name = "cargo xtask dist")]
pub struct Arguments {
    /// Package this binary instead of building one with all features.
    #[arg(long)]
    binary: Option<PathBuf>,
    /// Skip profile-guided optimisation, which compiles everything twice.
    #[arg(long, conflicts_with = "binary")]
    no_pgo: bool,
    /// Output directory.
    #[arg(long, default_value = "target/packages")]
    out: PathBuf,
    /// Write only the image's file system, to OUT/meridian-rootfs.
    #[arg(long)]
    image: bool,
}

/// Writes the packages and prints their paths.
pub fn run(root: &Path, arguments: &Arguments) -> anyhow::Result<()> {
    let binary = match &arguments.binary {
        Some(path) => path
            .canonicalize()
            .with_context(|| format!("cannot find {}", path.display()))?,
        None => binary::build(root, !arguments.no_pgo)?,
    };
    let out = &arguments.out;
    let staging = out.join(if arguments.image {
        "meridian-rootfs"
    } else {
        "meridian-staging"
    });
    if staging.exists() {
        fs::remove_dir_all(&staging)?;
    }
    copy(&binary, &staging.join("usr/bin/meridian"))?;
    for name in ["LICENSE", "NOTICE"] {
        copy(
            &root.join(name),
            &staging.join("usr/share/doc/meridian").join(name),
        )?;
    }
    if arguments.image {
        return write_rootfs(&binary, &staging);
    }
    stage_support_files(root, &binary, &staging.join("usr"))?;
    write_tarball(&staging, out)?;
    write_deb(root, &staging, out)?;
    Ok(fs::remove_dir_all(staging)?)
}

fn stage_support_files(root: &Path, binary: &Path, prefix: &Path) -> anyhow::Result<()> {
    for (shell, path) in COMPLETIONS {
        write(
            &prefix.join(path),
            &output(Command::new(binary).args(["completions", shell]))?,
        )?;
    }
    let pages = prefix.join("share/man/man1");
    output(Command::new(binary).args(["man", "--dir"]).arg(&pages))?;
    output(Command::new("gzip").arg("-9nr").arg(&pages))?;
    let source = root.join("deploy/package");
    copy(
        &source.join("meridian.yaml"),
        &prefix.join("share/doc/meridian/meridian.yaml"),
    )?;
    copy(
        &source.join("meridian.service"),
        &prefix.join("lib/systemd/system/meridian.service"),
    )
}

fn write_tarball(staging: &Path, out: &Path) -> anyhow::Result<()> {
    let name = format!("meridian-{VERSION}-linux-{}", std::env::consts::ARCH);
    let file = out.join(format!("{name}.tar.gz"));
    normalize_modes(staging)?;
    let mut tar = Command::new("tar");
    tar.args([
        "--owner=0",
        "--group=0",
        "--sort=name",
        &format!("--transform=s/^usr/{name}/"),
    ]);
    output(tar.arg("-czf").arg(&file).arg("-C").arg(staging).arg("usr"))?;
    println!("{}", file.display());
    Ok(())
}

fn write_deb(root: &Path, staging: &Path, out: &Path) -> anyhow::Result<()> {
    let source = root.join("deploy/package");
    let unit = staging.join("usr/lib/systemd/system/meridian.service");
    write(
        &unit,
        &fs::read_to_string(&unit)?.replace("/usr/local/bin", "/usr/bin"),
    )?;
    copy(
        &source.join("meridian.yaml"),
        &staging.join("etc/meridian/meridian.yaml"),
    )?;
    for name in ["conffiles", "postinst", "prerm"] {
        copy(
            &source.join("debian").join(name),
            &staging.join("DEBIAN").join(name),
        )?;
    }
    let architecture = output(Command::new("dpkg").arg("--print-architecture"))?;
    let libc = output(Command::new("getconf").arg("GNU_LIBC_VERSION"))?;
    let control = fs::read_to_string(source.join("debian/control"))?
        .replace("@VERSION@", VERSION)
        .replace("@ARCHITECTURE@", architecture.trim())
        .replace("@LIBC@", libc.trim_start_matches("glibc").trim());
    write(&staging.join("DEBIAN/control"), &control)?;
    normalize_modes(staging)?;
    let file = out.join(format!("meridian_{VERSION}_{}.deb", architecture.trim()));
    let options = ["--root-owner-group", "-Zgzip", "-z6", "--build"];
    output(
        Command::new("dpkg-deb")
            .args(options)
            .arg(staging)
            .arg(&file),
    )?;
    println!("{}", file.display());
    Ok(())
}

/// Adds the shared libraries that the binary loads, their licenses, the public CAs and a user.
fn write_rootfs(binary: &Path, rootfs: &Path) -> anyhow::Result<()> {
    let libraries = output(Command::new("ldd").arg(binary))?;
    let libraries = libraries
        .split_whitespace()
        .filter_map(|word| word.strip_prefix('/'));
    let licenses = [
        "usr/share/doc/libc6/copyright",
        "usr/share/doc/libgcc-s1/copyright",
    ];
    for library in libraries {
        // The image has no `ld.so.cache`, so the loader searches only its default folders.
        let is_found = library.starts_with("lib") || library.starts_with("usr/lib");
        let place = match library.rsplit_once('/') {
            Some((_, name)) if !is_found => rootfs.join("usr/lib").join(name),
            _ => rootfs.join(library),
        };
        copy(&Path::new("/").join(library), &place)?;
    }
    for path in licenses.into_iter().chain([CA_BUNDLE]) {
        copy(&Path::new("/").join(path), &rootfs.join(path))?;
    }
    write(
        &rootfs.join("etc/passwd"),
        "meridian:x:1000:1000::/var/lib/meridian:/sbin/nologin\n",
    )?;
    write(&rootfs.join("etc/group"), "meridian:x:1000:\n")?;
    write(&rootfs.join("etc/nsswitch.conf"), "hosts: files dns\n")?;
    fs::create_dir_all(rootfs.join("etc/temporal"))?;
    // Under these names, the binary runs the health checks of Compose files for Temporal's image.
    for name in ["temporal", "tctl", "nc"] {
        std::os::unix::fs::symlink("meridian", rootfs.join("usr/bin").join(name))?;
    }
    normalize_modes(rootfs)?;
    println!("{}", rootfs.display());
    Ok(())
}

/// Makes the result independent of the umask.
fn normalize_modes(folder: &Path) -> anyhow::Result<()> {
    output(
        Command::new("chmod")
            .args(["-R", "u=rwX,go=rX"])
            .arg(folder),
    )
    .map(drop)
}

fn output(command: &mut Command) -> anyhow::Result<String> {
    let result = command.stderr(Stdio::inherit()).output();
    let result = result.with_context(|| format!("cannot run {command:?}"))?;
    ensure!(
        result.status.success(),
        "{command:?} failed with {}",
        result.status
    );
    Ok(String::from_utf8(result.stdout)?)
}

fn copy(from: &Path, to: &Path) -> anyhow::Result<()> {
    fs::create_dir_all(to.parent().unwrap_or(to))?;
    fs::copy(from, to)
        .map(drop)
        .with_context(|| format!("cannot copy {}", from.display()))
}

fn write(path: &Path, text: &str) -> anyhow::Result<()> {
    fs::create_dir_all(path.parent().unwrap_or(path))?;
    fs::write(path, text).with_context(|| format!("cannot write {}", path.display()))
}

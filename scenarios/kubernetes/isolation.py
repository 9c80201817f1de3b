"""The namespaces and the cgroup in which a Kubernetes node runs.

A kubelet sets kernel parameters, and manages all cgroups, mounts and packet filters that it can see. Here its root is an
unprivileged user of the machine, so the kernel refuses every change outside these namespaces and this cgroup.
"""

import os
import signal
import subprocess
from pathlib import Path

from scenarios.deploy.sandbox import LOGS, Sandbox, run, wait_for
from scenarios.harness.process import spawn

# The node's users and groups have these ids on the machine.
FIRST_ID = 1_000_000
ID_COUNT = 65_536
CGROUPS = Path("/sys/fs/cgroup")
# The default weight is that of one process, so a few busy neighbours would starve some 30 processes of the node.
CPU_SHARES = 16 * 1024
NAMESPACES = ["--user", "--mount", "--net", "--pid", "--ipc", "--uts", "--cgroup"]
# The node's first process waits for the map of its ids, gives up the machine's root, and then only reaps orphans.
INIT = 'read -r _ && exec setpriv --reuid=0 --regid=0 --clear-groups --pdeathsig=KILL "$0" -P'


def own_cgroups() -> dict[str, Path]:
    """Returns this process's cgroup in each hierarchy of cgroup v1, by the hierarchy's mount option."""
    entries = (line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines())
    found = {option: CGROUPS / option.removeprefix("name=") / path.lstrip("/") for _, option, path in entries if option}
    if "memory" not in found:
        raise RuntimeError("the test node needs a machine whose controllers are mounted as cgroup v1")
    return found


def remove_cgroup(cgroup: Path) -> None:
    for folder, _, _ in os.walk(cgroup, topdown=False):
        os.rmdir(folder)


class Isolation:
    """Runs commands as the node's root. The end of the sandbox kills all of them, and removes the cgroup."""

    def __init__(self, box: Sandbox, init: Path, search_path: str) -> None:
        self.box = box
        self.variables = {"PATH": search_path}
        self.cgroups = {option: self._create_cgroup(parent) for option, parent in own_cgroups().items()}
        joins = "".join(f"echo $$ >{cgroup}/cgroup.procs\n" for cgroup in self.cgroups.values())
        self.join_cgroup = ["sh", box.write("join-cgroup.sh", f'set -e\n{joins}exec "$@"\n')]
        self.pid = self._start_init(init)
        self._mount_kernel_files()

    def run(self, *command: object) -> str:
        return run(*self._enter(command), env=self.variables)

    def start(self, name: str, *command: object) -> None:
        self.box.start(name, *self._enter(command), env=self.variables)

    def create_folder(self, name: str) -> Path:
        """Creates a folder in the sandbox that belongs to the node's root."""
        folder = self.box.folder / name
        folder.mkdir()
        os.chown(folder, FIRST_ID, FIRST_ID)
        return folder

    def _enter(self, command: tuple[object, ...]) -> list[object]:
        return [*self.join_cgroup, "nsenter", f"--target={self.pid}", *NAMESPACES, *command]

    def _create_cgroup(self, parent: Path) -> Path:
        """The cgroup is below this process's own, so the limits of this process also apply to the node."""
        cgroup = parent / f"meridian-node-{os.getpid()}"
        cgroup.mkdir()
        self.box.stack.callback(remove_cgroup, cgroup)
        for name in ("cpuset.cpus", "cpuset.mems"):
            # A new CPU set is empty, and accepts no process.
            if (parent / name).exists():
                (cgroup / name).write_text((parent / name).read_text())
        if (cgroup / "cpu.shares").exists():
            (cgroup / "cpu.shares").write_text(str(CPU_SHARES))
        for path in (cgroup, cgroup / "cgroup.procs", cgroup / "tasks"):
            os.chown(path, FIRST_ID, FIRST_ID)
        return cgroup

    def _start_init(self, init: Path) -> int:
        command = [*self.join_cgroup, "unshare", *NAMESPACES, "--fork", "--mount-proc", "--keep-caps", "sh", "-c", INIT, init]
        parent = spawn(command, LOGS / "init.log", stdin=subprocess.PIPE, env=self.variables)
        assert parent.stdin
        # These run in reverse. The kernel ends the first process of a namespace after all others, so the cgroup is then empty.
        self.box.stack.callback(parent.wait, 120)
        self.box.stack.callback(parent.stdin.close)

        def child() -> str:
            if parent.poll() is not None:
                raise RuntimeError(f"cannot create the node's namespaces: {(LOGS / 'init.log').read_text()}")
            return run("ps", "--ppid", parent.pid, "-o", "pid=")

        pid = int(wait_for("the node's namespaces", child))
        self.box.stack.callback(os.kill, pid, signal.SIGKILL)
        for name in ("uid_map", "gid_map"):
            Path(f"/proc/{pid}/{name}").write_text(f"0 {FIRST_ID} {ID_COUNT}")
        parent.stdin.write(b"\n")
        parent.stdin.flush()
        wait_for("the node's first process is unprivileged", lambda: Path(f"/proc/{pid}").stat().st_uid == FIRST_ID)
        return pid

    def _mount_kernel_files(self) -> None:
        """Replaces the machine's devices and cgroups in /sys with the node's."""
        self.run("mount", "-t", "sysfs", "sysfs", "/sys")
        self.run("mount", "-t", "tmpfs", "tmpfs", CGROUPS)
        for option in self.cgroups:
            folder = CGROUPS / option.removeprefix("name=")
            self.run("mount", "--mkdir", "-t", "cgroup", "-o", option, "cgroup", folder)

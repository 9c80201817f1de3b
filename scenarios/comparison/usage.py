"""CPU time and memory of processes, from Linux's /proc."""

import contextlib
import os
import resource
from pathlib import Path


def cpu_seconds(pid: int) -> float:
    """Returns the CPU time of a process and its descendants, including those that have exited."""
    parents, ticks = {}, {}
    for file in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            fields = file.read_text().rpartition(")")[2].split()
            process = int(file.parent.name)
            parents[process], ticks[process] = int(fields[1]), sum(map(int, fields[11:15]))
    tree = [pid]
    for member in tree:
        tree.extend(process for process, parent in parents.items() if parent == member)
    return sum(ticks.get(member, 0) for member in tree) / os.sysconf("SC_CLK_TCK")


def memory_mb(pid: int, field: str = "VmRSS") -> float:
    return int(Path(f"/proc/{pid}/status").read_text().split(f"{field}:")[1].split()[0]) * 1024 / 1e6


def peak_memory_mb(pid: int) -> float:
    return memory_mb(pid, "VmHWM")


def proportional_memory_mb(pid: int) -> float:
    """Divides each shared page, such as the program's, among the processes that map it."""
    return int(Path(f"/proc/{pid}/smaps_rollup").read_text().split("Pss:")[1].split()[0]) * 1024 / 1e6


class CpuMeter:
    """Measures named processes from now on. Child processes that exit meanwhile count as the load generator."""

    def __init__(self, **pids: int) -> None:
        self.pids = pids
        self.start = self._read()

    def _read(self) -> dict[str, float]:
        exited = resource.getrusage(resource.RUSAGE_CHILDREN)
        return {name: cpu_seconds(pid) for name, pid in self.pids.items()} | {"generator": exited.ru_utime + exited.ru_stime}

    def per_workflow(self, workflows: float) -> dict[str, float]:
        return {f"{name}_cpu_ms": 1000 * (now - self.start[name]) / workflows for name, now in self._read().items()}

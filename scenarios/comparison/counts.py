"""Counts the work of a pair, from PostgreSQL's log and the kernel's sockets."""

import re
import subprocess
from collections import Counter

from scenarios.comparison.production_pair import ProductionPair

RECORD = re.compile(r"rmgr: (?P<kind>\w+) +len \(rec/tot\): *(?P<bytes>\d+).* tx: *(?P<transaction>\d+),.*? desc: (?P<action>\w+).*? rel \d+/(?P<database>\d+)/")


class WorkMeter:
    """Counts from now on."""

    def __init__(self, pair: ProductionPair) -> None:
        self.pair = pair
        self.first_position = self._log_position()
        self.first_messages = self._messages()

    def read(self) -> Counter[str]:
        counts = self._read_log()
        counts["messages between servers and databases"] = (self._messages() - self.first_messages).total()
        return counts

    def _log_position(self) -> str:
        return str(self.pair.query(self.pair.active, "SELECT pg_current_wal_flush_lsn()"))

    def _messages(self) -> Counter[tuple[str, str]]:
        """Returns the TCP segments that each open socket of the pair has sent."""
        ports = range(self.pair.active.port, self.pair.postgres.port + 1)
        text = subprocess.check_output(["ss", "--tcp", "--info", "--numeric", "--oneline"], text=True)
        sockets = re.findall(r"127\.0\.0\.1:(\d+) +127\.0\.0\.1:(\d+) .* data_segs_out:(\d+)", text)
        return Counter({(local, remote): int(sent) for local, remote, sent in sockets if int(local) in ports or int(remote) in ports})

    def _read_log(self) -> Counter[str]:
        """The bytes exclude full-page images, which depend on checkpoints."""
        pair = self.pair
        own_id = "SELECT oid FROM pg_database WHERE datname = current_database()"
        sides = {pair.query(pair.active, own_id): "active", pair.query(pair.standby, own_id): "standby"}
        folder = pair.query(pair.active, "SHOW data_directory")
        command = [str(pair.postgres.programs / "pg_waldump"), "--path", folder, "--start", self.first_position, "--end", self._log_position()]
        counts: Counter[str] = Counter()
        # Pruning and vacuum run under this id.
        transactions = {"0"}
        for record in RECORD.finditer(subprocess.check_output(command, text=True)):
            if side := sides.get(record["database"]):
                counts[f"{side} transactions"] += record["transaction"] not in transactions
                transactions.add(record["transaction"])
                counts[f"{side} rows"] += record["kind"] == "Heap" and record["action"] in ("INSERT", "UPDATE", "HOT_UPDATE", "DELETE")
                counts[f"{side} index entries"] += record["kind"] == "Btree" and record["action"] in ("INSERT_LEAF", "INSERT_POST", "SPLIT_L", "SPLIT_R")
                counts[f"{side} log bytes"] += int(record["bytes"])
        return counts

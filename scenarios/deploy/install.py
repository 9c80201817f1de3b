"""An installed binary runs `up`, a switchover and a built-in drill outside the checkout."""

import json
import os

from scenarios.deploy.sandbox import (
    LOGS,
    MERIDIAN,
    ROOT,
    meridian,
    sandbox,
    stop,
    switch_over,
    wait_for,
)

if __name__ == "__main__":
    with sandbox() as box:
        os.chdir(box.folder)
        up = box.start("up", MERIDIAN, "up")
        wait_for("both clusters serve", lambda: "Ctrl-C" in (LOGS / "up.log").read_text())
        switch_over(meridian)
        stop(up)
        listed = {drill["name"] for drill in json.loads(meridian("drill list --output json"))}
        assert listed == {file.stem for file in (ROOT / "scenarios/drills").glob("*.toml")}, listed
        print(meridian(f"drill run --short switchover-idle --out {LOGS}"))

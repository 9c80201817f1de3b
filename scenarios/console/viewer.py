"""The browser, with the checks that every page of the console must pass."""

import shutil
import urllib.parse
from pathlib import Path

from scenarios.console.secured import SecuredCluster
from scenarios.webui.browser import Browser

DESKTOP, PHONE = 1280, 390


def program(name: str) -> str:
    path = shutil.which(name)
    assert path, f"{name} is not on the PATH"
    return path


class Viewer(Browser):
    def __init__(self, out: Path, takes_screenshots: bool) -> None:
        super().__init__("", out, program("chromium"), program("chromedriver"))
        self._takes_screenshots = takes_screenshots
        self._resize(DESKTOP, 900)

    def open(self, cluster: SecuredCluster, path: str = "", **parameters: str) -> None:
        self.driver.get(f"{cluster.url}/console{path}?{urllib.parse.urlencode(parameters)}")

    def sign_in(self, token: str) -> None:
        self.type("input[name=token]", token)
        self.click("button", "Sign in")

    def shown_command(self) -> str:
        return str(self.driver.execute_script("return document.querySelector('.command code').textContent"))

    def inspect(self, name: str) -> None:
        """Checks that user text stayed text, that the page obeys its policy, and that it fits a phone."""
        assert not self.driver.find_elements("css selector", "main img, main script, main marquee"), name
        log = [entry["message"] for entry in self.driver.get_log("browser") if entry["source"] != "network"]
        assert not log, f"{name}: {log}"
        for width in (PHONE, DESKTOP):
            self._resize(width, 800)
            excess = self.driver.execute_script("return document.documentElement.scrollWidth - innerWidth")
            assert excess <= 0, f"{name} is {excess} px wider than a screen of {width} px"
            if self._takes_screenshots:
                self._shoot_themes(f"{name}-{width}", width)
        (self.out / f"{name}.html").write_text(self.driver.page_source)

    def _shoot_themes(self, name: str, width: int) -> None:
        self._resize(width, self.driver.execute_script("return document.documentElement.scrollHeight"))
        for theme in ("dark", "light"):
            features = [{"name": "prefers-color-scheme", "value": theme}]
            self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": features})
            self.shoot(f"{name}-{theme}")

    def _resize(self, width: int, height: int) -> None:
        metrics = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False}
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", metrics)

"""A browser that remembers what the pages asked of the server, and what was answered."""

import json
import os
import time
from dataclasses import dataclass
from pathlib import Path

from selenium import webdriver
from selenium.common.exceptions import WebDriverException
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.remote.webelement import WebElement

from scenarios.harness.wait import block_until

PATIENCE = 30.0
QUIET = 0.25
FLAGS = [
    "--headless=new", "--window-size=1440,1000", "--disable-gpu", "--no-first-run", "--lang=en-US",
    "--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-dev-shm-usage",
    # Without a screen every page counts as hidden, and hidden pages come last.
    "--disable-renderer-backgrounding", "--disable-backgrounding-occluded-windows",
]
# The page of an error, banners and toasts: what the pages show when something went wrong.
TROUBLE = "[role=alert], .bg-danger"


@dataclass(frozen=True)
class Answer:
    method: str
    path: str
    status: int


class Browser:
    def __init__(self, base: str, out: Path, chromium: str, driver: str):
        self.base = base
        self.out = out
        options = webdriver.ChromeOptions()
        options.binary_location = chromium
        for flag in FLAGS:
            options.add_argument(flag)
        if os.geteuid() == 0:
            # Chromium does not start as root with its sandbox.
            options.add_argument("--no-sandbox")
        options.set_capability("goog:loggingPrefs", {"performance": "ALL"})
        self.driver = webdriver.Chrome(options, webdriver.ChromeService(driver))
        self.asked: dict[str, tuple[str, str]] = {}
        self.in_flight: set[str] = set()
        self.answered: list[Answer] = []

    def close(self):
        self.driver.quit()

    def _listen(self) -> bool:
        """Takes in what went over the network meanwhile; whether there was anything that a page waits for."""
        news = False
        for entry in self.driver.get_log("performance"):
            event = json.loads(entry["message"])["message"]
            given, request = event["params"], event["params"].get("requestId")
            if event["method"] == "Network.requestWillBeSent":
                url = given["request"]["url"]
                self.asked[request] = (given["request"]["method"], url)
                # A long poll is answered when there is news.
                if url.startswith(f"{self.base}/api/") and "waitNewEvent=true" not in url:
                    self.in_flight.add(request)
                    news = True
            elif event["method"] == "Network.responseReceived":
                method, url = self.asked.get(request, ("GET", given["response"]["url"]))
                if url.startswith(f"{self.base}/api/"):
                    path = url.removeprefix(f"{self.base}/api/v1")
                    self.answered.append(Answer(method, path, given["response"]["status"]))
            elif event["method"] in ("Network.loadingFinished", "Network.loadingFailed"):
                self.in_flight.discard(request)
        return news

    def settle(self):
        """Waits until the page asks for nothing more."""
        end, quiet_since = time.monotonic() + PATIENCE, None
        while quiet_since is None or time.monotonic() - quiet_since < QUIET:
            if self._listen() or self.in_flight:
                quiet_since = None
            elif quiet_since is None:
                quiet_since = time.monotonic()
            waiting = [self.asked[request] for request in self.in_flight]
            assert time.monotonic() < end, f"the page is not at rest; not answered: {waiting}"
            time.sleep(0.05)

    def answers(self) -> list[Answer]:
        """What the server's API answered since the last call."""
        self._listen()
        answers, self.answered = self.answered, []
        return answers

    def load(self, path: str):
        """Loads the application, which is some hundred scripts: a slow machine takes its time."""
        self.driver.get(self.base + path)
        self.until(lambda: self.find("nav"), "the application", 4 * PATIENCE)

    def follow(self, path: str):
        """Follows a link inside the application, which loads no scripts again."""
        script = """
            const link = document.createElement('a');
            link.href = arguments[0];
            document.body.append(link);
            link.click();
            link.remove();
        """
        self.driver.execute_script(script, path)

    def text(self) -> str:
        """What can be read, frames included."""
        script = """
            const read = (page) => [page.body.innerText,
                ...[...page.querySelectorAll('input, textarea')].filter((e) => e.offsetParent).map((e) => e.value),
                ...[...page.querySelectorAll('iframe')].map((f) => f.contentDocument ? read(f.contentDocument) : '')];
            return read(document).flat(9).join(' ').replace(/\\s+/g, ' ');
        """
        return self.driver.execute_script(script)

    def until(self, condition, what: str, patience: float = PATIENCE):
        """Waits until the condition holds. Elements may be replaced while one looks at them."""
        return block_until(what, condition, seconds=patience, every=0.1, retry_on=(WebDriverException,))

    def see(self, *texts: str):
        for text in texts:
            self.until(lambda: text.lower() in self.text().lower(), f"{text!r} on the page")

    def find(self, css: str, text: str = "") -> WebElement | None:
        """The first element that is displayed and says `text`."""
        for element in self.driver.find_elements(By.CSS_SELECTOR, css):
            if element.is_displayed() and text.lower() in element.text.lower():
                return element
        return None

    def _click(self, element: WebElement) -> None:
        # The driver would leave an element at the top edge, where the page's header covers it.
        self.driver.execute_script("arguments[0].scrollIntoView({block: 'center', behavior: 'instant'})", element)
        element.click()

    def click(self, css: str, text: str = ""):
        def clicked():
            element = self.find(css, text)
            if element and element.is_enabled():
                self._click(element)
                return True

        self.until(clicked, f"a click on {css} {text}")

    def type(self, css: str, text: str):
        def typed():
            if element := self.find(css):
                self._click(element)
                element.send_keys(Keys.CONTROL, "a")
                element.send_keys(Keys.DELETE)
                element.send_keys(text)
                return True

        self.until(typed, f"typing into {css}")

    def dismiss(self):
        """Closes an open dialog, which would be in the way of the next case."""
        self.driver.find_element(By.TAG_NAME, "body").send_keys(Keys.ESCAPE)

    def troubles(self) -> list[str]:
        found = self.driver.find_elements(By.CSS_SELECTOR, TROUBLE)
        return [element.text for element in found if element.is_displayed() and element.text.strip()]

    def shoot(self, name: str):
        self.driver.save_screenshot(str(self.out / f"{name}.png"))

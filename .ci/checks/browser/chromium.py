"""Drives headless Chromium for the browser checks. Requires the Python package websocket-client."""

import base64
import contextlib
import json
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import time

import websocket


class Browser:
    """A headless Chromium with one page, controlled through the DevTools protocol."""

    def __init__(self) -> None:
        path = next(filter(None, map(shutil.which, ("chromium", "chromium-browser", "google-chrome"))), None)
        if path is None:
            sys.exit("Chromium is not installed")

        self.home = tempfile.TemporaryDirectory(ignore_cleanup_errors=True)
        flags = [
            "--headless=new",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-dev-shm-usage",
            "--hide-scrollbars",
            "--remote-debugging-port=0",
            "--remote-allow-origins=*",
            f"--user-data-dir={self.home.name}",
        ]
        self.process = subprocess.Popen([path, *flags, "about:blank"], stderr=subprocess.PIPE, text=True)
        for line in self.process.stderr:
            if found := re.search(r"ws://\S+", line):
                break
        else:
            sys.exit("Chromium did not start")

        self.socket = websocket.create_connection(found[0], timeout=60)
        self.number, self.events, self.session = 0, [], None
        target = self.call("Target.createTarget", url="about:blank")["targetId"]
        self.session = self.call("Target.attachToTarget", targetId=target, flatten=True)["sessionId"]
        for domain in ("Page", "Runtime", "Log", "Network"):
            self.call(f"{domain}.enable")

    def call(self, method: str, **params):
        self.number += 1
        message = {"id": self.number, "method": method, "params": params}
        if self.session:
            message["sessionId"] = self.session
        self.socket.send(json.dumps(message))

        while True:
            response = json.loads(self.socket.recv())
            if response.get("id") == self.number:
                if "error" in response:
                    raise RuntimeError(f"{method}: {response['error']}")
                return response["result"]
            self.events.append(response)

    def wait_for(self, method: str) -> None:
        while not any(event.get("method") == method for event in self.events):
            self.events.append(json.loads(self.socket.recv()))

    def open(self, url: str, width: int, scheme: str) -> None:
        self.call(
            "Emulation.setDeviceMetricsOverride",
            width=width,
            height=800,
            deviceScaleFactor=1,
            mobile=width < 500,
        )
        self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
        self.events = []
        self.call("Page.navigate", url=url)
        self.wait_for("Page.loadEventFired")

    def evaluate(self, expression: str):
        """Returns the value of a JavaScript expression in the page. Waits if it is a promise."""
        evaluated = self.call(
            "Runtime.evaluate", expression=expression, returnByValue=True, awaitPromise=True
        )
        if "exceptionDetails" in evaluated:
            raise RuntimeError(f"the page cannot evaluate this: {evaluated['exceptionDetails']}")
        return evaluated["result"].get("value")

    def wait_until(self, expression: str) -> None:
        """Fails unless a JavaScript expression becomes true within a minute."""
        deadline = time.monotonic() + 60
        while time.monotonic() < deadline:
            # Evaluation fails while the page is reloading.
            with contextlib.suppress(RuntimeError):
                if self.evaluate(f"Boolean({expression})"):
                    return
            time.sleep(0.05)
        text = self.evaluate("document.body.innerText")
        sys.exit(f"timed out waiting for {expression}; the page says:\n{text}")

    def click(self, selector: str, hold_seconds: float = 0) -> None:
        """Clicks the center of the first visible element that matches."""
        element = f"[...document.querySelectorAll({json.dumps(selector)})].find(one => one.checkVisibility())"
        self.evaluate(f"{element}.scrollIntoView({{block: 'center'}})")
        x, y = self.evaluate(
            f"(box => [box.x + box.width / 2, box.y + box.height / 2])({element}.getBoundingClientRect())"
        )
        self.call("Input.dispatchMouseEvent", type="mousePressed", x=x, y=y, button="left", clickCount=1)
        time.sleep(hold_seconds)
        self.call("Input.dispatchMouseEvent", type="mouseReleased", x=x, y=y, button="left", clickCount=1)

    def press(self, key: str) -> None:
        """Presses Tab or Enter."""
        code, text = {"Tab": (9, ""), "Enter": (13, "\r")}[key]
        self.call("Input.dispatchKeyEvent", type="keyDown", key=key, windowsVirtualKeyCode=code, text=text)
        self.call("Input.dispatchKeyEvent", type="keyUp", key=key, windowsVirtualKeyCode=code)

    def errors(self, url: str) -> list[str]:
        """Returns the page's console messages, and its network requests outside of `url`."""
        messages = []
        for event in self.events:
            params = event.get("params", {})
            match event.get("method"):
                case "Runtime.consoleAPICalled" | "Runtime.exceptionThrown":
                    messages.append(f"console: {json.dumps(params)[:200]}")
                case "Log.entryAdded":
                    messages.append(f"log: {params['entry']['text'][:200]}")
                case "Network.requestWillBeSent" if not params["request"]["url"].startswith(
                    (url, "data:", "blob:")
                ):
                    messages.append(f"a request to {params['request']['url'][:200]}")
        return messages

    def screenshot(self, path: pathlib.Path, width: int) -> None:
        height = self.call("Page.getLayoutMetrics")["cssContentSize"]["height"]
        clip = {"x": 0, "y": 0, "width": width, "height": min(height, 12000), "scale": 1}
        data = self.call("Page.captureScreenshot", captureBeyondViewport=True, clip=clip)["data"]
        path.write_bytes(base64.b64decode(data))

    def print(self, path: pathlib.Path) -> None:
        path.write_bytes(base64.b64decode(self.call("Page.printToPDF", printBackground=True)["data"]))

    def close(self) -> None:
        self.socket.close()
        self.process.terminate()
        self.process.wait()
        self.home.cleanup()

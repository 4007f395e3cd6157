"""Runs Gitea and oauth2-proxy on three members, and kills the leader. Arguments: KVS_SERVER TOOLS.

Both keep their sessions in the store, and Gitea also its cache, locks and queues. They connect through a forwarder that
stands for the Service. It begins with the leader, so the kill also breaks all their connections.
"""

import base64
import hashlib
import http.server
import json
import re
import secrets
import sys
import time
import urllib.request
from pathlib import Path

from group import HOST, Browser, Programs, Store, eventually, free_ports, in_background

SERVER, TOOLS = sys.argv[1], Path(sys.argv[2])
PASSWORD = secrets.token_hex(12)


def call(url, body):
    """Sends a request to Gitea's API."""
    credentials = base64.b64encode(f"asha:{PASSWORD}".encode()).decode()
    headers = {"Authorization": f"Basic {credentials}", "Content-Type": "application/json"}
    Browser(url).opener.open(urllib.request.Request(url, json.dumps(body).encode(), headers), None, 30).close()


class Gitea:
    """Sends a webhook for each new issue, through its queues."""

    def __init__(self, programs, store):
        (port,) = free_ports(1)
        self.url, self.delivered = f"http://{HOST}:{port}", set()
        settings = f"""RUN_USER = git
            [server]
            HTTP_ADDR = {HOST}
            HTTP_PORT = {port}
            DISABLE_SSH = true
            OFFLINE_MODE = true
            [database]
            DB_TYPE = sqlite3
            [security]
            INSTALL_LOCK = true
            [cron.update_checker]
            ENABLED = false
            [webhook]
            ALLOWED_HOST_LIST = loopback
            [session]
            PROVIDER = redis
            PROVIDER_CONFIG = {store.url}/0
            [cache]
            ADAPTER = redis
            HOST = {store.url}/1
            [queue]
            TYPE = redis
            CONN_STR = {store.url}/2
            [global_lock]
            SERVICE_TYPE = redis
            SERVICE_CONN_STR = {store.url}/3"""
        # Gitea does not run as root.
        gitea = ["unshare", "--map-user=64000", TOOLS / "gitea", "--work-path", programs.directory]
        gitea += ["--config", programs.write("app.ini", settings)]
        user = ["--username", "asha", "--password", PASSWORD, "--email", "asha@example.com"]
        for arguments in ["migrate"], ["admin", "user", "create", *user, "--must-change-password=false"]:
            assert programs.start("gitea", *gitea, *arguments).wait() == 0, f"gitea {arguments[0]} has failed"
        programs.start("gitea", *gitea, "web")
        eventually("Gitea serves", lambda: Browser(self.url).open("/api/healthz"))
        call(f"{self.url}/api/v1/user/repos", {"name": "shop"})
        hook = {"url": f"http://{HOST}:{self.receive_hooks()}", "content_type": "json"}
        call(f"{self.url}/api/v1/repos/asha/shop/hooks", {"type": "gitea", "active": True, "events": ["issues"], "config": hook})

    def receive_hooks(self):
        delivered = self.delivered

        class Receiver(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                delivered.add(json.loads(self.rfile.read(int(self.headers["Content-Length"])))["issue"]["title"])
                self.send_response_only(204)
                self.end_headers()

        receiver = http.server.HTTPServer((HOST, 0), Receiver)
        in_background(receiver.serve_forever)
        return receiver.server_port

    def sign_in(self):
        browser = Browser(self.url)
        csrf = re.search(r'name="_csrf" value="([^"]*)"', browser.open("/user/login"))[1]
        browser.open("/user/login", {"_csrf": csrf, "user_name": "asha", "password": PASSWORD})
        return browser

    @staticmethod
    def knows(browser):
        return "asha@example.com" in browser.open("/user/settings")

    def work(self, name):
        titles = {f"{name} {number}" for number in range(10)}
        for title in titles:
            call(f"{self.url}/api/v1/repos/asha/shop/issues", {"title": title})
        eventually(f"the webhooks of the issues {name} arrive", lambda: titles <= self.delivered)


class Proxy:
    """oauth2-proxy, with a file of passwords. It needs the addresses of a provider, but never calls them."""

    def __init__(self, programs, store):
        (port,) = free_ports(1)
        self.url = f"http://{HOST}:{port}"
        hashed = base64.b64encode(hashlib.sha1(PASSWORD.encode()).digest()).decode()
        flags = [f"--{name}-url={self.url}/unused" for name in ("login", "redeem", "validate")]
        flags += ["--provider=github", "--client-id=unused", "--client-secret=unused", "--email-domain=*"]
        flags += [f"--cookie-secret={secrets.token_hex(16)}", "--cookie-secure=false", "--upstream=static://200"]
        flags += ["--htpasswd-file", programs.write("passwords", f"asha:{{SHA}}{hashed}\n")]
        flags += ["--session-store-type=redis", f"--redis-connection-url={store.url}/4"]
        programs.start("oauth2-proxy", TOOLS / "oauth2-proxy", f"--http-address={HOST}:{port}", *flags)
        eventually("oauth2-proxy serves", lambda: Browser(self.url).open("/ready"))

    def sign_in(self):
        browser = Browser(self.url)
        browser.open("/oauth2/sign_in", {"username": "asha", "password": PASSWORD})
        return browser

    @staticmethod
    def knows(browser):
        return json.loads(browser.open("/oauth2/userinfo"))["user"] == "asha"


def main(programs):
    store = Store(programs, SERVER)
    gitea, proxy = Gitea(programs, store), Proxy(programs, store)
    sessions = [(application, application.sign_in()) for application in (gitea, proxy)]
    assert all(application.knows(browser) for application, browser in sessions), "a sign-in has failed"
    assert store.keys(0) and store.keys(4), "the sessions are not in the store"
    gitea.work("before")

    began = time.monotonic()
    store.kill_leader()
    for application, browser in sessions:
        assert application.knows(browser), f"{type(application).__name__} has lost its session"
    print(f"both sessions are valid {time.monotonic() - began:.1f} s after the kill")
    assert all(application.knows(application.sign_in()) for application in (gitea, proxy)), "a new sign-in has failed"
    gitea.work("after")


with Programs() as running:
    main(running)

"""Runs Gitea and oauth2-proxy on three members, and kills the leader. Arguments: KVS_SERVER TOOLS.

Both keep their sessions in the store, and Gitea also its cache, locks and queues. They connect through a forwarder that
stands for the Service. It begins with the leader, so the kill also breaks all their connections.
"""

import base64
import contextlib
import hashlib
import http.server
import json
import os
import re
import secrets
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.parse
import urllib.request
from pathlib import Path

import redis

SERVER, TOOLS = sys.argv[1], Path(sys.argv[2])
TOKEN, PASSWORD = secrets.token_hex(24), secrets.token_hex(12)
HOST = "127.0.0.1"


def free_ports(count):
    with contextlib.ExitStack() as stack:
        return [stack.enter_context(socket.create_server((HOST, 0))).getsockname()[1] for _ in range(count)]


def eventually(what, check):
    """The first true result of `check`, within two minutes."""
    deadline, last = time.monotonic() + 120, None
    while time.monotonic() < deadline:
        try:
            if last := check():
                return last
        except (OSError, redis.RedisError) as error:
            last = error
        time.sleep(0.1)
    raise AssertionError(f"not within two minutes: {what} ({last})")


def in_background(function, *arguments):
    threading.Thread(target=function, args=arguments, daemon=True).start()


class Programs(contextlib.ExitStack):
    """Programs that run in a temporary directory. Their logs are printed after a failure."""

    def __init__(self):
        super().__init__()
        self.directory = Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.push(self.print_logs)

    def print_logs(self, failure, *_):
        for log in self.directory.glob("*.log") if failure else []:
            print(log.name, *log.read_text().splitlines()[-8:], sep="\n")

    def start(self, name, *command):
        environment = {"HOME": self.directory, "USER": "git", "PATH": os.environ["PATH"]}
        with (self.directory / f"{name}.log").open("a") as log:
            process = subprocess.Popen(map(str, command), cwd=self.directory, env=environment, stdout=log, stderr=log)
        self.enter_context(process)
        self.callback(process.kill)
        return process

    def write(self, name, text):
        (self.directory / name).write_text(text)
        return self.directory / name


class Store:
    """Three members behind one address."""

    def __init__(self, programs):
        ports, token = free_ports(6), programs.write("token", TOKEN)
        peers = [f"{HOST}:{port}" for port in ports[3:]]
        self.members = {}
        for port, own in zip(ports, peers):
            flags = ["--addr", f"{HOST}:{port}", "--data-dir", port, "--auth-tokens", token]
            flags += ["--replication-self", own, "--replication-members", ",".join(peers)]
            self.members[port] = programs.start(f"member-{port}", SERVER, *flags)
        self.leader = eventually("a leader has two voters", lambda: next(filter(self.is_safe_leader, ports[:3]), None))
        self.listener = socket.create_server((HOST, 0))
        self.url = f"redis://default:{TOKEN}@{HOST}:{self.listener.getsockname()[1]}"
        in_background(self.forward)

    @staticmethod
    def is_safe_leader(port):
        with socket.create_connection((HOST, port), 5) as connection, connection.makefile("rw") as lines:
            requests = [{"auth": {"token": TOKEN}}, {"info": {"section": "replication"}}]
            print(*map(json.dumps, requests), sep="\n", file=lines, flush=True)
            return '"members":3,"role":"leader"' in lines.readline() + lines.readline()

    def forward(self):
        def copy(source, target):
            with contextlib.suppress(OSError):
                while data := source.recv(65536):
                    target.sendall(data)
            with contextlib.suppress(OSError):
                target.shutdown(socket.SHUT_RDWR)

        while True:
            client, _ = self.listener.accept()
            member = socket.create_connection((HOST, self.leader if self.leader in self.members else min(self.members)))
            in_background(copy, client, member)
            in_background(copy, member, client)

    def kill_leader(self):
        self.members.pop(self.leader).kill()

    def keys(self, database):
        return redis.Redis.from_url(f"{self.url}/{database}").keys()


class Browser:
    def __init__(self, url):
        handlers = urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor()
        self.url, self.opener = url, urllib.request.build_opener(*handlers)

    def open(self, path, form=None):
        with self.opener.open(self.url + path, form and urllib.parse.urlencode(form).encode(), 30) as response:
            return response.read().decode()

    def call(self, path, body):
        credentials = base64.b64encode(f"asha:{PASSWORD}".encode()).decode()
        headers = {"Authorization": f"Basic {credentials}", "Content-Type": "application/json"}
        self.opener.open(urllib.request.Request(self.url + path, json.dumps(body).encode(), headers), None, 30).close()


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
        api = Browser(self.url)
        eventually("Gitea serves", lambda: api.open("/api/healthz"))
        api.call("/api/v1/user/repos", {"name": "shop"})
        hook = {"url": f"http://{HOST}:{self.receive_hooks()}", "content_type": "json"}
        api.call("/api/v1/repos/asha/shop/hooks", {"type": "gitea", "active": True, "events": ["issues"], "config": hook})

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
            Browser(self.url).call("/api/v1/repos/asha/shop/issues", {"title": title})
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
    store = Store(programs)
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

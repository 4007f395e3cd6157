"""Three members behind one address, for the tests that kill a leader under an application."""

import contextlib
import json
import os
import secrets
import socket
import subprocess
import tempfile
import threading
import time
import urllib.parse
import urllib.request
from pathlib import Path

import redis

TOKEN = secrets.token_hex(24)
HOST = "127.0.0.1"
# The first time that a request with this text arrives, it runs, but its connection breaks before the reply.
LOSE_REPLY = "lose-reply"


def free_ports(count):
    with contextlib.ExitStack() as stack:
        return [stack.enter_context(socket.create_server((HOST, 0))).getsockname()[1] for _ in range(count)]


def member_flags(own, peers):
    """The flags that make a server a member of the group with these replication addresses."""
    return ["--replication-self", own, "--replication-members", ",".join(peers)]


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
    """The members, and a forwarder that stands for the Service. It prefers the leader, so a kill breaks all connections."""

    def __init__(self, programs, server, tokens=TOKEN):
        ports = free_ports(6)
        self.programs, self.server, self.token_file = programs, server, programs.write("token", tokens)
        self.secret_file = programs.write("members", "secret-of-the-members-" + TOKEN)
        self.peers = {port: f"{HOST}:{peer}" for port, peer in zip(ports, ports[3:])}
        self.members, self.clients, self.lost_requests, self.silent_member = {}, [], set(), None
        self.start_missing_members()
        self.listener = socket.create_server((HOST, 0))
        self.url = f"redis://default:{TOKEN}@{HOST}:{self.listener.getsockname()[1]}"
        in_background(self.forward)

    def start_missing_members(self):
        """Returns when all members serve. The clients then reconnect to the leader."""
        self.silent_member = None
        for port in self.peers.keys() - self.members.keys():
            flags = ["--addr", f"{HOST}:{port}", "--data-dir", port, "--auth-tokens", self.token_file]
            flags += member_flags(self.peers[port], self.peers.values())
            flags += ["--replication-secret-file", self.secret_file]
            self.members[port] = self.programs.start(f"member-{port}", self.server, *flags)
        eventually("all members serve", lambda: all(map(self.serves, self.peers)))
        self.leader = eventually("a leader has two voters", lambda: next(filter(self.is_safe_leader, self.peers), None))
        self.move_clients(self.leader)

    def move_clients(self, port):
        """Breaks all connections. The new ones reach this member for as long as it runs."""
        self.preferred = port
        while self.clients:
            disconnect(self.clients.pop())

    def serves(self, port):
        return "ok" in self.ask(port, {"count": {}})

    def is_safe_leader(self, port):
        return '"members": 3, "role": "leader"' in json.dumps(self.ask(port, {"info": {"section": "replication"}}))

    @staticmethod
    def ask(port, request):
        with socket.create_connection((HOST, port), 30) as connection, connection.makefile("rw") as lines:
            print(json.dumps({"auth": {"token": TOKEN}}), json.dumps(request), sep="\n", file=lines, flush=True)
            lines.readline()
            return json.loads(lines.readline() or "{}")

    def forward(self):
        while True:
            client, _ = self.listener.accept()
            self.clients.append(client)
            in_background(self.connect, client, self.preferred if self.preferred in self.members else min(self.members))

    def connect(self, client, port):
        loses_reply = threading.Event()

        def send_requests(member):
            with contextlib.suppress(OSError):
                while request := client.recv(65536):
                    if LOSE_REPLY.encode() in request and request not in self.lost_requests:
                        self.lost_requests.add(request)
                        loses_reply.set()
                    member.sendall(request)
            disconnect(member)

        with contextlib.suppress(OSError), socket.create_connection((HOST, port)) as member:
            in_background(send_requests, member)
            while (reply := member.recv(65536)) and not loses_reply.is_set():
                if port != self.silent_member:
                    client.sendall(reply)
        disconnect(client)

    def kill_leader(self):
        """The leader's last replies are lost, so each busy client has a request that has run, or not."""
        self.silent_member = self.leader
        time.sleep(0.3)
        self.kill(self.leader)

    def kill(self, port):
        member = self.members.pop(port)
        member.kill()
        member.wait()

    def keys(self, database):
        return redis.Redis.from_url(f"{self.url}/{database}").keys()


def disconnect(connection):
    with contextlib.suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)


class Browser:
    def __init__(self, url):
        handlers = urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor()
        self.url, self.opener = url, urllib.request.build_opener(*handlers)

    def open(self, path, form=None):
        with self.opener.open(self.url + path, form and urllib.parse.urlencode(form).encode(), 120) as response:
            return response.read().decode()

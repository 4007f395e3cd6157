"""Flask-Session against kvs-server: session_flask.py HOST PORT [PASSWORD]. Exits with an error if a check fails."""

import time
from datetime import timedelta
from importlib.metadata import version

from common import connect, expires
from flask import Flask, session
from flask_session import Session

store = connect()
app = Flask(__name__)
app.config.update(SESSION_TYPE="redis", SESSION_REDIS=store, PERMANENT_SESSION_LIFETIME=timedelta(seconds=2))
Session(app)


@app.post("/login/<name>")
def login(name):
    session["name"] = name
    return "welcome"


@app.get("/basket")
def basket():
    session["visits"] = session.get("visits", 0) + 1
    return f"{session.get('name')} {session['visits']}"


@app.post("/logout")
def logout():
    session.clear()
    return "bye"


def main():
    alice, bob = app.test_client(), app.test_client()
    assert alice.post("/login/alice").status_code == bob.post("/login/bob").status_code == 200
    assert [alice.get("/basket").text for _ in range(3)] == ["alice 1", "alice 2", "alice 3"]
    assert bob.get("/basket").text == "bob 1", "two cookies share a session"
    assert app.test_client().get("/basket").text == "None 1", "a client without a cookie got a session"
    assert bob.post("/logout").text == "bye"
    assert bob.get("/basket").text == "None 1", "the session outlives its logout"

    # Each request renews the lifetime, so the test asks the server whether the session has expired.
    began = time.monotonic()
    assert alice.get("/basket").text == "alice 4"
    key = "session:" + alice.get_cookie("session").value
    expires(lambda: store.exists(key), began, 2)
    assert alice.get("/basket").text == "None 1", "the session outlives its lifetime"


main()
print(f"Flask-Session {version('flask-session')}: all well")

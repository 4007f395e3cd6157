"""Flask-Limiter against kvs-server: limit_flask.py HOST PORT [PASSWORD]. Exits with an error if a check fails."""

import time
from importlib.metadata import version

from common import URL, connect, expires
from flask import Flask, request
from flask_limiter import Limiter

app = Flask(__name__)
limiter = Limiter(lambda: request.headers["User"], app=app, storage_uri=URL, headers_enabled=True)


@app.get("/search")
@limiter.limit("5 per 3 seconds")
def search():
    return "found"


@app.get("/export")
@limiter.limit("1 per day")
def export():
    return "exported"


def main():
    browser = app.test_client()

    def search_as(user):
        return browser.get("/search", headers={"User": user})

    began = time.monotonic()
    responses = [search_as("alice") for _ in range(6)]
    assert [response.status_code for response in responses] == [200] * 5 + [429], responses
    assert [response.headers["X-RateLimit-Remaining"] for response in responses] == ["4", "3", "2", "1", "0", "0"]
    assert search_as("bob").status_code == 200, "two users share a limit"
    expires(lambda: search_as("alice").status_code == 429, began, 3)
    assert search_as("alice").headers["X-RateLimit-Remaining"] == "3"
    assert [browser.get("/export", headers={"User": "bob"}).status_code for _ in range(2)] == [200, 429]
    limiter.reset()
    assert connect().dbsize() == 0, "reset leaves counters"
    assert search_as("alice").headers["X-RateLimit-Remaining"] == "4"


main()
print(f"Flask-Limiter {version('flask-limiter')}: all well")

# shellcheck shell=bash
# The functions of the scripts that run the commands of the documents.

free_port() { python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])'; }
# Repeats a command until it succeeds, for up to a minute.
eventually() { for _ in $(seq 300); do if "$@" >/dev/null 2>&1; then return; fi; sleep 0.2; done; "$@"; }
listens() { (: <"/dev/tcp/127.0.0.1/$1"); }

# A block of a document in this language: the first one, or the first or a later one after a heading.
block() { # document, language, heading, number
  awk -v fence="\`\`\`$2" -v heading="${3:-}" -v number="${4:-1}" '
    heading == "" || $0 == heading { found = 1 }
    found && $0 == fence && --number == 0 { inside = 1; next }
    inside && $0 == "```" { exit }
    inside
    END { if (!inside) print "false # the document has no such block" }' "$1"
}

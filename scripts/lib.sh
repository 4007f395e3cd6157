# shellcheck shell=bash
# The functions that the scripts here, in tests/bin and in tests/checks share: paths, locks, and steps that show their progress.
#
# Invariants:
#   * a step's output goes to a log file; the terminal shows its title, duration and progress;
#   * a failed step ends the script, and its last lines, the path of its log and advice are printed
#     (with keep_going=yes, the script continues and exits with an error at the end);
#   * Ctrl-C ends the step with all its processes, and then runs the commands of `at_exit`.
# Never call a step as `step ... || ...`, because bash disables `set -e` inside of such a call.
set -euo pipefail

if [ "$(uname -s)" != Linux ]; then
  echo "$0 needs Linux. On other systems, run the server in a container: docker compose up" >&2
  exit 1
fi
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
cd "$root"
script=$(basename "$0")
# The command for users, relative to the top of the checkout.
for self in {scripts,tests/checks,tests/bin}/"$script"; do [ ! -e "$self" ] || break; done
self+=${*:+ $*}
self=${TYPED_COMMAND:-$self}
home=${HOME:-/root}
# A new root shell does not have the installation directories of the two toolchains in its path.
PATH="$PATH:$home/.cargo/bin:/usr/local/go/bin:/usr/local/sbin:/usr/sbin:/sbin"
export PATH HOME="$home" GOTOOLCHAIN=local GOFLAGS=

# The tools are built once for each machine, outside of the checkout, so that a second clone starts fast.
TOOLS=${KVS_TOOLS:-${XDG_CACHE_HOME:-$home/.cache}/aryavarth-kvs/tools}
export TOOLS
# shellcheck disable=SC2034 # read by the scripts that source this file
version=$(sed -n '/^\[workspace.package\]/,/^\[/s/^version = "\(.*\)"/\1/p' Cargo.toml)

# Prints the commit for the programs' --version: the last one that changed them, so that other commits build nothing
# again. Prints nothing outside of a git checkout.
program_commit() {
  local sources=(Cargo.toml Cargo.lock 'kvs-*' ':!kvs-monitoring' ':!kvs-*/tests/*') commit
  commit=$(git log -1 --abbrev=9 --format=%h -- "${sources[@]}" 2>/dev/null) || return 0
  git diff --quiet HEAD -- "${sources[@]}" || commit+=-dirty
  echo "$commit"
}

# A cluster's name is unique on the machine, even between checkouts, so its lock applies to the whole machine.
# shellcheck disable=SC2034
up_lock=/run/lock/aryavarth-kvs-up
# shellcheck disable=SC2034
test_lock=/run/lock/aryavarth-kvs-test

logs=.cluster/logs/$script
if [ -e .cluster/logs ] && [ ! -w .cluster/logs ]; then
  echo "root has run in this checkout; take its files back with: sudo chown -R $(id -u) $root ~/.cargo" >&2
  exit 1
fi
mkdir -p "$logs"
# Both users and tests/lib/report.sh read the logs.
export CARGO_TERM_COLOR=never

keep_going=no
is_interrupted=no
passed=0
failed=0
# The advice if the next step fails, and the last line that the script prints.
hint=""
final=""
running=""
companion=""
steps=0
exit_commands=()

# Adds a command that runs when the script exits, even after an error. The last command added runs first.
at_exit() { exit_commands=("$1" "${exit_commands[@]}"); }

finish() {
  local status=$? outcome=FAILED
  trap '' INT TERM HUP
  set +e
  for group in $running $companion; do end_group "$group"; wait "$group" 2>/dev/null; done
  for command in "${exit_commands[@]}"; do eval "$command"; done
  [ $status != 0 ] || outcome=ok
  [ $is_interrupted = no ] || outcome=interrupted
  [ -n "${KVS_NESTED:-}" ] || printf '%s: %s, %s\n' "$script" "$outcome" "$(clock $SECONDS)"
  [ -z "$final" ] || say "$final"
  exit $status
}
interrupted() {
  local advice="run $self again"
  is_interrupted=yes
  # Only root can have started a cluster.
  [ "$(id -u)" != 0 ] || advice+=", or make down"
  [ ! -t 1 ] || printf '\r\033[K'
  [ -n "${KVS_NESTED:-}" ] || echo "interrupted; finished builds are kept: $advice" >&2
  exit 130
}
trap finish EXIT
trap interrupted INT TERM HUP

# Ends a process group with SIGTERM, and with SIGKILL after 15 s.
end_group() {
  kill -TERM -- "-$1" 2>/dev/null || return 0
  for _ in $(seq 150); do
    kill -0 -- "-$1" 2>/dev/null || return 0
    sleep 0.1
  done
  kill -KILL -- "-$1" 2>/dev/null
}

say() { printf '%s\n' "$*"; }
stop() { # message, suggested command
  printf '\n%s: %s\n' "$script" "$1" >&2
  if [ -n "${2:-}" ]; then printf '\n    %s\n\n' "$2" >&2; fi
  exit 1
}
need_root() { # why
  [ "$(id -u)" = 0 ] || stop "$1; run" "sudo --preserve-env=PATH,HOME $self"
}
# Stops the script with the names of all missing programs, so that none is missed after a long build.
need_programs() { # PROGRAM=WHERE IT COMES FROM...
  local need missing=""
  for need in "$@"; do
    command -v "${need%%=*}" >/dev/null || missing+=$'\n'"  ${need%%=*} (${need#*=})"
  done
  [ -z "$missing" ] || stop "install these programs first:$missing"
}
# shellcheck disable=SC2034
compilers=("cargo=Rust 1.100, from rustup" "cc=GCC 16, with the headers of the C library" "c++=GCC 16, with C++")
# Runs `tar --create` so that equal files give an equal archive on every machine.
pack() { tar --create --sort name --owner 0 --group 0 --numeric-owner --mode u+rw,go=rX --mtime "@${SOURCE_DATE_EPOCH:-0}" "$@"; }
clock() { if [ "$1" -lt 60 ]; then echo "$1 s"; else echo "$(($1 / 60)) min $(($1 % 60)) s"; fi; }

# Runs a program that needs the network, with up to three attempts. Don't use it for shell functions, because bash would
# disable `set -e` in them.
again() {
  local tries=3
  until "$@"; do
    tries=$((tries - 1))
    [ $tries -gt 0 ] || return 1
    echo "trying again in 10 s: $*" >&2
    sleep 10
  done
}

# `run_lock` ensures that only one run of a script is active, and `lock` and `unlock` protect a shared directory. Both
# locks are released when the script exits. Steps don't inherit them, because a daemon that a step starts would keep
# holding them.
run_lock() { # file
  mkdir -p "$(dirname "$1")"
  exec 8>"$1"
  wait_for_lock 8 "$1"
  rm -f "$logs"/*.log
}
lock() { # file
  mkdir -p "$(dirname "$1")"
  exec 9>"$1"
  wait_for_lock 9 "$1"
}
unlock() { exec 9>&-; }
wait_for_lock() { # descriptor, file
  if flock --nonblock "$1"; then return; fi
  say "waiting for another run to finish (it holds $2)"
  flock "$1"
}

# Runs another script as a part of this one.
nested() {
  local status=0
  set -m
  KVS_NESTED=1 "$@" </dev/null 8>&- 9>&- &
  running=$!
  set +m
  wait "$running" || status=$?
  running=""
  return $status
}

# Runs another script in the background with low priority. `join` waits for it and prints its output.
beside() {
  set -m
  KVS_NESTED=1 nice -n 19 "$@" >"$logs/beside.out" 2>&1 </dev/null 8>&- 9>&- &
  companion=$!
  set +m
}
join() {
  local status=0
  wait "$companion" || status=$?
  companion=""
  cat "$logs/beside.out"
  return $status
}

# Prints the progress of a step: the last line of its log, or the state of a compiler.
progress_line() { # log
  local line
  line=$(tail -c 400 "$1" | tr '\r' '\n' | grep -v '^ *$' | tail -n 1 | tr -d '\033\t') || true
  case $line in
    *' Compiling '*) line="compiling package $(grep -c '^ *Compiling ' "$1"), ${line#*Compiling }" ;;
    'test result: '*) line="finished test programs: $(grep -c '^test result: ' "$1")" ;;
    # Go prints its downloads but nothing while it compiles.
    'go: downloading '*) [ $(($(date +%s) - $(stat -c %Y "$1"))) -lt 5 ] || line=compiling ;;
  esac
  printf '%s\n' "$line"
}

# step TITLE COMMAND...: runs a command or function and shows its progress. Its duration is added to $KVS_STEP_TIMES.
step() {
  local title=$1 log began line text width beat=10 status=0 marks="|/-\\" mark=0
  shift
  steps=$((steps + 1))
  log=$logs/$(printf '%02d' $steps)-$(tr -cs 'a-zA-Z0-9.' - <<<"$title" | sed 's/-*$//').log
  began=$SECONDS
  width=$(tput cols 2>/dev/null) || width=80
  [ -t 1 ] || printf '%s ...\n' "$title"
  # Enable job control for this command, so that it gets its own process group, which a single signal can end.
  set -m
  "$@" >"$log" 2>&1 </dev/null 8>&- 9>&- &
  running=$!
  set +m
  while kill -0 "$running" 2>/dev/null; do
    if [ -t 1 ]; then
      mark=$(((mark + 1) % 4))
      line=$(progress_line "$log")
      text="${marks:$mark:1} $title ($(clock $((SECONDS - began)))) $line"
      # A line that wraps could not be redrawn.
      printf '\r\033[K%s' "${text:0:$((width - 1))}"
    elif [ $((SECONDS - began)) -ge $beat ]; then
      beat=$((beat + 10))
      printf '    %s: %s\n' "$(clock $((SECONDS - began)))" "$(progress_line "$log" | cut -c 1-120)"
    fi
    sleep 0.2
  done
  wait "$running" || status=$?
  running=""
  [ -z "${KVS_STEP_TIMES:-}" ] || printf '%s\t%s\n' $((SECONDS - began)) "$title" >>"$KVS_STEP_TIMES"
  [ ! -t 1 ] || printf '\r\033[K'
  if [ $status = 0 ]; then
    passed=$((passed + 1))
    printf '  ok  %s (%s)\n' "$title" "$(clock $((SECONDS - began)))"
    hint=""
    return 0
  fi
  failed=$((failed + 1))
  {
    printf 'FAIL  %s (%s, exit status %s)\n' "$title" "$(clock $((SECONDS - began)))" $status
    # In a long run, a failed test is often not among the last lines. The message of a panic follows the line with its
    # location.
    grep -anE -A 3 '^(test|story) .*FAILED$|^FAIL |panicked at' "$log" | head -n 40 | cut -c 1-600 | sed 's/^/      line /' || true
    tail -n 30 "$log" | sed 's/^/      /'
    printf '      the whole log: %s\n' "$log"
    printf '      next: %s\n' "${hint:-fix the problem in the log, then run $self again; finished steps are kept}"
  } >&2
  hint=""
  [ "$keep_going" = yes ] || exit 1
}

# Exits with an error if a step failed with keep_going=yes.
settle() { [ "$failed" = 0 ] || exit 1; }

# Sets the array `membership` to the flags that make a server a member of a group. The group keeps the default timers.
# shellcheck disable=SC2034 # the callers read it
as_member() { # own replication address, those of all members with commas
  membership=(--replication-self "$1" --replication-members "$2")
}

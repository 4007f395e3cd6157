# frozen_string_literal: true

# redis-rb against kvs-server: check.rb HOST PORT [PASSWORD]. Exits with an error if a check fails.
require "redis"

HOST, PORT, PASSWORD = ARGV
RELEASE = 'return redis.call("get", KEYS[1]) == ARGV[1] and redis.call("del", KEYS[1]) or 0'

def connect
  Redis.new(host: HOST, port: Integer(PORT), password: PASSWORD.to_s.empty? ? nil : PASSWORD)
end

def check(found, wanted, what)
  abort "#{what}: #{found.inspect} instead of #{wanted.inspect}" unless found == wanted
end

def now
  Process.clock_gettime(Process::CLOCK_MONOTONIC)
end

# Repeats the block until it returns true. That must happen this many seconds after `began`, and not earlier.
def after(seconds, began, what)
  until yield
    abort "#{what}: not within 10 s after #{seconds} s" if now - began > seconds + 10
    sleep 0.01
  end
  check(now - began > seconds - 0.01, true, "#{what} after #{seconds} s")
end

# Moves money in a transaction, which fails if another worker changes an account after WATCH.
def pay(store)
  loop do
    done = store.watch("alice", "bob") do
      alice, bob = store.mget("alice", "bob").map(&:to_i)
      store.multi { |transaction| transaction.mset("alice", alice - 1, "bob", bob + 1) }
    end
    return if done
  end
end

store = connect
store.flushdb
began = now
store.set("page", "v", ex: 1)
after(1, began, "the page expires") { store.get("page").nil? }

# A worker dies while it holds the lock. The next worker acquires the lock when it expires.
began = now
holder = fork { connect.set("job", "first", nx: true, px: 1000) && exit!(true) }
check(Process.wait2(holder)[1].success?, true, "the first worker's lock")
check(store.eval(RELEASE, keys: ["job"], argv: ["second"]), 0, "release of another worker's lock")
after(1, began, "the lock expires") { store.set("job", "second", nx: true, px: 60_000) }
check(store.eval(RELEASE, keys: ["job"], argv: ["second"]), 1, "release")

store.mset("alice", 100, "bob", 0)
Array.new(2) { Thread.new { connect.then { |client| 50.times { pay(client) } } } }.each(&:join)
check(store.mget("alice", "bob"), %w[0 100], "accounts after 100 payments")

began = now
hit = -> { store.multi { |transaction| [transaction.incr("hits"), transaction.call([:expire, "hits", 1, "NX"])] }[0] }
check(Array.new(4) { hit.call <= 3 }, [true, true, true, false], "requests of a window")
after(1, began, "the window ends") { hit.call <= 3 }
store.flushdb
puts "redis-rb #{Redis::VERSION}: all well"

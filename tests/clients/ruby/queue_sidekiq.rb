# frozen_string_literal: true

# Sidekiq against kvs-server: queue_sidekiq.rb HOST PORT [PASSWORD]. Exits with an error if a check fails.
# The program starts a Sidekiq process, which loads this file for its jobs.
require "sidekiq"
require "sidekiq/api"
require "sidekiq/scheduled"

Redis.silence_deprecations = true
Sidekiq.options[:poll_interval_average] = 0.1

# Records its number. It fails at its first attempts.
class Order
  include Sidekiq::Worker
  sidekiq_options retry: 1

  def perform(number, failures = 0)
    attempt = Sidekiq.redis { |redis| redis.hincrby("attempts", number, 1) }
    raise "out of stock" if attempt <= failures

    Sidekiq.redis { |redis| redis.rpush("done", number) }
  end
end

# Runs until its worker stops.
class Endless
  include Sidekiq::Worker

  def perform
    Sidekiq.redis { |redis| redis.set("started", 1) }
    sleep
  end
end

def eventually(what)
  1200.times { yield ? return : sleep(0.05) }
  abort "not within a minute: #{what}"
end

def done
  Sidekiq.redis { |redis| redis.lrange("done", 0, -1) }.map(&:to_i).sort
end

def check_jobs
  eventually("all jobs run once") { done == (1..101).to_a }
  eventually("the process reports itself") { Sidekiq::ProcessSet.new.map { |process| process["concurrency"] } == [4] }
  eventually("two jobs wait for a retry") { Sidekiq::RetrySet.new.size == 2 }
  # `retry` does not count as an attempt, so move the jobs' time instead.
  Sidekiq::RetrySet.new.to_a.each { |job| job.reschedule(Time.now) }
  eventually("one retry succeeds") { done == (1..102).to_a }
  eventually("the other job is dead") { Sidekiq::DeadSet.new.map(&:args) == [[103, 2]] }
end

def with_worker(*options)
  worker = spawn("sidekiq", "--require", File.expand_path(__FILE__), *options, out: File::NULL)
  begin
    yield
  ensure
    Process.kill("TERM", worker)
    Process.wait(worker)
  end
end

# Sidekiq returns unfinished jobs at shutdown. It does not recover the jobs of a killed process.
def check_recovery
  id = Endless.perform_async
  with_worker("--concurrency", "1", "--timeout", "1") do
    eventually("the endless job starts") { Sidekiq.redis { |redis| redis.get("started") } }
  end
  abort "the unfinished job does not return" unless Sidekiq::Queue.new.map(&:jid) == [id]
end

# Takes a scheduled job as Sidekiq's poller does, which then fails to push it.
def check_hold_of_poll
  Order.perform_in(3600, 105)
  script = Sidekiq::Scheduled::Enq::LUA_ZPOPBYSCORE
  Sidekiq.redis do |redis|
    [[:eval, script], [:evalsha, redis.script(:load, script)]].each do |call, name|
      job = redis.public_send(call, name, keys: ["schedule"], argv: ["+inf"])
      abort "#{call} takes its job without a hold" unless job && redis.hvals("{schedule}:held") == [job]
      redis.del("{schedule}:held")
      redis.zadd("schedule", 1, job)
    end
    redis.del("schedule")
  end
end

def check_clean_up
  Order.perform_in(3600, 104)
  [Sidekiq::Queue, Sidekiq::ScheduledSet, Sidekiq::DeadSet].each do |kind|
    abort "#{kind} does not have one job" unless kind.new.size == 1
    kind.new.clear
    abort "clear leaves jobs in #{kind}" unless kind.new.size.zero?
  end
end

if $PROGRAM_NAME == __FILE__
  host, port, password = ARGV
  ENV["REDIS_URL"] = "redis://#{":#{password}@" unless password.to_s.empty?}#{host}:#{port}/0"
  Sidekiq::Client.push_bulk("class" => Order, "args" => (1..100).map { |number| [number] })
  Order.perform_in(0.5, 101)
  Order.perform_async(102, 1)
  Order.perform_async(103, 2)
  abort "the jobs do not wait" unless [Sidekiq::Queue.new.size, Sidekiq::ScheduledSet.new.size] == [102, 1]
  with_worker("--concurrency", "4") { check_jobs }
  stats = Sidekiq::Stats.new
  counts = [stats.processed, stats.failed, stats.enqueued, stats.processes_size]
  abort "processed, failed and enqueued jobs, and processes: #{counts}" unless counts == [105, 3, 0, 0]
  check_recovery
  check_clean_up
  check_hold_of_poll if Sidekiq.redis(&:info).key?("store_id")
  puts "Sidekiq #{Sidekiq::VERSION}: all well"
end

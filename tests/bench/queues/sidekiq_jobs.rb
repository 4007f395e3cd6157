# frozen_string_literal: true

# A producer or a worker of Sidekiq; see library.js. A third of the jobs is scheduled, and a third needs a retry.
require "set"
require "sidekiq"

Redis.silence_deprecations = true
Sidekiq.options[:poll_interval_average] = 0.5
$stdout.sync = true

# Prints its number.
class Job
  include Sidekiq::Worker
  sidekiq_retry_in { 1 }
  FAILED = Set.new

  def perform(number, _payload)
    raise "the first attempt fails" if number % 3 == 1 && FAILED.add?(number)

    $stdout.write("done #{number}\n")
  end
end

if $PROGRAM_NAME == __FILE__
  role, ENV["REDIS_URL"] = ARGV
  exec("sidekiq", "--require", File.expand_path(__FILE__), "--concurrency", "4") if role == "work"
  $stdin.each_line do |line|
    number, bytes = line.split.map(&:to_i)
    Job.perform_in(number % 3 == 2 ? 5 : 0, number, "x" * bytes)
    puts "added"
  rescue Redis::BaseError
    puts "refused"
  end
end

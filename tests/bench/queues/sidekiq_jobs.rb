# frozen_string_literal: true

# A producer or a worker of Sidekiq; see library.js.
require "sidekiq"

Redis.silence_deprecations = true
Sidekiq.options[:poll_interval_average] = 0.5
$stdout.sync = true

# The planned failure of a first attempt.
class FirstAttempt < StandardError; end

# Prints its progress.
class Job
  include Sidekiq::Worker
  sidekiq_retry_in { 1 }
  attr_writer :is_retry

  def perform(number, _payload, kind, job_ms)
    $stdout.write("began #{number}\n")
    sleep(job_ms / 1000.0)
    if kind == "retried" && !@is_retry
      $stdout.write("failed #{number}\n")
      raise FirstAttempt
    end
    $stdout.write("done #{number}\n")
  end
end

# Tells a job whether it has failed before, which only middleware can see.
class MarkRetry
  def call(job, message, _queue)
    job.is_retry = message.key?("retry_count")
    yield
  end
end

# Adds the address to the options of the guide. Sidekiq's own environment variable can't name Sentinels.
module Address
  def create(options = {})
    url = ENV.fetch("STORE_URL")
    sentinels = url.scan(%r{sentinel://([\d.]+):(\d+)}).map { |host, port| { host: host, port: port.to_i } }
    super(options.merge(sentinels.empty? ? { url: url } : { url: "redis://queue", sentinels: sentinels }))
  end
end
Sidekiq::RedisConnection.singleton_class.prepend(Address)

Sidekiq.configure_server do |config|
  config.logger = Sidekiq::Logger.new($stderr, level: :warn)
  config.server_middleware { |chain| chain.add(MarkRetry) }
  config.error_handlers.replace([->(error, context) { config.logger.warn("#{error.inspect} #{context}") unless error.is_a?(FirstAttempt) }])
  config.on(:startup) { puts "ready" }
end

role, ENV["STORE_URL"] = ARGV if $PROGRAM_NAME == __FILE__
eval(File.read("#{__dir__}/../../../docs/rails.md", encoding: "UTF-8")[/^## Sidekiq$.*?^```ruby$(.*?)^```$/m, 1])

if $PROGRAM_NAME == __FILE__
  exec("sidekiq", "--require", File.expand_path(__FILE__), "--concurrency", "4") if role == "work"
  $stdin.each_line do |line|
    number, bytes, kind, job_ms = line.split
    Job.perform_in(kind == "scheduled" ? 5 : 0, number.to_i, "x" * bytes.to_i, kind, job_ms.to_i)
    puts "added"
  rescue Redis::BaseError
    puts "refused"
  end
end

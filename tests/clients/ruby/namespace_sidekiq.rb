# frozen_string_literal: true

# Checks that the store holds the jobs of Sidekiq with a namespace, without a setting: namespace_sidekiq.rb KVS_SERVER.
# The program starts a Sidekiq process, which loads this file for its job.
require "sidekiq"

JOBS = 20

Redis.silence_deprecations = true
Sidekiq.redis = { namespace: "shop", ssl_params: { ca_file: ENV["REDIS_CA_FILE"] } } if Sidekiq.server?

class Order
  include Sidekiq::Job

  def perform(number) = Sidekiq.redis { |redis| redis.hset("done", number, 1) }
end

if $PROGRAM_NAME == __FILE__
  require_relative "group"

  programs = Programs.new
  group = Group.new(programs, ARGV.fetch(0))
  ENV.update("REDIS_URL" => group.url((group.members - [group.leader]).first.port), "REDIS_CA_FILE" => group.ca_file)
  options = { ssl_params: { ca_file: group.ca_file }, timeout: 30 }
  Sidekiq.redis = { namespace: "shop", **options }
  store = Redis.new(options)

  JOBS.times { |number| Order.perform_async(number) }
  abort "the jobs do not wait in the namespace" unless store.llen("shop:queue:default") == JOBS
  before = group.metric("kvs_queue_protected_pops_total")
  programs.start("worker", "sidekiq", "--require", File.expand_path(__FILE__), "--concurrency", "4")
  eventually("all jobs run") { store.hlen("shop:done") == JOBS }

  held = group.metric("kvs_queue_protected_pops_total") - before
  abort "#{held} of #{JOBS} jobs were held" unless held == JOBS
  puts "Sidekiq #{Sidekiq::VERSION} with redis-namespace #{Redis::Namespace::VERSION}: #{held} of #{JOBS} jobs were held"
end

# frozen_string_literal: true

# The application of rails.rb, which adds the code of docs/rails.md to it. Jobs report through files in the
# application's directory, because the store is down when it matters.
require "logger"
require "rails"
require "action_controller/railtie"
require "active_job/railtie"
require "rack/attack"
require "rack/attack/version"
require "sidekiq"

class Shop < Rails::Application
  config.root = ENV.fetch("SHOP_ROOT")
  config.eager_load = false
  config.secret_key_base = "test"
  config.logger = Logger.new(File.join(config.root, "rails.log"), level: :warn)
  config.log_level = :warn
  config.exceptions_app = ->(env) { [500, {}, [env.fetch("action_dispatch.exception").inspect]] }

  routes.append do
    post "/login", to: ->(env) { Pages.login(ActionDispatch::Request.new(env)) }
    get "/visit", to: ->(env) { Pages.visit(ActionDispatch::Request.new(env)) }
  end
end

module Pages
  def self.login(request)
    request.session.update("name" => request.ip, "visits" => 0)
    [200, {}, [request.get_header("rack.attack.throttle_data").fetch("logins").to_json]]
  end

  def self.visit(request)
    request.session["visits"] = request.session["visits"].to_i + 1
    [200, {}, [Rails.cache.fetch("greeting", expires_in: 60) { "Hello" }, " #{request.session['name']} #{request.session['visits']}"]]
  end
end

# Events that the test and its workers share.
module Events
  def self.record(name) = FileUtils.touch(Shop.root.join("events", name))
  def self.happened?(name) = Shop.root.join("events", name).exist?
  def self.await(name) = (sleep 0.1 until happened?(name))
end

class PlainJob < ActiveJob::Base
  def perform(name) = Events.record("done #{name}")
end

# Its first attempt fails during the outage.
class FailingJob
  include Sidekiq::Job
  sidekiq_retry_in { 1 }

  def perform(name)
    return Events.record("done #{name}") if Events.happened?("began #{name}")

    Events.record("began #{name}")
    Events.await("outage")
    raise "the first attempt fails"
  end
end

# Moves the scheduler's start into the outage. Sidekiq 7 and 8 then clean up without a `rescue`.
module StartInOutage
  def initial_wait
    Events.record("scheduler #{ENV.fetch('WORKER')}")
    Events.await("outage")
    super
  end
end

Sidekiq.configure_server do |config|
  require "sidekiq/scheduled"
  Sidekiq::Scheduled::Poller.prepend(StartInOutage)
  (Sidekiq::VERSION.to_i >= 7 ? config : config.options)[:poll_interval_average] = 1
end

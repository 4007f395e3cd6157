# frozen_string_literal: true

# Runs the code of docs/rails.md in a Rails application on three members: rails.rb KVS_SERVER [PAGE]. This process is
# the web server, and its threads are the users. It kills three leaders, and then keeps the majority down.
#
# Invariant: a failed check does not end the test, so one run reports every line of the page that is wrong.
require "yaml"
require_relative "group"

SERVER = ARGV.fetch(0)
PAGE = File.read(ARGV.fetch(1, "#{__dir__}/../../../docs/rails.md"), encoding: "UTF-8")
OUTAGE_S = 90
USERS = 100
# Fewer than the five connections in the pool of a cache store.
USER_THREADS = 3
JOBS = 5

def block(heading, language, index = 0)
  PAGE[/^## #{heading}$.*?(?=^## |\z)/m].scan(/^```#{language}\n(.*?)^```$/m).fetch(index).first
end

# The page warns that redis-rb 4 does not reconnect after this error.
def broken_handshake?(error) = Redis::VERSION.to_i < 5 && error.include?("SSL_connect")

$failures = []

def check(holds, finding)
  puts "#{holds ? 'ok' : 'FAILED'}: #{finding}"
  $failures << finding unless holds
end

# Puts each block into the file that the page names.
def boot_application(programs, environment)
  FileUtils.mkdir(programs.path("events"))
  programs.write("config/application.rb", "require #{"#{__dir__}/rails_application".inspect}")
  programs.write("config/environments/production.rb", "Rails.application.configure do\n#{block('Sidekiq', 'ruby', 1)}#{block('Cache', 'ruby')}end")
  programs.write("config/initializers/sidekiq.rb", block("Sidekiq", "ruby"))
  programs.write("config/initializers/store.rb", block("Sessions", "ruby") + block("Rack::Attack", "ruby"))
  ENV.update(environment.merge("RAILS_ENV" => "production", "SHOP_ROOT" => programs.directory))
  require programs.write("config/environment.rb", "require_relative 'application'\nRails.application.initialize!")
  require "rack/mock"
  Redis.silence_deprecations = true
end

# A browser with an IP address of its own.
class User
  attr_reader :errors

  def initialize(number)
    @ip = "192.0.2.#{number}"
    @visits = @errors = 0
  end

  def log_in = request("POST", "/login")
  def logged_out? = @logged_out

  # Changes the session, and checks that it has the last acknowledged change.
  def visit
    response = request("GET", "/visit")
    return @errors += 1 unless response.ok?

    name, visits = response.body.match(/\AHello (\S*) (\d+)\z/).captures
    @logged_out ||= name != @ip || visits.to_i <= @visits
    @visits = visits.to_i
  end

  private

  def request(method, path)
    response = Rack::MockRequest.new(Rails.application).request(method, path, "REMOTE_ADDR" => @ip, "HTTP_COOKIE" => @cookie.to_s)
    @cookie = Array(response["set-cookie"]).first&.slice(/[^;]*/) || @cookie
    puts "#{method} #{path}: #{response.body[0, 200]}" if response.server_error?
    broken_handshake?(response.body) ? request(method, path) : response
  end
end

# Repeats each step in its own thread.
class Load
  def initialize(steps)
    @counts = steps.map { 0 }
    @threads = steps.each_with_index.map { |step, index| Thread.new { repeat(step, index) } }
  end

  # Waits until each thread has begun and finished further steps.
  def await_progress
    before = @counts.dup
    eventually("the load goes on") { @counts.zip(before).all? { |count, old| count > old + 5 } }
  end

  def finish
    @is_over = true
    @threads.each(&:join)
  end

  private

  def repeat(step, index)
    until @is_over
      step.call(@counts[index])
      @counts[index] += 1
      sleep 0.05
    end
  end
end

# Tries to log in again and again.
class Guesser
  def initialize
    @user = User.new(USERS + 1)
    @responses = []
  end

  def guess = @responses << @user.log_in

  def check_limit
    counts = @responses.select(&:ok?).map { |response| JSON.parse(response.body) }
    admitted = counts.map { |count| count["epoch_time"] / count["period"] }.tally.values.max
    statuses = @responses.map(&:status).tally
    check(admitted == counts.first["limit"] && statuses.keys.sort == [200, 429], "Rack::Attack's statuses are #{statuses}")
  end
end

# Enqueues jobs, and keeps the names of the acknowledged ones.
class Producer
  def initialize
    @names = []
    @errors = 0
  end

  def add(number)
    PlainJob.perform_later("plain-#{number}")
    @names << "plain-#{number}"
  rescue => error
    # redis-rb 4 does not resend a pipeline after its first reply.
    is_documented = broken_handshake?(error.message) || (Sidekiq::VERSION.to_i < 7 && error.is_a?(Redis::ConnectionError))
    check(false, "perform_later raises #{error.inspect}") unless is_documented
    @errors += 1
  end

  def check_jobs
    done = await_jobs(@names)
    check(done == @names.size, "#{done} of #{@names.size} acknowledged jobs ran through killed leaders; #{@errors} pushes failed")
  end
end

# Returns how many of these jobs have run, when all have, or after a minute.
def await_jobs(names)
  within(60) { names.all? { |name| Events.happened?("done #{name}") } }
  names.count { |name| Events.happened?("done #{name}") }
end

def start_worker(programs, name, url)
  environment = { "WORKER" => name, "REDIS_URL" => url }
  programs.start("worker-#{name}", "sidekiq", "--require", programs.directory, "--concurrency", JOBS.to_s, environment:)
end

def connect(url) = Redis.new(url:, ssl_params: { ca_file: ENV.fetch("REDIS_CA_FILE") }, timeout: 30)

# A leader that is silent before it dies stands for a lost node: its clients wait instead of getting an error.
def kill_leaders(group, load)
  [0, 3, 0].each do |silence_s|
    load.await_progress
    leader = group.leader
    Process.kill("STOP", leader.pid)
    sleep silence_s
    group.kill(leader)
    load.await_progress
    group.start_missing_members
  end
  load.finish
end

def check_failovers(group, users)
  guesser = Guesser.new
  producer = Producer.new
  visits = users.each_slice(USERS.fdiv(USER_THREADS).ceil).map { |some| ->(number) { some[number % some.size].visit } }
  kill_leaders(group, Load.new([*visits, ->(_) { guesser.guess }, producer.method(:add)]))

  users.each(&:visit)
  logouts = users.count(&:logged_out?)
  errors = users.sum(&:errors)
  check(logouts.zero? && errors.zero?, "3 killed leaders logged out #{logouts} of #{USERS} users, and failed #{errors} page views")
  guesser.check_limit
  producer.check_jobs
end

def check_cache
  store = connect(ENV.fetch("REDIS_URL"))
  prefixes = YAML.safe_load(block("The store", "yaml")).dig("cache", "prefixes")
  Rails.cache.write("page", "text")
  evictable = store.keys.select { |key| key.start_with?(*prefixes) }
  Rails.cache.clear
  kept = store.keys
  sessions, counts = [/_session_id/, /rack::attack/].map { |pattern| (kept - evictable).grep(pattern).size }
  is_apart = evictable.include?("cache:page") && (kept & evictable).empty? && sessions >= USERS && counts.positive?
  check(is_apart, "#{sessions} sessions and #{counts} counts are outside the cache, and outlast Rails.cache.clear")
end

# Gives a worker a running job for each thread, and a scheduled job. Returns the names of these jobs.
def prepare_jobs(worker, url)
  client = connect(url)
  push = lambda do |name|
    { class: "FailingJob", args: [name], queue: "default", retry: true, jid: SecureRandom.hex(12) }.to_json
  end
  names = Array.new(JOBS) { |number| "#{worker}-#{number}" }
  names.each { |name| client.lpush("queue:default", push.call(name)) }
  eventually("the jobs of #{worker} begin") { names.all? { |name| Events.happened?("began #{name}") } }
  eventually("the scheduler of #{worker} waits") { Events.happened?("scheduler #{worker}") }

  # This job succeeds at its first attempt.
  Events.record("began #{worker}-scheduled")
  client.zadd("schedule", Time.now.to_f, push.call("#{worker}-scheduled"))
  # Wait until the store has confirmed the running jobs. Otherwise, it would return the ones that Sidekiq drops.
  eventually("no job of #{worker} is held") { !client.exists?("{queue:default}:held") }
  [*names, "#{worker}-scheduled"]
end

def during_outage(group, survivor, addresses)
  (group.members - [survivor]).each { |member| group.kill(member) }
  eventually("no member is ready") { addresses.all?(&:down?) }
  ends = now + OUTAGE_S
  Events.record("outage")
  yield
  sleep [ends - now, 0].max
  group.start_missing_members
  eventually("the addresses work again") { addresses.none?(&:down?) }
end

def check_outage(group, addresses, urls, user)
  jobs = urls.to_h { |worker, url| [worker, prepare_jobs(worker, url)] }
  # Rails 6.1 ignores the error that the page's `error_handler` raises.
  reports_errors = Rails::VERSION::MAJOR >= 7
  guess = nil
  during_outage(group, group.members.first, addresses) do
    user.visit if reports_errors
    guess = User.new(USERS + 2).log_in if reports_errors
  end

  await_jobs(jobs.values.flatten)
  jobs.each do |worker, names|
    done = names.count { |name| Events.happened?("done #{name}") }
    check(done == names.size, "#{done} of #{names.size} failed or scheduled jobs ran after #{OUTAGE_S} s without a majority, #{worker} address")
  end
  return unless reports_errors

  user.visit
  check(user.errors == 1 && !user.logged_out?, "a page view in the outage fails, and its user stays logged in")
  check(guess.status == 500, "a login in the outage has status #{guess.status}")
end

programs = Programs.new
group = Group.new(programs, SERVER, settings: block("The store", "yaml"))
closing, refusing = [false, true].map { |refuses| Address.new(group, refuses:) }
boot_application(programs, "REDIS_URL" => group.url(closing.port), "REDIS_CA_FILE" => group.ca_file)

# Each worker has its own database, so that no other scheduler moves its jobs.
ports = { "closing" => closing.port, "refusing" => refusing.port, "direct" => group.members.first.port }
urls = ports.each_with_index.to_h { |(worker, port), database| [worker, group.url(port, database)] }
urls.each { |worker, url| start_worker(programs, worker, url) }
urls.each_key { |worker| eventually("the worker #{worker} starts") { Events.happened?("scheduler #{worker}") } }

users = (1..USERS).map { |number| User.new(number) }
users.each { |user| abort "a login fails" unless user.log_in.ok? }
check_failovers(group, users)
check_cache
check_outage(group, [closing, refusing], urls, users.find { |user| !user.logged_out? && user.errors.zero? })

puts "Sidekiq #{Sidekiq::VERSION}, Rails #{Rails.version}, Rack::Attack #{Rack::Attack::VERSION}, redis-rb #{Redis::VERSION}, Ruby #{RUBY_VERSION}"
abort "#{$failures.size} checks failed:\n#{$failures.join("\n")}" unless $failures.empty?

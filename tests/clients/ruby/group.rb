# frozen_string_literal: true

# Three members, the addresses in front of them, and helpers, for the Ruby tests that start their own store.
require "fileutils"
require "json"
require "net/http"
require "openssl"
require "securerandom"
require "socket"
require "tmpdir"

HOST = "127.0.0.1"
$stdout.sync = true
Thread.abort_on_exception = true

def now = Process.clock_gettime(Process::CLOCK_MONOTONIC)

# Returns the first true result of the block, or nil after this time.
def within(seconds)
  deadline = now + seconds
  sleep 0.1 until (result = yield) || now > deadline
  result
end

def eventually(what, &) = within(120, &) || abort("not within two minutes: #{what}")

def free_ports(count)
  Array.new(count) { TCPServer.new(HOST, 0) }.map { |listener| listener.addr[1].tap { listener.close } }
end

# Programs that run in a temporary directory until the test exits. Their logs are printed after a failure.
class Programs
  attr_reader :directory

  def initialize
    @directory = Dir.mktmpdir
    @pids = []
    at_exit do
      print_logs if $!
      @pids.dup.each { |pid| kill(pid) }
      FileUtils.rm_rf(directory)
    end
  end

  def path(name) = File.join(directory, name)

  def write(name, text)
    FileUtils.mkdir_p(File.dirname(path(name)))
    File.write(path(name), text)
    path(name)
  end

  def start(name, *command, environment: {})
    spawn(environment, *command, chdir: directory, %i[out err] => [path("#{name}.log"), "a"]).tap { |pid| @pids << pid }
  end

  def kill(pid)
    Process.kill("KILL", @pids.delete(pid))
    Process.wait(pid)
  end

  private

  def print_logs
    Dir[path("*.log")].each { |log| puts File.basename(log), File.readlines(log).last(3).map { |line| line[0, 300] } }
  end
end

# Three members that require a token and TLS.
class Group
  Member = Struct.new(:port, :admin_port, :peer, :pid)

  attr_reader :members, :ca_file

  def initialize(programs, server, settings: "{}")
    @programs = programs
    @token = SecureRandom.hex(24)
    @members = free_ports(9).each_slice(3).map { |port, admin_port, peer| Member.new(port, admin_port, "#{HOST}:#{peer}") }
    @ca_file = create_certificate
    @command = [
      server, "--config", programs.write("kvs.yaml", settings), "--auth-tokens", programs.write("token", @token),
      "--tls-cert", ca_file, "--tls-key", programs.path("tls.key"),
      "--replication-members", members.map(&:peer).join(","),
      "--replication-secret-file", programs.write("secret", SecureRandom.hex(32))
    ]
    start_missing_members
  end

  def url(port, database = 0) = "rediss://default:#{@token}@localhost:#{port}/#{database}"

  # Returns when all members are ready, and the group can lose any one of them.
  def start_missing_members
    members.reject(&:pid).each do |member|
      member.pid = @programs.start(
        "member-#{member.port}", *@command, "--data-dir", "data-#{member.port}", "--replication-self", member.peer,
        "--addr", "#{HOST}:#{member.port}", "--admin-addr", "#{HOST}:#{member.admin_port}"
      )
    end
    eventually("all members are ready") { members.all? { |member| ready?(member) } }
    leader
  end

  def leader
    eventually("a leader has two voters") { members.find { |member| safe_leader?(member) } }
  end

  def kill(member)
    @programs.kill(member.pid)
    member.pid = nil
  end

  def ready?(member) = !get(member, "/readyz").nil?

  # The sum of a metric over all members and labels.
  def metric(name)
    members.sum { |member| eventually("metrics") { get(member, "/metrics") }.scan(/^#{name}\b.* (\S+)$/).flatten.sum(&:to_i) }
  end

  private

  def safe_leader?(member)
    OpenSSL::SSL::SSLSocket.open(HOST, member.port).then do |connection|
      connection.sync_close = true
      connection.connect
      connection.puts({ auth: { token: @token } }.to_json, { info: { section: "replication" } }.to_json)
      Array.new(2) { connection.gets }.join.include?('"members":3,"role":"leader"')
    ensure
      connection.close
    end
  rescue SystemCallError, OpenSSL::SSL::SSLError
    false
  end

  # The body of a successful response of the admin port, or nil.
  def get(member, path)
    response = Net::HTTP.start(HOST, member.admin_port, nil, read_timeout: 2, max_retries: 0) { |http| http.get(path) }
    response.body if response.is_a?(Net::HTTPOK)
  rescue SystemCallError, IOError, Timeout::Error
    nil
  end

  def create_certificate
    system(
      *%w[openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=localhost],
      *%w[-addext subjectAltName=DNS:localhost -keyout tls.key -out tls.crt],
      chdir: @programs.directory, err: File::NULL, exception: true
    )
    @programs.path("tls.crt")
  end
end

# One address for a group, which gives each connection to the next ready member. Without a ready member, it closes new
# connections as HAProxy does, or refuses them as a Service does.
class Address
  CHECK_INTERVAL_S = 1

  attr_reader :port

  def initialize(group, refuses:)
    @group = group
    @refuses = refuses
    @ready = group.members
    @port, = free_ports(1)
    @listener = TCPServer.new(HOST, port)
    Thread.new { loop { check_members } }
    Thread.new { (0..).each { |number| accept(number) } }
  end

  def down? = @ready.empty?

  private

  def check_members
    was_down = down?
    @ready = @group.members.select { |member| @group.ready?(member) }
    # After `shutdown`, the socket refuses connections, but keeps its port.
    (down? ? @listener.shutdown(:RD) : @listener.listen(128)) if @refuses && down? != was_down
    sleep CHECK_INTERVAL_S
  end

  def accept(number)
    client = @listener.accept
    member = @ready.rotate(number).first
    member ? Thread.new { forward(client, member) } : client.close
  rescue Errno::EINVAL
    sleep 0.1
  end

  def forward(client, member)
    TCPSocket.open(HOST, member.port) do |server|
      requests = Thread.new { copy(client, server) }
      copy(server, client)
      requests.join
    end
  rescue SystemCallError
    # The member has died since its last check.
  ensure
    client.close
  end

  def copy(from, to)
    to.setsockopt(:TCP, :NODELAY, true)
    loop { to.write(from.readpartial(65_536)) }
  rescue SystemCallError, IOError
    begin
      to.shutdown
    rescue Errno::ENOTCONN
      # The other direction has ended first.
    end
  end
end

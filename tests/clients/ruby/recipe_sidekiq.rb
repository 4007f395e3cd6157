# frozen_string_literal: true

# Clears a queue of 10,000 jobs while a producer runs, and follows the recipe of docs/backup.md. tests/bin/recipes runs it.
require_relative "queue_sidekiq"

JOBS = 10_000

# The line of the queue's history before its removal.
def last_good_line
  lines = `kvs-client history --from "$KVS_RESTORE_FROM" queue:mail`.lines
  lines.each_cons(2).find { |_, line| line.include?("removed") }&.first
end

recipe = File.read("docs/backup.md")[/^### A Sidekiq queue$.*?^###/m]
(1..JOBS).each_slice(1000) { |numbers| Sidekiq::Client.push_bulk("class" => Order, "queue" => "mail", "args" => numbers.zip) }
pushed = 0
is_over = false
turn = Mutex.new
producer = Thread.new do
  until is_over
    abort "the counter went back" unless Sidekiq.redis { |redis| redis.incr("queue:mail:count") } == (pushed += 1)
    turn.synchronize { Order.set(queue: "mail").perform_async(JOBS + pushed) }
    sleep 0.01
  end
end
eventually("the producer runs") { pushed > 20 }
turn.synchronize do
  # No time lies between two writes of the same millisecond.
  sleep 0.002
  Sidekiq::Queue.new("mail").clear
end

eventually("the history has the removal") { last_good_line }
command = recipe[/^kubectl .*/].sub("kubectl kvs restore orders", "kvs-client restore")
system(command.sub(/14:\S+/, last_good_line.split.first), exception: true)
eval(recipe[/```ruby\n(.*?)```/m, 1])
is_over = true
producer.join

expected = (1..JOBS + pushed).to_a
waiting = Sidekiq.redis { |redis| redis.lrange("queue:mail", 0, -1) }.map { |job| JSON.parse(job)["args"].first }
abort "the queue lacks jobs, or has another order" unless waiting.reverse == expected
with_worker("--queue", "mail", "--concurrency", "20") do
  [*(1000..JOBS).step(1000), expected.size].each do |count|
    eventually("#{count} jobs run") { Sidekiq.redis { |redis| redis.llen("done") } >= count }
  end
end
abort "a job did not run once" unless done == expected
puts "Sidekiq #{Sidekiq::VERSION}: each of #{expected.size} jobs ran once"

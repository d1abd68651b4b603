# Sidekiq: jobs in two queues, a scheduled job, a retry, a dead job and the statistics, with two workers.
# The workers load this file too, for its job classes.

require "sidekiq"
require "sidekiq/api"

URL = "redis://127.0.0.1:#{ENV.fetch('PORTS').split(',')[ENV.fetch('STORE', '0').to_i]}/0"
Sidekiq.configure_client { |config| config.redis = { url: URL } }
Sidekiq.configure_server do |config|
  config.redis = { url: URL }
  (config.respond_to?(:options) ? config.options : config)[:poll_interval_average] = 0.5
end

class Record
  include Sidekiq::Worker

  def perform(name)
    File.write("completed", "#{name}\n", mode: "a")
  end
end

class Flaky
  include Sidekiq::Worker
  sidekiq_retry_in { 1 }

  def perform
    return Record.new.perform("retried") if File.exist?("tried")

    File.write("tried", "")
    raise "the first attempt fails on purpose"
  end
end

class Broken
  include Sidekiq::Worker
  sidekiq_options retry: 0

  def perform
    raise "broken on purpose"
  end
end

def expect(what, actual, expected)
  raise "#{what}: expected #{expected.inspect}, got #{actual.inspect}" unless actual == expected
end

def wait_until(what)
  deadline = Time.now + 90
  until yield
    raise "waited in vain until #{what}" if Time.now > deadline

    sleep 0.1
  end
end

def completed
  File.exist?("completed") ? File.readlines("completed", chomp: true).sort : []
end

if $PROGRAM_NAME == __FILE__
  names = (1..50).map { |number| "job#{number}" }
  names.each { |name| Record.perform_async(name) }
  Record.set(queue: "urgent").perform_async("urgent")
  Record.perform_in(2, "scheduled")
  Flaky.perform_async
  Broken.perform_async
  expect("the queues", Sidekiq::Stats.new.queues, { "default" => 52, "urgent" => 1 })
  command = [ENV.fetch("SIDEKIQ"), "-r", File.expand_path(__FILE__), "-c", "3", "-q", "urgent", "-q", "default"]
  workers = %w[1 2].map { |store| spawn({ "STORE" => store }, *command) }
  begin
    wait_until("the jobs are completed") { completed.size >= 53 }
    wait_until("a job is dead") { Sidekiq::DeadSet.new.map(&:klass) == ["Broken"] }
    wait_until("both workers are registered") { Sidekiq::ProcessSet.new.size == 2 }
    wait_until("the statistics count all attempts") { Sidekiq::Stats.new.processed == 55 }
  ensure
    workers.each { |pid| Process.kill("TERM", pid) }
    Process.waitall
  end
  expect("the completed jobs", completed, (names + %w[urgent scheduled retried]).sort)
  stats = Sidekiq::Stats.new
  expect("failed, enqueued, scheduled, to retry", [stats.failed, stats.enqueued, stats.scheduled_size, stats.retry_size], [2, 0, 0, 0])
  puts "ok: 53 jobs completed once each, with a schedule and a retry; 1 dead as it should be"
end

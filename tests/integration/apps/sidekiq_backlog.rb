# A backlog of Sidekiq jobs. Usage: sidekiq_backlog.rb PORT add|work JOBS BYTES. "add" enqueues the
# jobs, and "work" runs a worker until each has run once. Fails by raising.
ENV["HOLDFAST_URL"] = "redis://127.0.0.1:#{ARGV[0]}"
require "sidekiq/api"
require_relative "sidekiq_jobs"

jobs, bytes = ARGV[2].to_i, ARGV[3].to_i
if ARGV[1] == "add"
  (0...jobs).each_slice(50) do |numbers|
    args = numbers.map do |number|
      text = Random.bytes(bytes / 2).unpack1("H*")
      [number, text, Zlib.crc32(text)]
    end
    Sidekiq::Client.push_bulk("class" => Check, "args" => args)
  rescue StandardError => e
    abort "job #{numbers.first} was refused: #{e.message}"
  end
  raise "jobs are missing from the queue" unless Sidekiq::Queue.new.size == jobs
else
  worker = spawn("sidekiq", "-r", "./sidekiq_jobs.rb", "-c", "20", chdir: __dir__, out: File::NULL)
  begin
    stop = Process.clock_gettime(Process::CLOCK_MONOTONIC) + 100
    until (count = Sidekiq.redis { |redis| redis.llen("checked") }) >= jobs
      raise "only #{count} jobs ran" if Process.clock_gettime(Process::CLOCK_MONOTONIC) > stop
      sleep 0.05
    end
    checked = Sidekiq.redis { |redis| redis.lrange("checked", 0, -1) }
    raise "not each job ran once" unless checked.sort == (0...jobs).map { |n| "#{n} true" }.sort
    raise "jobs are left in the queue" unless Sidekiq::Queue.new.size.zero?
  ensure
    Process.kill("KILL", worker)
  end
end
puts "sidekiq_backlog.rb: ok"

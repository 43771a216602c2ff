# Jobs for Sidekiq's workers (see sidekiq_app.rb and sidekiq_backlog.rb), on the server at HOLDFAST_URL.
require "sidekiq"
require "zlib"

Sidekiq.configure_server do |config|
  config.redis = { url: ENV["HOLDFAST_URL"] }
  options = Sidekiq::VERSION.to_i >= 7 ? config : config.options
  options[:poll_interval_average] = 0.2
end
Sidekiq.configure_client { |config| config.redis = { url: ENV["HOLDFAST_URL"] } }

# Does what job_log.py does for Python's jobs.
def note_run(id)
  log = ENV["HOLDFAST_JOB_LOG"] or return
  File.write(log, "#{id}\n", mode: "a")
  sleep 0.01 while File.exist?("#{log}.hold") && File.foreach(log).count > 80
end

class Add
  include Sidekiq::Worker

  def perform(a, b)
    note_run(jid)
    Sidekiq.redis { |redis| redis.hincrby("sums", a.to_s, a + b) }
  end
end

class Check
  include Sidekiq::Worker

  def perform(number, text, crc)
    Sidekiq.redis { |redis| redis.rpush("checked", "#{number} #{Zlib.crc32(text) == crc}") }
  end
end

class SecondTime
  include Sidekiq::Worker
  sidekiq_options retry: 3
  sidekiq_retry_in { 1 }

  def perform
    runs = Sidekiq.redis { |redis| redis.incr("runs") }
    raise "on purpose" if runs < 2
  end
end

class Fail
  include Sidekiq::Worker
  sidekiq_options retry: 0

  def perform
    raise "on purpose"
  end
end

# Adds jobs for `sidekiq -r ./with_sidekiq.rb`, in the way that ../driver.py expects.
require "sidekiq"

sentinels = ENV["HOLDFAST_SENTINELS"].split.map { |port| { host: "127.0.0.1", port: port.to_i } }
unless sentinels.empty?
  Sidekiq.redis = { url: "redis://mymaster/#{ENV["REDIS_URL"].split("/").last}", sentinels: sentinels }
end

def note(*words)
  File.write(ENV["HOLDFAST_EVENTS"], "#{words.join(" ")}\n", mode: "a")
end

class Work
  include Sidekiq::Worker

  def perform(job)
    sleep ENV["HOLDFAST_JOB_SECONDS"].to_f
    note("ran", job)
  end
end

unless Sidekiq.server?
  $stdin.each_line do |line|
    Work.perform_async(line.to_i)
    note("added", line.to_i)
  rescue StandardError => e
    note("refused", line.to_i, e.inspect)
  end
end

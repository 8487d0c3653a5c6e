# Submits jobs with Sidekiq's client, and lists their effects.
require "json"
require_relative "billing"

Sidekiq.configure_client do |config|
  config.redis = {url: "redis://#{ARGV[0]}", network_timeout: 2, reconnect_attempts: 0}
end

def submit(job)
  Bill.perform_async(job)
  nil
end

def effects
  Sidekiq.redis { |redis| redis.smembers("invoices") }.map { |job| Integer(job) }
end

$stdout.sync = true
puts JSON.generate(methods: %w[submit effects])
$stdin.each_line do |line|
  request = JSON.parse(line)
  puts JSON.generate(ok: send(request["method"], *request["arguments"]))
rescue Redis::BaseError => error
  puts JSON.generate(unknown: error.message)
end

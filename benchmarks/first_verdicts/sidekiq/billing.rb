# An idempotent job of Sidekiq, which bills an order.
require "sidekiq"

Redis.silence_deprecations = true # redis-rb 4.8 warns at each job of Sidekiq 6.4

Sidekiq.configure_server do |config|
  config.options[:poll_interval_average] = 1
end

class Bill
  include Sidekiq::Job
  sidekiq_retry_in { 1 }

  def perform(order)
    Sidekiq.redis { |redis| redis.sadd("invoices", [order]) }
  end
end

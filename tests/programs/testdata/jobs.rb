# Sidekiq's jobs for the test: each writes its number into a list. Sidekiq looks for due jobs each
# second here, and not every few.
require "sidekiq"
require "sidekiq/job_retry"

Sidekiq::JobRetry.define_method(:rand) { |*| 0 } # or a retry waits for up to ten more seconds

address = { url: ENV.fetch("REDIS_URL") }
Sidekiq.configure_server do |config|
  config.redis = address
  config.options[:poll_interval_average] = 1
end
Sidekiq.configure_client { |config| config.redis = address }

class Note
  include Sidekiq::Worker

  def perform(number)
    Sidekiq.redis { |redis| redis.rpush("done", number) }
  end
end

# Fails at first, and is tried again.
class Shaky
  include Sidekiq::Worker
  sidekiq_options retry: 5
  sidekiq_retry_in { 1 }

  def perform(number)
    raise "not yet" if Sidekiq.redis { |redis| redis.incr("tries:#{number}") } < 2

    Note.new.perform(number)
  end
end

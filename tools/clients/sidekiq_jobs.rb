# A Sidekiq worker and its producer. See run.py.
require_relative "ruby_clients"

Redis.silence_deprecations = true

class Work
  include Sidekiq::Worker
  sidekiq_options queue: "sidekiq"

  def perform = $stdout.write("ok\n")
end

Sidekiq.configure_server do |config|
  config.redis = SENTINEL.dup
  config.logger.level = Logger::WARN
  config.on(:startup) { Thread.new { repeat { Work.perform_async } } }
end

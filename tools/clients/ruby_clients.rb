# redis-rb, with the settings of docs/clients.md. See run.py.
require "redis"

def nodes(protocol) = ENV.fetch("#{protocol}_PORTS").split(",").map { { host: "127.0.0.1", port: _1.to_i } }

COMMON = { password: ENV.fetch("PASSWORD"), timeout: 2 }.freeze
SENTINEL = { url: "redis://mymaster", sentinels: nodes("SENTINEL"), role: :master, **COMMON }.freeze
$stdout.sync = true

def repeat
  loop do
    sleep 0.1
    yield
  rescue Redis::BaseError => e
    puts "error #{e.inspect}"
  end
end

if $PROGRAM_NAME == __FILE__
  name = ARGV.first
  is_cluster = name.end_with?("cluster")
  redis = nil
  repeat do
    redis ||= Redis.new(is_cluster ? { cluster: nodes("CLUSTER").shuffle, **COMMON } : SENTINEL)
    redis.incr(name)
    puts "ok"
  rescue Redis::TimeoutError, Redis::CommandError
    # Version 4 reloads its slots only if a node refuses connections, which a silent or cut-off one does not.
    redis = nil if is_cluster
    raise
  end
end

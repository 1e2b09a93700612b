<?php
// phpredis, with the settings of docs/clients.md. It connects again after an error, as the next PHP request would.

function sentinel(): Redis
{
    foreach (explode(",", getenv("SENTINEL_PORTS")) as $port) {
        try {
            $sentinel = version_compare(phpversion("redis"), "6", "<")
                ? new RedisSentinel("127.0.0.1", (int) $port, 1, null, 0, 1)
                : new RedisSentinel(["host" => "127.0.0.1", "port" => (int) $port, "connectTimeout" => 1, "readTimeout" => 1]);
            $master = $sentinel->getMasterAddrByName("mymaster");
        } catch (RedisException) {
            continue;
        }
        if ($master) {
            $redis = new Redis();
            $redis->connect($master[0], (int) $master[1], 1, null, 0, 2);
            $redis->auth(getenv("PASSWORD"));
            return $redis;
        }
    }
    throw new RedisException("no sentinel names a master");
}

function cluster(): RedisCluster
{
    $seeds = array_map(fn ($port) => "127.0.0.1:$port", explode(",", getenv("CLUSTER_PORTS")));
    return new RedisCluster(null, $seeds, 1, 2, false, getenv("PASSWORD"));
}

$name = $argv[1];
while (true) {
    try {
        $redis ??= str_ends_with($name, "cluster") ? cluster() : sentinel();
        $redis->incr($name) or throw new RedisException((string) $redis->getLastError());
        echo "ok\n";
    } catch (RedisException | RedisClusterException $error) {
        echo "error {$error->getMessage()}\n";
        $redis = null;
    }
    usleep(100_000);
}

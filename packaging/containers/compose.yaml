# Three nodes on one machine. docs/operating/containers.md says how to make the image and the secrets.
name: kintsugi

x-node: &node
  image: kintsugi:0.10.0
  command:
    - serve
    - --dir=/var/lib/kintsugi/node
    - --seed=/run/secrets/cluster.seed
    - --password-file=/run/secrets/password
    - --redis-listen=0.0.0.0:7001
    - --peer-listen=0.0.0.0:7101
    - --max-memory=640mb
    # For Redis clients that write only to a master, such as valkey-glide and StackExchange.Redis:
    # - --redis-role=master
  # Between the nodes: replication, heartbeats, file contents and stock PostgreSQL.
  expose: ["7101", "7101/udp", "7501", "7801"]
  # For PostgreSQL's parallel queries.
  shm_size: 256m
  secrets: [cluster.seed, password]
  healthcheck:
    # Waits until the node's replicas count again. The second form is for a node with TLS.
    test: [CMD, sh, -c, "curl -fs http://127.0.0.1:7401/syncedz || curl -fsk https://127.0.0.1:7401/syncedz"]
    interval: 10s
    start_period: 1m
  mem_limit: 2g
  restart: unless-stopped
  stop_grace_period: 30s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

# The archive is replayed in /var/tmp, to verify or restore it.
services:
  kintsugi-1:
    <<: *node
    environment: {KINTSUGI_NODE: "1"}
    volumes: ["data-1:/var/lib/kintsugi", /var/tmp]
    ports: ["127.0.0.1:7001:7001", "127.0.0.1:7201:7201", "127.0.0.1:7301:7301", "127.0.0.1:7401:7401"]
  kintsugi-2:
    <<: *node
    environment: {KINTSUGI_NODE: "2"}
    volumes: ["data-2:/var/lib/kintsugi", /var/tmp]
    ports: ["127.0.0.1:7002:7001", "127.0.0.1:7202:7201", "127.0.0.1:7302:7301", "127.0.0.1:7402:7401"]
  kintsugi-3:
    <<: *node
    environment: {KINTSUGI_NODE: "3"}
    volumes: ["data-3:/var/lib/kintsugi", /var/tmp]
    ports: ["127.0.0.1:7003:7001", "127.0.0.1:7203:7201", "127.0.0.1:7303:7301", "127.0.0.1:7403:7401"]

volumes: {data-1: {}, data-2: {}, data-3: {}}

secrets:
  cluster.seed: {file: secrets/cluster.seed}
  password: {file: secrets/password}

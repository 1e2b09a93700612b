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

  # An application with the proxy as its sidecar: `docker compose --profile shop up`. The two share the loopback of a third
  # container, so that either can restart alone.
  shop-network:
    profiles: [shop]
    image: kintsugi:0.10.0
    entrypoint: [sleep, infinity]
    init: true
    restart: unless-stopped
  shop-proxy:
    profiles: [shop]
    image: kintsugi:0.10.0
    network_mode: service:shop-network
    # The proxy refuses a file that others can read, so it gets a copy of the secret.
    entrypoint:
      - sh
      - -ec
      - |
        install -m 600 /run/secrets/shop.conf /var/lib/kintsugi/shop.conf
        exec kintsugi proxy /var/lib/kintsugi/shop.conf --http-listen=127.0.0.1:7400
    command: []
    secrets: [shop.conf]
    volumes: ["shop-proxy:/var/lib/kintsugi"]
    healthcheck:
      test: [CMD, curl, -fs, "http://127.0.0.1:7400/readyz"]
      interval: 10s
    restart: unless-stopped
    stop_grace_period: 30s
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
  shop:
    profiles: [shop]
    # Put your application here.
    image: registry.example.com/shop
    network_mode: service:shop-network
    depends_on:
      shop-proxy: {condition: service_healthy}
    environment: {REDIS_URL: "redis://:${SHOP_PASSWORD:-}@localhost:6379"}

volumes: {data-1: {}, data-2: {}, data-3: {}, shop-proxy: {}}

secrets:
  cluster.seed: {file: secrets/cluster.seed}
  password: {file: secrets/password}
  shop.conf: {file: secrets/shop.conf}

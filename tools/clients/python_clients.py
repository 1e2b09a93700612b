"""redis-py, libpq and boto3, with the settings of docs/clients.md. See run.py."""

import os
import socket
import sys
import threading
import time
from collections.abc import Callable

import boto3
import botocore.config
import psycopg
from redis.backoff import NoBackoff
from redis.cluster import ClusterNode, RedisCluster
from redis.retry import Retry
from redis.sentinel import Sentinel

HOST = "127.0.0.1"
NAME = sys.argv[1]
PASSWORD = os.environ["PASSWORD"]
# Returns the node that answered, or "" if it does not know.
Request = Callable[[], str]


def ports(protocol: str) -> list[int]:
    return [int(port) for port in os.environ[f"{protocol}_PORTS"].split(",")]


def counting(increment: Callable[[str], object]) -> Request:
    def request() -> str:
        increment(NAME)
        return ""

    return request


def sentinel() -> Request:
    sentinels = Sentinel(
        [(HOST, port) for port in ports("SENTINEL")],
        sentinel_kwargs={"socket_timeout": 1, "retry": Retry(NoBackoff(), 0)},
    )
    return counting(sentinels.master_for("mymaster", password=PASSWORD, socket_timeout=2).incr)


def cluster() -> Request:
    nodes = [ClusterNode(HOST, port) for port in ports("CLUSTER")]  # type: ignore[no-untyped-call]
    client = RedisCluster(startup_nodes=nodes, dynamic_startup_nodes=False, password=PASSWORD, socket_timeout=2)
    return counting(client.incr)


def libpq() -> Request:
    target = f"host={HOST},{HOST},{HOST} port={os.environ['POSTGRES_PORTS']} dbname=shop user=app connect_timeout=2"
    target += " keepalives_idle=2 keepalives_interval=1 keepalives_count=3 tcp_user_timeout=5000"

    def request() -> str:
        with psycopg.connect(target, password=PASSWORD, autocommit=True) as connection:
            # libpq has no read timeout.
            with socket.socket(fileno=os.dup(connection.fileno())) as line:
                deadline = threading.Timer(6, line.shutdown, [socket.SHUT_RDWR])
                deadline.start()
                try:
                    connection.execute("create table if not exists visits (n int); insert into visits values (1)")
                finally:
                    deadline.cancel()
            return str(ports("POSTGRES").index(connection.info.port) + 1)

    return request


def s3() -> Request:
    config = botocore.config.Config(retries={"mode": "standard", "total_max_attempts": 10}, proxies={})
    client = boto3.client("s3", endpoint_url=f"http://{os.environ['S3_BALANCER']}", config=config)
    return lambda: client.put_object(Bucket="photos", Key="a", Body=b"a")["ResponseMetadata"]["HTTPHeaders"]["x-node"]


def main() -> None:
    request = {"redis-py-sentinel": sentinel, "redis-py-cluster": cluster, "libpq": libpq, "boto3": s3}[NAME]()
    while True:
        try:
            print("ok", request(), flush=True)
        except Exception as error:  # noqa: BLE001 - each library has errors of its own.
            print("error", repr(error), flush=True)
        time.sleep(0.1)


if __name__ == "__main__":
    main()

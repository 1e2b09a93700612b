"""A worker for test_pools.py, with psycopg's pool."""

import sys
import threading
from concurrent.futures import ThreadPoolExecutor

from psycopg_pool import ConnectionPool


def work(pool: ConnectionPool, is_over: threading.Event) -> int:
    orders = 0
    while not is_over.wait(0.03):
        with pool.connection() as connection:
            connection.execute("insert into orders (client) values (%s)", ["psycopg"])
        orders += 1
    return orders


def main() -> None:
    is_over = threading.Event()
    with ConnectionPool("dbname=shop", min_size=6) as pool, ThreadPoolExecutor(3) as threads:
        workers = [threads.submit(work, pool, is_over) for _ in range(3)]
        sys.stdin.read()
        is_over.set()
        print(sum(worker.result() for worker in workers))


if __name__ == "__main__":
    main()

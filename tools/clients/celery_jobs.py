"""A Celery worker and its producer, with the settings of docs/clients.md. See run.py."""

import os
import threading
import time

from celery import Celery
from redis.backoff import NoBackoff
from redis.retry import Retry

urls = [f"sentinel://:{os.environ['PASSWORD']}@127.0.0.1:{port}" for port in os.environ["SENTINEL_PORTS"].split(",")]
app = Celery(broker=";".join(urls))
app.conf.worker_redirect_stdouts = False
app.conf.broker_transport_options = {
    "master_name": "mymaster",
    "socket_timeout": 2,
    "socket_connect_timeout": 1,
    "health_check_interval": 3,
    "sentinel_kwargs": {"socket_timeout": 1, "retry": Retry(NoBackoff(), 0)},
}


def work() -> None:
    os.write(1, b"ok\n")


def produce() -> None:
    while True:
        try:
            app.send_task("work")
        except Exception as error:  # noqa: BLE001 - Celery passes on errors of several libraries.
            print("error", repr(error), flush=True)
        time.sleep(0.1)


if __name__ == "__main__":
    app.task(work, name="work")
    threading.Thread(target=produce, daemon=True).start()
    app.worker_main(["--quiet", "worker", "--pool", "solo", "--without-mingle"])

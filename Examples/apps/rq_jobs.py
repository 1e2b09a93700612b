"""RQ. Its worker ends now and then when its node does, and wants to be started again. A job that the node was just handing
over is found by the worker's maintenance, after a minute, and runs where it may be tried again."""
import sys

import ledger
import redis
from rq import Queue, Retry, SimpleWorker
from rq.timeouts import TimerDeathPenalty


def work(job):
    ledger.note("done", job)


class Worker(SimpleWorker):
    death_penalty_class = TimerDeathPenalty


if __name__ == "__main__":
    connection = redis.Redis.from_url(ledger.URL)
    queue = Queue("jobs", connection=connection)
    if sys.argv[1:] == ["worker"]:
        Worker([queue], connection=connection, worker_ttl=20, maintenance_interval=10).work(logging_level="ERROR")
    else:
        with ledger.worker(sys.executable, "rq_jobs.py", "worker"):
            ledger.produce(lambda job: queue.enqueue("rq_jobs.work", job, job_id=job, retry=Retry(max=3)))
            ledger.settle(100)
        places = (queue.started_job_registry, queue.intermediate_queue, queue)
        ledger.note_held(lambda: [job for place in places for job in place.get_job_ids()])

"""arq: asyncio's jobs, each run at least once. Its worker ends when its node does, and wants to be started again."""
import asyncio
import sys

sys.path.insert(0, sys.prefix + "/arq")  # with a redis-py of its own, older than what the others want

import ledger
from arq import create_pool, run_worker
from arq.connections import RedisSettings


async def work(context, job):
    ledger.note("done", job)


class Settings:
    functions = [work]
    redis_settings = RedisSettings.from_dsn(ledger.URL)
    poll_delay = 0.1
    job_timeout = 2  # and 10 seconds more, after which a job runs again that a worker began and did not end


async def main():
    pool = await create_pool(Settings.redis_settings)
    loop = asyncio.get_running_loop()

    def send(job):
        # arq takes a broken connection for a duplicate job, and returns None for both.
        if asyncio.run_coroutine_threadsafe(pool.enqueue_job("work", job), loop).result() is None:
            raise ConnectionError

    await asyncio.to_thread(ledger.produce, send)
    await asyncio.to_thread(ledger.settle)


if sys.argv[1:] == ["worker"]:
    run_worker(Settings)
else:
    with ledger.worker(sys.executable, "arq_jobs.py", "worker"):
        asyncio.run(main())

"""Dramatiq: acknowledges a job when it is done."""
import dramatiq
import ledger
from dramatiq.brokers.redis import RedisBroker

broker = RedisBroker(url=ledger.URL)
dramatiq.set_broker(broker)


@dramatiq.actor
def work(job):
    ledger.note("done", job)


worker = dramatiq.Worker(broker, worker_threads=2, worker_timeout=100)
worker.start()
ledger.produce(work.send)
ledger.settle()
worker.stop()
ledger.note_held(
    lambda: [dramatiq.Message.decode(each).args[0] for each in broker.client.hvals("dramatiq:default.msgs")]
)

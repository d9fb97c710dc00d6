"""Celery's tasks for the test."""

import os
import time

import celery

app = celery.Celery("shop", broker=os.environ["REDIS_URL"], backend=os.environ["REDIS_URL"])
# A message that nobody confirms for two seconds goes to another worker.
app.conf.broker_transport_options = {"visibility_timeout": 2}
if prefix := os.environ.get("KEY_PREFIX"):
    app.conf.broker_transport_options["global_keyprefix"] = prefix
    app.conf.result_backend_transport_options = {"global_keyprefix": prefix}


@app.task
def double(number):
    return 2 * number


@app.task
def total(numbers):
    return sum(numbers)


@app.task(bind=True, max_retries=5, default_retry_delay=0.2)
def shaky(self):
    if self.request.retries < 2:
        raise self.retry()
    return self.request.retries


@app.task(acks_late=True)
def note(word):
    """Never ends for the first worker."""
    client = app.backend.client
    if client.incr("begun") == 1:
        time.sleep(600)
    client.rpush("noted", word)

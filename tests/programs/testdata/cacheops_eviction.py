"""django-cacheops in a full cache. Its scripts keep their invalidation sets outside KEYS; if those
are evicted before the rows, updates go unnoticed."""

import os
import time

import django
from django.conf import settings

settings.configure(
    DEBUG=True,  # records the queries
    INSTALLED_APPS=["django.contrib.contenttypes", "django.contrib.auth", "cacheops"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    CACHEOPS_REDIS=os.environ["REDIS_URL"],
    CACHEOPS={"auth.group": {"ops": "all", "timeout": 3600}},
)
django.setup()

import redis
from django.contrib.auth.models import Group
from django.core.management import call_command
from django.db import connection, reset_queries

client = redis.Redis.from_url(os.environ["REDIS_URL"])


def fill(prefix, megabytes):
    """Writes other data, and reports whether that evicted anything."""
    before = client.info("stats")["evicted_keys"]
    for batch in range(megabytes * 10):
        pipeline = client.pipeline(transaction=False)
        for i in range(50):
            pipeline.set(f"{prefix}:{batch}:{i}", "x" * 2000)
        pipeline.execute()
    return client.info("stats")["evicted_keys"] > before


def names():
    return [Group.objects.get(pk=row.pk).name for row in rows]


call_command("migrate", verbosity=0)
rows = [Group.objects.create(name=f"old {i}") for i in range(50)]
print("full", fill("old", 10))
time.sleep(2)  # the LRU clock counts seconds
names()
print("evicted", fill("new", 1))
reset_queries()
names()
print("cached", len(rows) - len(connection.queries))
for i, row in enumerate(rows):
    row.name = f"new {i}"
    row.save()
print("stale", sum(name.startswith("old") for name in names()))

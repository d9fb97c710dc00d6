"""django-redis: cached values, counters, patterns, locks and sessions. Prints what it sees."""

import os
import threading
import time

import django
from django.conf import settings

settings.configure(
    SECRET_KEY="tests",
    INSTALLED_APPS=["django.contrib.sessions"],
    SESSION_ENGINE="django.contrib.sessions.backends.cache",
    CACHES={"default": {
        "BACKEND": "django_redis.cache.RedisCache",
        "LOCATION": os.environ["REDIS_URL"],
        "OPTIONS": {"CLIENT_CLASS": "django_redis.client.DefaultClient"},
    }},
)
django.setup()

from django.contrib.sessions.backends.cache import SessionStore
from django.core.cache import cache

cache.set_many({"page:1": "one", "page:2": "two", "other": [1, 2]}, timeout=3600)
print("pages", cache.get_many(["page:1", "page:2", "absent"]))
print("ttl", 3000 < cache.ttl("other") <= 3600)
print("gone", cache.delete_pattern("page:*"), cache.get("page:1"))
cache.set("visits", 5)
print("visits", cache.incr("visits"), cache.decr("visits", 3), cache.incr("new", 2, ignore_key_check=True))

# Eight threads add to a value that only a lock protects.
cache.set("sum", 0)


def add():
    for _ in range(5):
        with cache.lock("sum:lock", timeout=600, sleep=0.01):
            cache.set("sum", cache.get("sum") + 1)


threads = [threading.Thread(target=add) for _ in range(8)]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
print("sum", cache.get("sum"))

lock = cache.lock("late:lock", timeout=0.1)
lock.acquire()
time.sleep(0.2)
try:
    lock.release()
except Exception as error:
    print("too late", type(error).__name__)

session = SessionStore()
session["user"] = 7
session.save()
print("session", SessionStore(session.session_key)["user"])

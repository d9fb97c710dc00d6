"""RedisVL's index, semantic cache and message history. See search_test.go for the protocol."""

import os
import sys
from typing import Any

from redisvl.extensions.cache.llm import SemanticCache
from redisvl.extensions.message_history import SemanticMessageHistory
from redisvl.index import SearchIndex
from redisvl.query import AggregateHybridQuery, CountQuery, FilterQuery, TextQuery, VectorQuery, VectorRangeQuery
from redisvl.query.filter import Geo, GeoRadius, Num, Tag, Text
from redisvl.utils.vectorize import CustomVectorizer

URL = os.environ["REDIS_URL"]
TOPICS = ["apples", "boats", "clouds", "drums", "eagles", "forests", "glaciers", "harbors"]
VECTOR = {"dims": len(TOPICS), "algorithm": "hnsw", "datatype": "float32", "distance_metric": "cosine"}
SCHEMA = {
    "index": {"name": "articles", "prefix": "article", "storage_type": "json"},
    "fields": [
        {"name": "topic", "type": "tag"},
        {"name": "editor", "type": "tag", "attrs": {"index_missing": True}},
        {"name": "body", "type": "text"},
        {"name": "year", "type": "numeric", "attrs": {"sortable": True}},
        {"name": "place", "type": "geo"},
        {"name": "embedding", "type": "vector", "attrs": VECTOR},
    ],
}


def embed(text: str) -> list[float]:
    """Counts the topics in a text."""
    return [text.count(topic) + 0.01 for topic in TOPICS]


def expect(got: object, want: object) -> None:
    assert got == want, f"got {got!r}, want {want!r}"


done = int(sys.argv[1])
index = SearchIndex.from_dict(SCHEMA, redis_url=URL)
expect(index.exists(), done > 0)
index.create()
# These compare their schemas with FT.INFO if their indexes exist.
vectorizer = CustomVectorizer(embed)
cache = SemanticCache("answers", ttl=3600, vectorizer=vectorizer, filterable_fields=[{"name": "user", "type": "tag"}], redis_url=URL)
history = SemanticMessageHistory("chat", session_tag="user-1", vectorizer=vectorizer, redis_url=URL)


def work(n: int) -> None:
    topic = TOPICS[n]
    article = {"topic": topic, "body": f"Watching {topic}", "year": 2000 + n, "place": f"{10 + n},50", "embedding": embed(topic)}
    index.load([article | ({"editor": "ann@example.test"} if n else {})], id_field="topic")
    expect(cache.check(f"What are {topic}?"), [])
    cache.store(f"What are {topic}?", f"answer {n}", metadata={"round": n}, filters={"user": "user-1"})
    history.add_message({"role": "user", "content": f"I like {topic}"})

    scratch = SemanticCache("drafts", vectorizer=vectorizer, redis_url=URL)
    scratch.store(topic, "temporary")
    scratch.delete()
    expect(index.client.keys("drafts:*"), [])


def topics(query: Any) -> list[str]:
    return [row["topic"] for row in index.query(query)]


def check_index(known: list[str]) -> None:
    last, fields = known[-1], ["topic"]
    expect(SearchIndex.from_existing("articles", redis_url=URL).schema.field_names, index.schema.field_names)
    expect(index.query(CountQuery(Num("year") >= 2000)), len(known))
    expect(topics(VectorQuery(embed(last), "embedding", fields, num_results=1)), [last])
    expect(topics(VectorQuery(embed(last), "embedding", fields, filter_expression=Num("year") < 2001)), known[:1])
    expect(topics(VectorRangeQuery(embed(last), "embedding", fields, distance_threshold=0.1)), [last])
    expect(topics(TextQuery(f"some {last}", "body", return_fields=fields, stopwords=None)), [last])
    hybrid = AggregateHybridQuery(last, "body", embed(last), "embedding", return_fields=fields, stopwords=None)
    expect(topics(hybrid)[:1], [last])
    for condition, want in [
        (Tag("editor") == "ann@example.test", known[1:]),
        (Tag("editor").is_missing(), known[:1]),
        ((Tag("topic") != last) & (Text("body") % "watch*"), known[:-1]),
        (Geo("place") == GeoRadius(10, 50, 20, "km"), known[:1]),
    ]:
        expect(topics(FilterQuery(condition, fields, sort_by="year")), want)
    pages = index.paginate(FilterQuery(return_fields=fields, sort_by="year"), page_size=2)
    expect([row["topic"] for page in pages for row in page], known)


def check(count: int) -> None:
    known = TOPICS[:count]
    check_index(known)
    for n, topic in enumerate(known):
        hits = cache.check(f"Tell me about {topic}", filter_expression=Tag("user") == "user-1")
        expect([(hit["response"], hit["metadata"]) for hit in hits], [(f"answer {n}", {"round": n})])
    expect(cache.check(known[0], filter_expression=Tag("user") == "user-2"), [])
    expect(history.get_recent(top_k=100, as_text=True), [f"I like {topic}" for topic in known])
    expect(history.get_relevant(known[0], as_text=True), [f"I like {known[0]}"])


if done > 0:
    check(done)
for _ in sys.stdin:
    work(done)
    done += 1
    check(done)
    print(done, flush=True)

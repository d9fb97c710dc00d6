// LangChain's two vector stores. The basic one numbers new keys by the index's count of documents.
const assert = require("node:assert/strict");
const { createRequire } = require("node:module");
const { FluentRedisVectorStore, Geo, Num, RedisVectorStore, Tag, Text } = require("@langchain/redis");
const { embeddings, range, serve, topics } = require("./rounds.js");

const { createClient } = createRequire(require.resolve("@langchain/redis"))("redis"); // the version that LangChain supports

const kinds = ["how-to", "news"];
const article = (n, kind) => ({
  pageContent: `${kind} on ${topics[n]}`,
  metadata: { kind, year: 2000 + n, title: `Watching ${topics[n]} from the deck of a slow ship`, place: [10 + n, 50] },
});
const contents = (documents) => documents.map((d) => d.pageContent).sort();

async function main() {
  const redisClient = await createClient({ url: process.env.REDIS_URL }).connect();
  const basic = new RedisVectorStore(embeddings, { redisClient, indexName: "basic" });
  const fluent = new FluentRedisVectorStore(embeddings, {
    redisClient,
    indexName: "fluent",
    customSchema: [{ name: "kind", type: "tag" }, { name: "year", type: "numeric" }, { name: "title", type: "text" }, { name: "place", type: "geo" }],
  });
  console.warn = () => {}; // about the schema that it guesses from the metadata

  async function work(n) {
    const articles = kinds.map((kind) => article(n, kind));
    await basic.addDocuments(articles);
    await fluent.addDocuments(articles);
    const scratch = await RedisVectorStore.fromDocuments(articles, embeddings, { redisClient, indexName: "scratch" });
    await scratch.delete({ deleteAll: true });
    assert.equal(await scratch.checkIndexExists(), false);
    assert.deepEqual(await redisClient.keys("doc:scratch:*"), []);
  }

  async function check(count) {
    const last = count - 1;
    const about = (rounds, of = kinds) => contents(rounds.flatMap((n) => of.map((kind) => article(n, kind))));
    assert.deepEqual(contents(await basic.similaritySearch("anything", 100)), about(range(count)));
    assert.deepEqual(contents(await basic.similaritySearch(topics[last], 2)), about([last]));
    const [[found, distance]] = await basic.similaritySearchWithScore(topics[0], 1, ['"kind":"news"']); // its escapes make this one word
    assert.deepEqual([found.metadata, Math.abs(distance) < 1e-6], [article(0, "news").metadata, true]);

    for (const [filter, want] of [
      [Tag("kind").eq("news"), about(range(count), ["news"])],
      [Tag("kind").ne("news"), about(range(count), ["how-to"])],
      [Num("year").gt(2000), about(range(count).slice(1))],
      [Text("title").match(`watched ${topics[last]}`), about([last])],
      [Geo("place").within(10, 50, 20, "km").and(Tag("kind").eq("news")), about([0], ["news"])],
      [Num("year").eq(2000).or(Num("year").eq(2000 + last)), about([...new Set([0, last])])],
    ]) {
      assert.deepEqual(contents(await fluent.similaritySearch("anything", 100, filter)), want, `${filter}`);
    }
  }

  await serve(work, check);
}

main();

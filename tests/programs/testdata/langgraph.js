// A LangGraph agent. The checkpointer holds its conversation, and the store its long-term memories.
const assert = require("node:assert/strict");
const { Annotation, Command, END, START, StateGraph, interrupt } = require("@langchain/langgraph");
const { RedisSaver } = require("@langchain/langgraph-checkpoint-redis");
const { RedisStore } = require("@langchain/langgraph-checkpoint-redis/store");
const { embeddings, range, serve, topics } = require("./rounds.js");

const thread = { configurable: { thread_id: "user-1@example.test" } };
const memories = ["memories", "user-1"];
const memory = (n) => ({ text: `likes ${topics[n]}`, round: n });

const State = Annotation.Root({ said: Annotation({ reducer: (old, more) => old.concat(more), default: () => [] }) });

async function collect(iterator) {
  const all = [];
  for await (const item of iterator) all.push(item);
  return all;
}

async function main() {
  const checkpointer = await RedisSaver.fromUrl(process.env.REDIS_URL);
  const store = await RedisStore.fromConnString(process.env.REDIS_URL, { index: { dims: topics.length, embed: embeddings } });
  const agent = new StateGraph(State)
    .addNode("ask", () => ({ said: [interrupt("Remember this?")] }))
    .addNode("remember", async ({ said }, config) => {
      const n = topics.indexOf(said.at(-2));
      await config.store.put(memories, `fact:${n}`, memory(n));
      return {};
    })
    .addEdge(START, "ask").addEdge("ask", "remember").addEdge("remember", END)
    .compile({ checkpointer, store });

  async function work(n) {
    await agent.invoke({ said: [topics[n]] }, thread);
    assert.deepEqual((await agent.getState(thread)).next, ["ask"]);
    await agent.invoke(new Command({ resume: "yes" }), thread);

    await store.put(["profile"], "latest", { round: n }, { ttl: 60 }); // replaces the document that a search finds
    await store.put(["drafts"], "draft", memory(n));
    await store.delete(["drafts"], "draft");
    const other = { configurable: { thread_id: "short-lived" } };
    await agent.invoke({ said: ["hello"] }, other);
    await checkpointer.deleteThread("short-lived");
    assert.deepEqual(await collect(checkpointer.list(other, { filter: {} })), []);
  }

  async function check(count) {
    assert.deepEqual((await agent.getState(thread)).values.said, range(count).flatMap((n) => [topics[n], "yes"]));
    const steps = async (filter) => (await collect(agent.getStateHistory(thread, { filter, limit: 100 }))).map((s) => s.metadata.step);
    assert.deepEqual(await steps({ source: "input" }), range(count).map((n) => 4 * n - 1).reverse());
    assert.deepEqual(await steps({ step: 1 }), [1]);
    assert.equal((await steps()).length, 4 * count);

    const last = count - 1;
    assert.deepEqual((await store.get(memories, "fact:0")).value, memory(0));
    assert.deepEqual((await store.search(["profile"])).map((item) => item.value), [{ round: last }]);
    assert.deepEqual((await store.search(memories, { filter: { round: { $gte: 1 } } })).map((item) => item.value.round), range(count).slice(1).reverse());
    const [best] = await store.search(memories, { query: `about ${topics[last]}`, limit: 1 });
    assert.deepEqual(best.value, memory(last));
    assert.equal(await store.get(["drafts"], "draft"), null);
    assert.deepEqual(await store.listNamespaces(), [memories, ["profile"]]);
    const { totalDocuments, vectorDocuments, indexInfo } = await store.getStatistics();
    assert.deepEqual([totalDocuments, vectorDocuments, Number(indexInfo.numDocs)], [count + 1, count, count + 1]);
    assert.deepEqual([indexInfo.hashIndexingFailures, indexInfo.indexing, indexInfo.percentIndexed].map(Number), [0, 0, 1]); // read by position
  }

  await serve(work, check);
}

main();

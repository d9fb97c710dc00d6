// Saves objects with Redis OM and fetches and searches for them, while nodes die. Its arguments are the number
// of objects at the end and at the start. Prints each object's number once it is saved, and at the end how many
// objects came back as they were last saved.
const assert = require("node:assert/strict");
const { createRequire } = require("node:module");
const { Repository, Schema } = require("redis-om");

const { createCluster } = createRequire(require.resolve("redis-om"))("redis"); // the version that Redis OM supports

const [count, first] = process.argv.slice(2).map(Number);
const schema = new Schema("album", {
  title: { type: "text" },
  year: { type: "number", sortable: true },
  genres: { type: "string[]" },
  released: { type: "date" },
  available: { type: "boolean" },
  label: { type: "string", path: "$.publisher.name" },
}, first > 0 ? { useStopWords: "OFF" } : {}); // a changed schema makes Redis OM replace the index

const album = (n) => ({
  title: `Größte Hits "${n}"`, year: 1950 + n, genres: ["rock", `genre ${n}`], released: new Date(n * 86400000),
  available: n % 2 === 0, publisher: { name: `label ${n}` }, rating: n + 0.5,
});

let cluster;

// node-redis 4 does not look for a new master when the old one dies, so start over with a new client.
async function retry(action) {
  for (const deadline = Date.now() + 60000; ;) {
    try {
      if (!cluster) {
        const rootNodes = process.env.REDIS_NODES.split(" ").map((address) => ({ url: `redis://${address}` }));
        cluster = createCluster({ rootNodes, defaults: { socket: { reconnectStrategy: false } } }).on("error", () => {});
        await cluster.connect();
      }
      return await action(new Repository(schema, cluster));
    } catch (error) {
      if (Date.now() > deadline) throw error;
      await cluster.disconnect().catch(() => {});
      cluster = null;
      await new Promise((done) => setTimeout(done, 50));
    }
  }
}

async function check(n) {
  const fetched = await retry((albums) => albums.fetch(String(n)));
  assert.deepEqual(Object.fromEntries(Object.entries(fetched)), album(n));
  const found = await retry((albums) => albums.search().where("label").equals(`label ${n}`).return.allIds());
  assert.deepEqual(found, [String(n)]);
}

async function checkQueries() {
  const years = Array.from({ length: count }, (_, n) => 1950 + n);
  for (const [narrow, want] of [
    [(all) => all.where("title").matches("größte hit"), years],
    [(all) => all.where("title").matchesExactly("Hits 7"), [1957]],
    [(all) => all.where("genres").containsOneOf("genre 1", "genre 2"), [1951, 1952]],
    [(all) => all.where("year").between(1960, 1964).and("available").is.true(), [1960, 1962, 1964]],
    [(all) => all.where("released").before(new Date(2 * 86400000)).or("year").is.not.lessThan(years.at(-1)), [1950, 1951, years.at(-1)]],
  ]) {
    const found = await retry((albums) => narrow(albums.search()).sortAscending("year").return.all({ pageSize: 40 }));
    assert.deepEqual(found.map((a) => a.year), want, `${narrow}`);
  }
  assert.equal(await retry((albums) => albums.search().return.count()), count);
}

async function main() {
  await retry((albums) => albums.createIndex());
  for (let n = first; n < count; n++) {
    await retry((albums) => albums.save(String(n), album(n)));
    console.log(n);
    await check(n);
    await new Promise((done) => setTimeout(done, 10));
  }
  for (let n = 0; n < count; n++) await check(n);
  await checkQueries();
  console.log(`fetched ${count}`);
  process.exit(0);
}

main();

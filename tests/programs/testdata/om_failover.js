// Saves objects with Redis OM and fetches them again, while nodes die. Prints each object's number once it
// is saved, and at the end how many objects came back as they were last saved.
const assert = require("node:assert/strict");
const { createRequire } = require("node:module");
const { Repository, Schema } = require("redis-om");

const { createCluster } = createRequire(require.resolve("redis-om"))("redis"); // the version that Redis OM supports

const count = Number(process.argv[2]);
const schema = new Schema("album", {
  title: { type: "text" },
  year: { type: "number" },
  genres: { type: "string[]" },
  released: { type: "date" },
  available: { type: "boolean" },
  label: { type: "string", path: "$.publisher.name" },
});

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
}

async function main() {
  for (let n = 0; n < count; n++) {
    await retry((albums) => albums.save(String(n), album(n)));
    console.log(n);
    await check(n);
    await new Promise((done) => setTimeout(done, 10));
  }
  for (let n = 0; n < count; n++) await check(n);
  console.log(`fetched ${count}`);
  process.exit(0);
}

main();

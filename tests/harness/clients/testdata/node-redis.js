// The driver for node-redis.
const { mode, db, prefix, nodes, script, say, serve } = require('./serve.js');
const { createClient, createCluster, createSentinel } = require('redis');

async function connect() {
  const client = {
    single: () => createClient({ socket: nodes[0], database: db }),
    cluster: () => createCluster({ rootNodes: nodes.map((socket) => ({ socket })) }),
    sentinel: () => createSentinel({ name: 'mymaster', sentinelRootNodes: nodes, nodeClientOptions: { database: db } }),
  }[mode]();
  await client.on('error', (error) => console.error(String(error))).connect();
  return client;
}

async function main() {
  const c = await connect();
  await c.set(prefix + 'string', 'héllo');
  say('string', await c.get(prefix + 'string'));
  await c.hSet(prefix + 'hash', 'f', 'v');
  say('hash', (await c.hGetAll(prefix + 'hash')).f);
  await c.rPush(prefix + 'list', ['a', 'b']);
  say('list', await c.lRange(prefix + 'list', 0, -1));
  await c.sAdd(prefix + 'set', 'a');
  say('set', await c.sMembers(prefix + 'set'));
  await c.zAdd(prefix + 'zset', { score: 1.5, value: 'a' });
  const [z] = await c.zRangeWithScores(prefix + 'zset', 0, -1);
  say('zset', z.value, z.score);
  await c.xAdd(prefix + 'stream', '1-1', { f: 'v' });
  const [entry] = await c.xRange(prefix + 'stream', '-', '+');
  say('stream', entry.id, entry.message.f);

  const twice = (key) => c.multi().incr(key).incr(key);
  say('pipeline', await twice(prefix + 'pipeline').execAsPipeline());
  say('transaction', await twice(prefix + 'transaction').exec());
  say('script', await c.eval(script, { keys: [prefix + 'script'], arguments: ['7'] }));

  const sub = await connect();
  let hear;
  const heard = new Promise((resolve) => { hear = resolve; });
  await sub.subscribe(prefix + 'channel', hear);
  await c.publish(prefix + 'channel', 'hello');
  say('pubsub', await heard);
  await sub.destroy();

  await serve((number) => c.rPush(prefix + 'writes', number));
}

main();

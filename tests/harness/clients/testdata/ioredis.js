// The driver for ioredis, and for iovalkey, which has the same API.
const { once } = require('node:events');
const { library, mode, db, prefix, nodes, script, say, serve } = require('./serve.js');
const Redis = require(library);

function connect() {
  const client = {
    single: () => new Redis({ ...nodes[0], db }),
    cluster: () => new Redis.Cluster(nodes),
    sentinel: () => new Redis({ sentinels: nodes, name: 'mymaster', db }),
  }[mode]();
  return client.on('error', (error) => console.error(String(error)));
}

async function main() {
  const c = connect();
  await c.set(prefix + 'string', 'héllo');
  say('string', await c.get(prefix + 'string'));
  await c.hset(prefix + 'hash', 'f', 'v');
  say('hash', (await c.hgetall(prefix + 'hash')).f);
  await c.rpush(prefix + 'list', 'a', 'b');
  say('list', await c.lrange(prefix + 'list', 0, -1));
  await c.sadd(prefix + 'set', 'a');
  say('set', await c.smembers(prefix + 'set'));
  await c.zadd(prefix + 'zset', 1.5, 'a');
  say('zset', (await c.zrange(prefix + 'zset', 0, -1, 'WITHSCORES')).flat());
  await c.xadd(prefix + 'stream', '1-1', 'f', 'v');
  const [[id, fields]] = await c.xrange(prefix + 'stream', '-', '+');
  say('stream', id, fields[1]);

  const twice = async (batch, key) => (await batch.incr(key).incr(key).exec()).map(([error, count]) => error ?? count);
  say('pipeline', await twice(c.pipeline(), prefix + 'pipeline'));
  say('transaction', await twice(c.multi(), prefix + 'transaction'));
  c.defineCommand('add', { numberOfKeys: 1, lua: script });
  say('script', await c.add(prefix + 'script', 7));

  const sub = connect();
  await sub.subscribe(prefix + 'channel');
  const heard = once(sub, 'message');
  await c.publish(prefix + 'channel', 'hello');
  say('pubsub', (await heard)[1]);
  sub.disconnect();

  await serve((number) => c.rpush(prefix + 'writes', number));
}

main();

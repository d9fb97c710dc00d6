// The driver for @upstash/redis and @upstash/ratelimit, which speak HTTP.
const assert = require('node:assert/strict');
const { Redis } = require('@upstash/redis');
const { Ratelimit } = require('@upstash/ratelimit');
const { library, prefix, nodes, script, say, serve } = require('./serve.js');

const connect = (options) => new Redis({ url: `http://${nodes[0].host}:${nodes[0].port}`, token: 'any', ...options });

// checkLimiters spends the two requests that each algorithm allows.
async function checkLimiters(redis) {
  const limiters = {
    fixed: Ratelimit.fixedWindow(2, '1000 d'),
    sliding: Ratelimit.slidingWindow(2, '1000 d'),
    bucket: Ratelimit.tokenBucket(2, '1000 d', 2),
  };
  for (const [name, limiter] of Object.entries(limiters)) {
    const limit = new Ratelimit({ redis, limiter, prefix: prefix + name, analytics: true, timeout: 0, ephemeralCache: false });
    const results = [];
    for (let i = 0; i < 3; i++) {
      const { success, pending } = await limit.limit('user');
      await pending;
      results.push(success);
    }
    assert.deepEqual(results, [true, true, false], name);
    await limit.resetUsedTokens('user');
    assert.equal((await limit.getRemaining('user')).remaining, 2, name);
  }
}

async function main() {
  const c = connect();
  await c.set(prefix + 'string', 'héllo');
  say('string', await connect({ responseEncoding: 'base64', enableAutoPipelining: false }).get(prefix + 'string'));
  await c.hset(prefix + 'hash', { f: 'v' });
  say('hash', (await c.hgetall(prefix + 'hash')).f);
  await c.rpush(prefix + 'list', 'a', 'b');
  say('list', await c.lrange(prefix + 'list', 0, -1));
  await c.sadd(prefix + 'set', 'a');
  say('set', await c.smembers(prefix + 'set'));
  await c.zadd(prefix + 'zset', { score: 1.5, member: 'a' });
  say('zset', await c.zrange(prefix + 'zset', 0, -1, { withScores: true }));
  await c.xadd(prefix + 'stream', '1-1', { f: 'v' });
  const [[id, fields]] = Object.entries(await c.xrange(prefix + 'stream', '-', '+'));
  say('stream', id, fields.f);

  const twice = (batch, key) => batch.incr(key).incr(key).exec();
  say('pipeline', await twice(c.pipeline(), prefix + 'pipeline'));
  say('transaction', await twice(c.multi(), prefix + 'transaction'));
  say('script', await c.createScript(script).exec([prefix + 'script'], ['7']));
  await c.json.set(prefix + 'json', '$', { a: [1, null] });
  assert.deepEqual(await c.json.get(prefix + 'json'), { a: [1, null] });
  await assert.rejects(c.incr(prefix + 'hash'), /WRONGTYPE/);

  const write = (number) => c.rpush(prefix + 'writes', number);
  if (library === '@upstash/redis') {
    return serve(write);
  }
  await checkLimiters(c);
  // Each write passes a limiter, which must count each request once.
  const tokens = 1e9;
  const limit = new Ratelimit({ redis: c, limiter: Ratelimit.tokenBucket(tokens, '1000 d', tokens), prefix: prefix + 'limit', timeout: 0 });
  await serve(async (number) => {
    assert.equal((await limit.limit('user')).remaining, tokens - 1 - Number(number));
    await write(number);
  });
}

main();

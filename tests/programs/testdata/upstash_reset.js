// Spends the limits of some users with @upstash/ratelimit, resets them, and prints for how many users that has worked.
// usage: upstash_reset.js URL tagged|untagged|prefix
const { Redis } = require('@upstash/redis');
const { Ratelimit } = require('@upstash/ratelimit');

const [url, mode] = process.argv.slice(2);
const redis = new Redis({ url, token: 'any' });
const users = Array.from({ length: 20 }, (_, i) => (mode === 'tagged' ? `{user${i}}` : `user${i}`));
const limiters = {
  fixed: Ratelimit.fixedWindow(2, '1000 d'),
  sliding: Ratelimit.slidingWindow(2, '1000 d'),
  bucket: Ratelimit.tokenBucket(2, '1000 d', 2),
};

// cycle returns what has become of one user.
async function cycle(limit, user) {
  try {
    for (const allowed of [true, true, false]) {
      const { success, pending } = await limit.limit(user);
      await pending;
      if (success !== allowed) return 'miscounted';
    }
    await limit.resetUsedTokens(user);
    return (await limit.getRemaining(user)).remaining === 2 ? 'reset' : 'missed';
  } catch (error) {
    if (!/slot/i.test(String(error))) throw error;
    return 'failed';
  }
}

async function main() {
  for (const [name, limiter] of Object.entries(limiters)) {
    const options = mode === 'prefix' ? { prefix: `{${name}}`, dynamicLimits: true } : { prefix: name };
    const limit = new Ratelimit({ redis, limiter, timeout: 0, ephemeralCache: false, ...options });
    const outcomes = new Set(await Promise.all(users.map((user) => cycle(limit, user))));
    console.log(name, [...outcomes].sort().join(' '));
  }
}

main();

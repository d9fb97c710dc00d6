// rate-limiter-flexible: twelve callers at once want five points of an hour, and one is blocked.
const { RateLimiterRedis } = require("rate-limiter-flexible");

const { connection } = require("./connect.js")();

async function main() {
  const limiter = new RateLimiterRedis({ storeClient: connection, points: 5, duration: 3600, keyPrefix: "limit" });
  const callers = await Promise.allSettled(Array.from({ length: 12 }, () => limiter.consume("someone")));
  console.log("allowed", callers.filter((caller) => caller.status === "fulfilled").length);
  const refused = callers.find((caller) => caller.status === "rejected").reason;
  console.log("wait", refused.msBeforeNext > 3000000 && refused.msBeforeNext <= 3600000);
  await limiter.reward("someone", 10);
  console.log("left", (await limiter.get("someone")).remainingPoints);
  await limiter.block("other", 60);
  console.log("blocked", await limiter.consume("other").then(() => false, () => true));
  await limiter.delete("other");
  console.log("free", (await limiter.consume("other", 2)).remainingPoints);
  process.exit(0);
}

main();

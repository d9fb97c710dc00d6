// The connection of BullMQ and of rate limiters: to one node, or to the cluster if CLUSTER is
// set. There, all keys of a queue need a common hash tag.
const { Cluster, Redis } = require("ioredis");

module.exports = () => {
  const redisOptions = { maxRetriesPerRequest: null };
  if (!process.env.CLUSTER) {
    return { connection: new Redis(process.env.REDIS_URL, redisOptions), prefix: "bull" };
  }
  const nodes = process.env.REDIS_NODES.split(" ").map((address) => {
    const [host, port] = address.split(":");
    return { host, port: Number(port) };
  });
  return { connection: new Cluster(nodes, { redisOptions }), prefix: "{bull}" };
};

// Prints each message of a channel, and stays subscribed while nodes die.
const { Cluster } = require("ioredis");

const nodes = process.env.REDIS_NODES.split(" ").map((address) => {
  const [host, port] = address.split(":");
  return { host, port: Number(port) };
});
const client = new Cluster(nodes);
client.on("message", (_channel, message) => console.log(message));
client.subscribe("news").then(() => console.log("subscribed"));

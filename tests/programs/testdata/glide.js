// Valkey GLIDE's standalone client, or its cluster client if CLUSTER is set. If FAILOVER is set, the
// client also writes after asking for a failover.
const { Batch, ClusterBatch, GlideClient, GlideClusterClient, Logger, Script } = require("@valkey/valkey-glide");

async function main() {
  Logger.init("off");
  const addresses = process.env.REDIS_NODES.split(" ").map((address) => {
    const [host, port] = address.split(":");
    return { host, port: Number(port) };
  });
  const [Client, Transaction] = process.env.CLUSTER ? [GlideClusterClient, ClusterBatch] : [GlideClient, Batch];
  const options = { addresses, requestTimeout: 30000, advancedConfiguration: { connectionTimeout: 30000 } };
  const client = await Client.createClient(options);
  await client.del(["n"]);
  console.log("transaction", (await client.exec(new Transaction(true).incr("n").incr("n"), true)).join(" "));
  console.log("script", String(await client.invokeScript(new Script("return redis.call('INCR', KEYS[1])"), { keys: ["n"] })));
  const reader = await Client.createClient({ ...options, readFrom: "preferReplica" });
  while ((await reader.get("n")) !== "3"); // a Redis replica may lag
  console.log("replica 3");
  if (process.env.FAILOVER) {
    await client.customCommand(["SENTINEL", "FAILOVER", "mymaster"]);
  }
  console.log("write", String(await client.incr("n")));
  process.exit(0);
}

main();

// Three socket.io servers, each with one client and its own Redis address, see each other's sockets.
const { Server } = require("socket.io");
const { createAdapter } = require("@socket.io/redis-adapter");
const { io } = require("socket.io-client");
const { createClient } = require("redis");

async function start(address) {
  const publisher = createClient({ url: `redis://${address}` });
  const subscriber = publisher.duplicate();
  await Promise.all([publisher.connect(), subscriber.connect()]);
  const server = new Server(0, { adapter: createAdapter(publisher, subscriber, { requestsTimeout: 60000 }) });
  await subscriber.ping(); // the adapter does not wait for its subscriptions
  const client = io(`http://127.0.0.1:${server.httpServer.address().port}`);
  client.on("question", (answer) => answer("here"));
  await new Promise((done) => client.on("connect", done));
  return server;
}

async function main() {
  const servers = await Promise.all(process.env.REDIS_NODES.split(" ").map(start));
  const ask = async (name, count) => console.log(name, ...(await Promise.all(servers.map(count))).map(String));
  await ask("servers", (server) => server.of("/").adapter.serverCount());
  await ask("sockets", async (server) => (await server.fetchSockets()).length);
  await ask("answers", async (server) => (await server.timeout(60000).emitWithAck("question")).length);
  process.exit(0);
}

main();

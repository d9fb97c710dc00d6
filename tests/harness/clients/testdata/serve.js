// What the drivers for Node.js share: their command line, and their talk with the harness.
const readline = require('node:readline');

const [library, mode, db, prefix, ...addrs] = process.argv.slice(2);
const nodes = addrs.map((addr) => ({ host: addr.split(':')[0], port: Number(addr.split(':')[1]) }));
const script = "return redis.call('INCRBY', KEYS[1], ARGV[1])";
const say = (...words) => console.log(words.flat().join(' '));

// serve writes each number that the harness sends, and tells how it went.
async function serve(write) {
  say('ready');
  for await (const number of readline.createInterface({ input: process.stdin })) {
    try {
      await write(number);
      say('ok');
    } catch (error) {
      say('error', String(error).replaceAll('\n', ' '));
    }
  }
  process.exit();
}

say('version', require(`${process.env.NODE_PATH}/${library}/package.json`).version); // not every library exports this file
module.exports = { library, mode, db: Number(db), prefix, nodes, script, say, serve };

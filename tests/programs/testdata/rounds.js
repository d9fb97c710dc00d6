// What the applications of search_test.go share.
const { createInterface } = require("node:readline");

const topics = ["apples", "boats", "clouds", "drums", "eagles", "forests", "glaciers", "harbors"];

// The embedding of a text counts the topics in it.
const embed = (text) => topics.map((topic) => text.split(topic).length - 1 + 0.01);
const embeddings = { embedQuery: async (text) => embed(text), embedDocuments: async (texts) => texts.map(embed) };

const range = (count) => Array.from({ length: count }, (_, n) => n);

// serve calls work(n) for each line of input. check(count) runs on the data of an earlier start, and after each round.
async function serve(work, check) {
  let done = Number(process.argv[2]);
  if (done > 0) await check(done);
  for await (const _ of createInterface({ input: process.stdin })) {
    await work(done++);
    await check(done);
    console.log(done);
  }
  process.exit(0);
}

module.exports = { embeddings, range, serve, topics };

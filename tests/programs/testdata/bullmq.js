// BullMQ's usual work. Prints what became of the jobs.
const { FlowProducer, Queue, QueueEvents, Worker } = require("bullmq");

const { connection, prefix } = require("./connect.js")();
const options = { connection, prefix };
const pause = (ms) => new Promise((done) => setTimeout(done, ms));

// open makes a queue, and a function that waits for the results of its jobs.
async function open(name) {
  const queue = new Queue(name, options);
  const events = new QueueEvents(name, options);
  await events.waitUntilReady();
  const results = (jobs) => Promise.all(jobs.map((job) => job.waitUntilFinished(events, 60000)));
  return { queue, results };
}

async function work(job) {
  switch (job.name) {
    case "square":
      return job.data * job.data;
    case "shaky":
      if (job.attemptsMade < 2) throw new Error("not yet");
      return job.attemptsMade;
    case "sum":
      return Object.values(await job.getChildrenValues()).reduce((sum, value) => sum + value, 0);
    default:
      return job.name;
  }
}

// Jobs that run at once, by priority, later, again after a failure, and a parent after its children.
async function jobs() {
  const { queue, results } = await open("jobs");
  await queue.pause();
  const ordered = [];
  for (const [name, priority] of [["last", 3], ["first", 1], ["second", 2]]) {
    ordered.push(await queue.add(name, {}, { priority }));
  }
  const done = [];
  const worker = new Worker("jobs", (job) => work(job).finally(() => done.push(job.name)), options);
  await queue.resume();
  await results(ordered);
  console.log("by priority", ...done);

  const squares = await queue.addBulk([1, 2, 3, 4].map((data) => ({ name: "square", data })));
  console.log("squares", ...(await results(squares)));

  const begun = Date.now();
  await results([await queue.add("later", {}, { delay: 1000 })]);
  console.log("later", Date.now() - begun >= 1000);

  console.log("after failures", ...(await results([await queue.add("shaky", {}, { attempts: 3, backoff: 100 })])));

  const children = [5, 6].map((data) => ({ name: "square", queueName: "jobs", data }));
  const flow = await new FlowProducer(options).add({ name: "sum", queueName: "jobs", children });
  console.log("parent", ...(await results([flow.job])));
  console.log("done", (await queue.getJobCounts("completed")).completed);
  await worker.close();
}

// A worker that takes two jobs in half a second, and jobs that come by the clock.
async function pace() {
  const { queue, results } = await open("pace");
  const times = [];
  // A job is requested before the limiter's window opens, however late it then runs.
  const record = async (job) => times.push({ requested: job.processedOn, ran: Date.now() });
  const slow = new Worker("pace", record, { ...options, limiter: { max: 2, duration: 500 } });
  await results(await queue.addBulk([1, 2, 3, 4, 5].map((data) => ({ name: "slow", data }))));
  console.log("two at a time", times[4].ran - times[0].requested >= 900);
  await slow.close();

  let ticks = 0;
  await queue.upsertJobScheduler("clock", { every: 200 }, { name: "tick" });
  const clock = new Worker("pace", async () => ticks++, options);
  while (ticks < 3) await pause(50);
  console.log("scheduler", await queue.removeJobScheduler("clock"));
  await clock.close();
}

// What a dashboard does with jobs.
async function control() {
  const { queue } = await open("control");
  const once = { delay: 60000, deduplication: { id: "only" } };
  const job = await queue.add("one", 1, once);
  console.log("deduplicated", (await queue.add("one", 2, once)).id === job.id);
  await job.updateData(3);
  await job.updateProgress(50);
  await job.log("half");
  const seen = await queue.getJob(job.id);
  console.log("seen", seen.data, seen.progress, ...(await queue.getJobLogs(job.id)).logs);
  await job.promote();
  console.log("promoted", await job.getState());
  await job.remove();
  await queue.addBulk([1, 2, 3].map((data) => ({ name: "many", data })));
  await queue.drain();
  console.log("drained", await queue.count());
  await queue.obliterate();
  console.log("left", (await connection.keys(`${prefix}:control:*`)).length);
}

jobs().then(pace).then(control).then(() => process.exit(0));

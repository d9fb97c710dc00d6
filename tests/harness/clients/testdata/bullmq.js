// The driver for BullMQ. Each number is a job, whose worker does the write.
const { Queue, QueueEvents, Worker } = require('bullmq');
const Redis = require('ioredis');
const { db, prefix, nodes, serve } = require('./serve.js');

const logErrors = (emitter) => emitter.on('error', (error) => console.error(String(error)));

async function main() {
  const connection = logErrors(new Redis({ ...nodes[0], db, maxRetriesPerRequest: null }));
  const options = { connection, prefix }; // the prefix has a hash tag
  const queue = logErrors(new Queue('numbers', options));
  const events = logErrors(new QueueEvents('numbers', { ...options, lastEventId: '0' }));
  const worker = logErrors(new Worker('numbers', (job) => connection.rpush(prefix + 'writes', job.data.number), options));
  await Promise.all([queue, events, worker].map((part) => part.waitUntilReady()));
  await serve(async (number) => (await queue.add('write', { number })).waitUntilFinished(events));
}

main();

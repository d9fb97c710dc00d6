// Keeps a stream of pub/sub messages open, and holds the latest of them.

import { decode, isError, stream } from './api.js';
import { toText } from './bytes.js';
import { Failure } from './failure.js';

/**
 * @import { EncodedReply, Reply } from './api.js'
 * @typedef {{name: string, pattern: boolean, active: boolean}} Subscription
 * @typedef {{time: number, pattern?: Reply, channel: Reply, payload: Reply, notice?: undefined} | {time: number, notice: string}} Entry
 * @typedef {{time: number, pattern?: EncodedReply, channel: EncodedReply, payload: EncodedReply}} EncodedMessage
 * @typedef {{replies?: EncodedReply[], messages?: EncodedMessage[], skipped?: number}} Line
 */

// These match the server's limits.
export const maxEntries = 500;
const maxSubscriptions = 32;
const maxNameBytes = 1024;

const retryDelay = 1000;
const maxRetryDelay = 8000;

/** A Subscriber emits "change" whenever one of its fields changes. */
export class Subscriber extends EventTarget {
  /** @type {Subscription[]} */
  subscriptions = [];
  /** @type {Entry[]} */
  entries = []; // oldest first
  received = 0; // messages since the last clear, including those that were discarded
  /** @type {{name: string, reason: string} | null} */
  refusal = null; // the last subscription that the server refused
  /** @type {string | null} */
  problem = null; // why the stream is down
  #connection = new AbortController();
  #interrupted = false; // there was a stream before, so messages may have been missed

  /** live reports whether all subscriptions are in effect. */
  get live() {
    return this.subscriptions.length > 0 && this.subscriptions.every((s) => s.active);
  }

  /** @type {(name: string, pattern: boolean) => void} */
  add(name, pattern) {
    if (this.subscriptions.some((s) => s.name === name && s.pattern === pattern)) throw new Error('You have this subscription already.');
    if (this.subscriptions.length >= maxSubscriptions) throw new Error(`The console allows ${maxSubscriptions} subscriptions. Use a pattern.`);
    if (name.length > maxNameBytes) throw new Error(`The console allows names of up to ${maxNameBytes} bytes.`);
    this.subscriptions.push({ name, pattern, active: false });
    this.refusal = null;
    this.connect();
  }

  /** @param {Subscription} subscription */
  remove(subscription) {
    this.subscriptions = this.subscriptions.filter((s) => s !== subscription);
    this.connect();
  }

  clear() {
    [this.entries, this.received] = [[], 0];
    this.#notify();
  }

  /** connect replaces the stream, and reconnects until disconnect is called. */
  async connect() {
    this.disconnect();
    this.#connection = new AbortController();
    const { signal } = this.#connection;
    this.#interrupted &&= this.subscriptions.length > 0;
    this.#notify();
    for (let delay = retryDelay; !signal.aborted && this.subscriptions.length > 0; delay = Math.min(2 * delay, maxRetryDelay)) {
      const problem = await this.#listen(signal).then(() => 'The connection was closed.', (error) => error.message);
      if (signal.aborted) return;
      if (this.live) delay = retryDelay;
      this.#deactivate(problem);
      this.#notify();
      await new Promise((resolve) => setTimeout(resolve, delay));
    }
  }

  disconnect() {
    this.#connection.abort();
    this.#deactivate(null);
  }

  /** @param {string | null} problem */
  #deactivate(problem) {
    this.problem = problem;
    for (const s of this.subscriptions) s.active = false;
  }

  /** @param {AbortSignal} signal */
  #listen(signal) {
    const unanswered = [...this.subscriptions];
    const request = { subscriptions: unanswered.map(({ name, pattern }) => ({ name: btoa(name), pattern })) };
    return stream('subscribe', request, signal, (/** @type {Line} */ { replies = [], messages = [], skipped = 0 }) => {
      for (const [i, subscription] of unanswered.splice(0, replies.length).entries()) this.#answer(subscription, decode(replies[i]));
      if (replies.length > 0 && unanswered.length === 0) this.#established();
      this.received += skipped + messages.length;
      this.#append(messages.map((m) => ({ time: m.time, pattern: m.pattern && decode(m.pattern), channel: decode(m.channel), payload: decode(m.payload) })));
      this.#notify();
    });
  }

  /**
   * answer drops a refused subscription, because retrying it would flood ACL LOG. It throws an error that may pass.
   * @type {(subscription: Subscription, reply: Reply) => void}
   */
  #answer(subscription, reply) {
    subscription.active = !isError(reply);
    if (subscription.active) return;
    if (!/^(NOPERM|ERR) /.test(reply.bytes)) throw new Failure(toText(reply.bytes));
    this.refusal = { name: subscription.name, reason: toText(reply.bytes) };
    this.subscriptions = this.subscriptions.filter((s) => s !== subscription);
  }

  #established() {
    if (this.subscriptions.length === 0) this.disconnect();
    else if (this.#interrupted && !this.entries.at(-1)?.notice) this.#append([{ time: Date.now(), notice: 'Subscribed again. Messages may be missing here.' }]);
    this.#interrupted = this.subscriptions.length > 0;
    this.problem = null;
  }

  /** @param {Entry[]} entries */
  #append(entries) {
    this.entries = [...this.entries, ...entries].slice(-maxEntries);
  }

  #notify() {
    this.dispatchEvent(new Event('change'));
  }
}

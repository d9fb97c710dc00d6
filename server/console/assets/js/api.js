// Talks to the node that served the page. URLs are relative, so a proxy may add a path prefix.

import { fromText, toText } from './bytes.js';
import { confirmCommands } from './dialog.js';
import { Failure, toFailure } from './failure.js';

/**
 * @typedef {(string | number)[]} Command The strings are byte strings.
 * @typedef {{db?: number, confirmed?: boolean, timeout?: number}} Options
 * @typedef {{type: string, bytes: string, items: Reply[], omitted: number}} Reply type is RESP3's first byte.
 * @typedef {{type: string, bytes?: string, items?: EncodedReply[], omitted?: number}} EncodedReply
 * @typedef {Reply[] & {millis: number}} Replies millis is the round trip.
 * @typedef {{user: string, node: string, routes?: boolean}} Identity
 */

/** connection emits "lost" and "found" for the node, and "unauthorized" when the session ends. */
export const connection = new EventTarget();

// The token is not a cookie: browsers send cookies to every port of a host, and with forged requests.
const tokenKey = `raftkv.session:${location.pathname}`;
export const hasToken = () => sessionStorage.getItem(tokenKey) !== null;

const queryTimeout = 15_000;
const actionTimeout = 130_000; // longer than the server's
const streamTimeout = 20_000; // longer than the server's heartbeat

/** @type {(endpoint: string, body: object, signal: AbortSignal) => Promise<Response>} */
const send = (endpoint, body, signal) => fetch(`console/api/${endpoint}`, {
  method: 'POST',
  headers: { 'Content-Type': 'application/json', 'Console-Session': sessionStorage.getItem(tokenKey) ?? 'none' },
  body: JSON.stringify(body),
  signal,
});

/** @type {(endpoint: string, body?: object, timeout?: number) => Promise<any>} */
async function post(endpoint, body = {}, timeout = queryTimeout) {
  let response, result;
  try {
    response = await send(endpoint, body, AbortSignal.timeout(timeout));
    result = await response.json(); // fails on a proxy's error page
  } catch {
    connection.dispatchEvent(new Event('lost'));
    throw new Failure('The node did not answer. If this was a change, it may or may not have been applied.', 'offline');
  }
  connection.dispatchEvent(new Event('found'));
  if (response.ok) return result;
  throw refusal(endpoint, response, result);
}

/**
 * refusal returns the Failure for a response with an error status, and reports the end of the session.
 * @type {(endpoint: string, response: Response, result: {error?: string}) => Failure}
 */
function refusal(endpoint, response, result) {
  if (response.status === 401 && endpoint !== 'login') {
    sessionStorage.removeItem(tokenKey);
    connection.dispatchEvent(new Event('unauthorized'));
  }
  return Object.assign(new Failure(result.error ?? `HTTP status ${response.status}`), { status: response.status });
}

/**
 * stream calls receive with each line of a response, parsed as JSON. It returns when the response ends or
 * falls silent, the node is unreachable, or signal is aborted. It throws a refusal.
 * @type {(endpoint: string, body: object, signal: AbortSignal, receive: (line: any) => void) => Promise<void>}
 */
export async function stream(endpoint, body, signal, receive) {
  const request = new AbortController();
  let watchdog = 0;
  /** @type {<T>(promise: Promise<T>) => Promise<T | null>} */
  const next = (promise) => {
    clearTimeout(watchdog);
    watchdog = setTimeout(() => request.abort(), streamTimeout);
    return promise.catch(() => null);
  };
  try {
    const response = await next(send(endpoint, body, AbortSignal.any([signal, request.signal])));
    if (!response) return;
    if (!response.ok) throw refusal(endpoint, response, await next(response.json()) ?? {});
    if (!response.body) return;
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    let rest = '';
    for (let chunk = await next(reader.read()); chunk && !chunk.done; chunk = await next(reader.read())) {
      const lines = chunk.value.split('\n');
      lines[0] = rest + lines[0];
      rest = lines.pop() ?? '';
      for (const line of lines) if (!signal.aborted) receive(JSON.parse(line));
    }
  } finally {
    clearTimeout(watchdog);
    request.abort();
  }
}

/** @type {() => Promise<Identity>} */
export const session = () => post('session', {}, 4000);

/** @type {(user: string, password: string) => Promise<Identity>} */
export async function login(user, password) {
  const identity = await post('login', { user, password });
  sessionStorage.setItem(tokenKey, identity.token);
  return identity;
}

export async function logout() {
  await post('logout').catch(() => {}); // an unreachable node lets the session expire
  sessionStorage.removeItem(tokenKey);
}

/**
 * pipeline runs commands and returns their replies. Unless confirmed is set, it asks before destructive
 * commands run.
 * @type {(commands: Command[], options?: Options) => Promise<Replies>}
 */
export async function pipeline(commands, { db = 0, confirmed = false, timeout } = {}) {
  const request = { db, confirmed, commands: commands.map((args) => args.map((arg) => btoa(String(arg)))) };
  const start = performance.now();
  const { replies, warnings } = await post('run', request, timeout);
  if (!warnings) return Object.assign(replies.map(decode), { millis: performance.now() - start });
  if (!await confirmCommands(commands, warnings, db)) throw new Failure('Canceled. Nothing was run.', 'canceled');
  return pipeline(commands, { db, confirmed: true, timeout });
}

/**
 * act is like pipeline, for commands that may take long.
 * @type {typeof pipeline}
 */
export const act = (commands, options) => pipeline(commands, { ...options, timeout: actionTimeout });

/**
 * decode converts a reply from its form in JSON.
 * @type {(reply: EncodedReply) => Reply}
 */
export function decode({ type, bytes = '', items = [], omitted = 0 }) {
  return { type, bytes: atob(bytes), items: items.map(decode), omitted };
}

/** @type {(reply: Reply) => boolean} */
export const isError = (reply) => reply.type === '-' || reply.type === '!';

/**
 * value converts a reply to a byte string, number, array or null. It throws an error reply.
 * @type {(reply: Reply) => any}
 */
export function value(reply) {
  if (isError(reply)) throw new Failure(toText(reply.bytes));
  if (reply.omitted) throw new Failure('The reply is too large for the console. Use redis-cli.');
  if ('*~%>'.includes(reply.type)) return reply.items.map(value);
  if (reply.type === '_') return null;
  return reply.type === ':' ? Number(reply.bytes) : reply.bytes;
}

/** Truncated stands for a string that did not fit in the response. */
export class Truncated {
  /** @param {string} bytes */
  constructor(bytes) {
    this.bytes = bytes;
  }
}

/**
 * partial is like value, but accepts truncated strings.
 * @type {(reply: Reply) => any}
 */
export function partial(reply) {
  if (reply.type === '$' && reply.omitted) return new Truncated(reply.bytes);
  return reply.items.length && !reply.omitted ? reply.items.map(partial) : value(reply);
}

/**
 * optional is like value, but returns undefined for an error reply.
 * @type {(reply: Reply) => any}
 */
export const optional = (reply) => (isError(reply) ? undefined : value(reply));

/**
 * call runs one command and returns its value.
 * @type {(args: Command, options?: Options) => Promise<any>}
 */
export async function call(args, options) {
  return value((await pipeline([args], options))[0]);
}

/**
 * callJSON runs a command whose reply is JSON.
 * @type {(...words: (string | number)[]) => Promise<any>}
 */
export async function callJSON(...words) {
  return JSON.parse(toText(await call(words.map((word) => fromText(String(word))))));
}

/**
 * change runs writes and returns the last value. Several writes run as one transaction.
 * @type {(commands: Command[], options?: Options) => Promise<any>}
 */
export async function change(commands, options) {
  if (commands.length === 1) return value((await act(commands, options))[0]);
  // Without MULTI, the writes that follow it would run one by one.
  (await pipeline([['MULTI'], ['DISCARD']], options)).slice(0, 1).forEach(value);
  return (await act([['MULTI'], ...commands, ['EXEC']], options)).map(value).at(-1).at(-1);
}

/**
 * pairs turns [a, b, c, d] into [[a, b], [c, d]].
 * @type {(list: any[]) => [any, any][]}
 */
export const pairs = (list) => Array.from({ length: list.length >> 1 }, (_, i) => [list[2 * i], list[2 * i + 1]]);

/**
 * poll calls load now, and again interval milliseconds after each call ends, until signal is aborted.
 * It pauses in a hidden tab, and stops after a denial, which would otherwise flood ACL LOG.
 * @type {(options: {signal: AbortSignal, interval: number, load: () => unknown, fail: (error: Failure) => void}) => Promise<void>}
 */
export async function poll({ signal, interval, load, fail }) {
  while (!signal.aborted) {
    try {
      await load();
    } catch (error) {
      if (!(error instanceof Failure)) reportError(error);
      const failure = toFailure(error);
      if (!signal.aborted) fail(failure);
      if (failure.kind === 'denied') return;
    }
    await new Promise((resolve) => setTimeout(resolve, interval));
    await whenVisible();
  }
}

/** whenVisible waits while the tab is hidden. */
export async function whenVisible() {
  if (document.hidden) await new Promise((resolve) => document.addEventListener('visibilitychange', resolve, { once: true }));
}

// The frame around the views: navigation, routing, and the banner for a lost connection.

import * as api from './api.js';
import { Cluster, verdicts } from './cluster.js';
import { fill, focusFirst, h, patch } from './dom.js';
import { clock } from './format.js';
import { icon } from './icons.js';
import { toggleTheme } from './theme.js';
import { iconButton } from './ui.js';
import { backups } from './views/backups.js';
import { clients } from './views/clients.js';
import { commands } from './views/commands.js';
import { consumers } from './views/consumers.js';
import { groupScope } from './views/groups.js';
import { keys } from './views/keys.js';
import { overview } from './views/overview.js';
import { pubsub } from './views/pubsub.js';
import { search } from './views/search.js';
import { slow } from './views/slow.js';
import { topKeys } from './views/topkeys.js';
import { tree } from './views/tree.js';

/**
 * @import { Child } from './dom.js'
 * @import { IconName } from './icons.js'
 */

/**
 * A view gets a Context and returns its elements.
 * @typedef {object} Context
 * @property {AbortSignal} signal is aborted when the user leaves the view
 * @property {Cluster} cluster
 * @property {api.Identity} identity
 * @property {Record<string, any>} state lasts until the user logs out
 * @property {(handler: (query: URLSearchParams) => void) => void} onQuery
 */

/** @type {{path: string, title: string, icon: IconName, view: (context: Context) => Child, shows?: string}[]} */
const routes = [
  { path: '', title: 'Overview', icon: 'overview', view: overview },
  { path: 'keys', title: 'Keys', icon: 'key', view: keys, shows: 'keys' },
  { path: 'tree', title: 'Key tree', icon: 'tree', view: tree, shows: 'keys' },
  { path: 'consumers', title: 'Consumer groups', icon: 'stream', view: consumers, shows: 'keys' },
  { path: 'search', title: 'Search', icon: 'search', view: search, shows: 'keys' },
  { path: 'pubsub', title: 'Pub/sub', icon: 'broadcast', view: pubsub, shows: 'messages' },
  { path: 'commands', title: 'Commands', icon: 'terminal', view: commands, shows: 'keys' },
  { path: 'slow', title: 'Slow requests', icon: 'clock', view: slow },
  { path: 'top', title: 'Top keys', icon: 'ranking', view: topKeys },
  { path: 'clients', title: 'Clients', icon: 'plug', view: clients },
  { path: 'backups', title: 'Backups', icon: 'archive', view: backups },
];

/** @type {(options: {identity: api.Identity, signal: AbortSignal, leave: () => unknown}) => HTMLElement} */
export function shell({ identity, signal, leave }) {
  const cluster = new Cluster(signal);
  const main = h('main', { tabindex: -1 });
  const nav = h('nav', { 'aria-label': 'Views' }, routes.map((r) => h('a', { href: `#/${r.path}` }, icon(r.icon), r.title)));
  const status = h('.cluster-status', { role: 'status' });
  cluster.watch(signal, () => {
    const verdict = cluster.error ? null : verdicts[cluster.report?.verdict];
    patch(status, verdict && h('span.badge', { class: verdict.tone }, h('span.dot'), verdict.label));
  });
  route({ main, nav, signal, context: { cluster, identity } });
  return h('.shell',
    h('button.skip.button', { onclick: () => main.focus() }, 'Skip to content'),
    h('aside.sidebar',
      h('.brand', h('img', { src: 'console/icon.svg', alt: '', width: 24, height: 24 }), h('strong', 'RaftKV'), status),
      nav,
      h('.account',
        h('.who', h('strong', identity.user), h('span.muted', `on ${identity.node}`)),
        iconButton('theme', 'Switch between light and dark', toggleTheme),
        api.hasToken() ? iconButton('logout', 'Log out', leave) : iconButton('user', 'Log in as another user', leave))),
    h('.content', offlineBanner({ cluster, identity, signal }), main));
}

function route({ main, nav, signal, context }) {
  const states = new Map(routes.map((r) => [r, {}]));
  let current, view, onQuery;
  const navigate = (event) => {
    const [, path = '', query] = location.hash.match(/^#\/([^?]*)\??(.*)/) ?? [];
    const next = routes.find((r) => r.path === path) ?? routes[0];
    if (next !== current) {
      view?.abort();
      [current, view, onQuery] = [next, new AbortController(), null];
      document.title = `${next.title} · ${context.identity.node} · RaftKV`;
      routes.forEach((r, i) => { nav.children[i].ariaCurrent = r === next ? 'page' : null; });
      const scope = next.view !== overview && groupScope({ ...context, signal: view.signal }, next.shows); // the overview places its own
      fill(main, scope, next.view({ ...context, signal: view.signal, state: states.get(next), onQuery: (fn) => { onQuery = fn; } }));
      if (event) focusFirst(main, '[autofocus]', main, { preventScroll: true });
      scrollTo(0, 0);
    }
    onQuery?.(new URLSearchParams(query));
  };
  addEventListener('hashchange', navigate, { signal });
  signal.addEventListener('abort', () => view.abort());
  navigate();
}

/** @param {Pick<Context, 'cluster' | 'identity' | 'signal'>} context */
function offlineBanner({ cluster, identity, signal }) {
  const banner = h('.banner', { role: 'alert' });
  const link = (member) => h('a.button', { href: `${location.protocol}//${member.http}/`, rel: 'noreferrer' }, `Open ${member.id}`);
  api.connection.addEventListener('lost', () => {
    if (banner.firstChild) return;
    const others = cluster.report?.members.filter((m) => m.id !== identity.node && /^[\w.:[\]-]+$/.test(m.http)) ?? [];
    fill(banner, icon('plug'),
      h('p', h('strong', `${identity.node} does not answer.`), ` This page shows the state as of ${clock(cluster.report?.time ?? Date.now())}, and keeps retrying.`),
      h('.actions', others.map(link)));
  }, { signal });
  api.connection.addEventListener('found', () => fill(banner), { signal });
  // The heartbeat needs no permission, and has a short timeout.
  api.poll({ signal, interval: 3000, load: api.session, fail() {} });
  return banner;
}

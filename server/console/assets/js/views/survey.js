// The frame of the views that scan a database: the choice of the database and a prefix, and the progress.

import { escape, unescape } from '../bytes.js';
import { input } from '../dialog.js';
import { h, patch } from '../dom.js';
import * as format from '../format.js';
import { icon } from '../icons.js';
import { badge, button, bytesText, iconButton, keyLink, meter } from '../ui.js';
import { databaseSelect, queriedDatabase } from './databases.js';

/** @import { Context } from '../shell.js' */

const unaskedSteps = 100; // opening a view must not scan ten million keys
const renderInterval = 500; // rendering costs more than a step

/** surveyLink returns the URL of a view for the keys with a prefix. */
export const surveyLink = (path, db, prefix) => `#/${path}?${new URLSearchParams({ db: String(db), prefix: escape(prefix) })}`;

/** nameText shows a name from toName, without its first bytes. */
export function nameText({ bytes, whole }, from = 0) {
  const shown = bytes.slice(from);
  return bytesText(shown, whole ? 200 : Math.min(200, shown.length - 1));
}

/** nameLink is like nameText, and links to the key if its name is whole. */
export function nameLink(db, name, from) {
  if (!name.whole) return [h('span.clip', nameText(name, from)), badge('name too long')];
  return h('a.clip', { href: keyLink(db, name.bytes), title: escape(name.bytes.slice(0, 512)) }, nameText(name, from));
}

/**
 * survey keeps state.survey, which is {db, prefix, ...create(db, prefix)} and includes a Scan as scan. It
 * outlasts the view, but scans only while the view is open. survey calls render as the scan proceeds, and
 * returns {actions, filter, progress} for the view to place, and restart.
 * @param {Context} context
 */
export function survey({ signal, state, onQuery }, { path, create, render }) {
  const go = (db, prefix) => { location.hash = surveyLink(path, db, prefix); };
  const database = databaseSelect((db) => go(db, state.survey.prefix));
  const prefixInput = input('', { type: 'search', placeholder: 'Key prefix', 'aria-label': 'Key prefix' });
  const progress = h('.progress');
  let nextRender = 0;
  const update = () => {
    const { scan } = state.survey;
    patch(progress, describe(scan));
    if (scan.running && performance.now() < nextRender) return;
    render();
    nextRender = performance.now() + renderInterval;
  };

  function show(db, prefix, reuse) {
    const old = state.survey;
    old?.scan.removeEventListener('change', update);
    const kept = reuse && old?.db === db && old.prefix === prefix;
    if (!kept) {
      old?.scan.pause();
      state.survey = { db, prefix, ...create(db, prefix) };
    }
    const { scan } = state.survey;
    nextRender = 0;
    database.select(db);
    prefixInput.value = escape(prefix);
    scan.addEventListener('change', update, { signal });
    if (!kept) scan.run(unaskedSteps);
    else if (state.interrupted) scan.run();
    else update();
    state.interrupted = false;
  }

  onQuery((query) => {
    const last = query.size === 0 && state.survey; // the navigation's link returns to the last scan
    const [db, prefix] = last ? [last.db, last.prefix] : [queriedDatabase(query, 0), unescape(query.get('prefix') ?? '')];
    history.replaceState(null, '', surveyLink(path, db, prefix));
    show(db, prefix, true);
  });
  signal.addEventListener('abort', () => {
    state.interrupted = state.survey.scan.running;
    state.survey.scan.pause();
  });

  const restart = () => show(state.survey.db, state.survey.prefix, false);
  const onsubmit = (event) => {
    event.preventDefault();
    const prefix = unescape(prefixInput.value);
    if (prefix === state.survey.prefix) restart();
    else go(state.survey.db, prefix);
  };
  return {
    actions: [database.el, iconButton('refresh', 'Scan again', restart)],
    filter: h('form.search', { role: 'search', onsubmit }, icon('search'), prefixInput),
    progress,
    restart,
  };
}

function describe(scan) {
  const status = (text, tone) => h('span', { role: 'status' }, badge(text, tone));
  if (scan.finished) return [status('Complete', 'ok'), h('p.muted', `Scanned at ${format.clock(scan.finished)}.`)];
  const fraction = Math.min(0.99, scan.examined / scan.total);
  const extent = scan.total > 0 ? `about ${Math.floor(100 * fraction)}% of ${format.plural(scan.total, 'key')}` : `about ${format.plural(scan.examined, 'key')}`;
  return [
    scan.running ? status('Scanning', 'accent') : scan.error ? status('Stopped', 'bad') : status('Paused', 'warn'),
    h('p', h('strong', 'Partial figures: '), scan.examined ? `${extent} scanned.` : 'nothing scanned yet.', scan.total > 0 && meter(fraction, 'accent'),
      scan.error && scan.examined > 0 && h('span.reply-error', ` ${scan.error.kind === 'offline' ? 'The node does not answer.' : scan.error.message}`)),
    scan.running ? button('Pause', () => scan.pause()) : button('Continue', () => scan.run(Infinity))];
}

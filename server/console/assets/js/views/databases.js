// Selects a database.

import { optional, pipeline } from '../api.js';
import { fill, h } from '../dom.js';

const baseDatabases = 16;

/** queriedDatabase returns the database that a URL's query names, or fallback. */
export const queriedDatabase = (query, fallback) => (query.has('db') ? Math.max(0, parseInt(query.get('db'), 10) || 0) : fallback);

/**
 * databaseSelect returns {el, select}. It lists the databases of every cluster, and those others that
 * have keys or are passed to select. onchange gets the user's choice.
 */
export function databaseSelect(onchange) {
  const el = h('select.input', { 'aria-label': 'Database', onchange: () => onchange(Number(el.value)) });
  const listed = new Set();
  function list(numbers) {
    if (numbers.every((n) => listed.has(n))) return;
    const selected = el.value || '0';
    for (const n of numbers) listed.add(n);
    fill(el, [...listed].sort((a, b) => a - b).map((n) => h('option', { value: n }, `Database ${n}`)));
    el.value = selected;
  }
  list([...Array(baseDatabases).keys()]);
  pipeline([['INFO', 'keyspace']])
    .then(([reply]) => list([...String(optional(reply) ?? '').matchAll(/^db(\d+):/gm)].map((match) => Number(match[1]))))
    .catch(() => {}); // the view reports a lost connection
  return {
    el,
    select(db) {
      list([db]);
      el.value = db;
    },
  };
}

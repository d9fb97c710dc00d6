// Pages through keys, members or bytes. Only one page is in memory at a time.

import { h, patch } from '../dom.js';
import { iconButton } from '../ui.js';

export const pageSize = 100;

/** isLiteral reports whether a pattern matches only itself, so that a lookup can replace a scan. */
export const isLiteral = (pattern) => /^[^*?[\\]+$/.test(pattern);

/**
 * pager loads the page at start. load(position) returns a page whose next is the position of the
 * following page, or null. show(page, turned) displays it. pager returns {el, reload, stop}.
 */
export function pager({ start, load, show, fail, describe }) {
  const el = h('.pager');
  let trail = [start]; // the positions up to the current page
  let latest = 0;
  async function go(positions) {
    const request = ++latest;
    el.ariaBusy = 'true';
    try {
      const page = await load(positions.at(-1));
      if (request !== latest) return;
      const turned = positions !== trail;
      trail = positions;
      show(page, turned);
      // aria-disabled keeps the focus on the button when the last page is reached.
      const step = (name, label, to) => iconButton(name, label, () => to && go(to), { 'aria-disabled': to ? null : 'true' });
      patch(el, h('span.muted', { role: 'status' }, describe(page)), (trail.length > 1 || page.next !== null) && [
        h('span.muted', `Page ${trail.length}`),
        step('left', 'Previous page', trail.length > 1 && trail.slice(0, -1)),
        step('right', 'Next page', page.next !== null && [...trail, page.next])]);
    } catch (error) {
      if (request === latest) fail(error);
    } finally {
      if (request === latest) el.ariaBusy = null;
    }
  }
  go(trail);
  return { el, reload: () => go(trail), stop: () => { latest++; } };
}

/**
 * scanPage calls scan(cursor, count), which returns [cursor, items], until it has about a page. A
 * pattern may match rarely, so the steps grow, and the page ends after two seconds in any case.
 */
export async function scanPage(start, scan) {
  const deadline = performance.now() + 2000;
  const items = [];
  let [cursor, count] = [start, pageSize];
  do {
    const [next, found] = await scan(cursor, count);
    cursor = next;
    items.push(...found);
    if (found.length < pageSize / 4) count = Math.min(2 * count, 3200);
  } while (cursor !== '0' && items.length < pageSize * 0.8 && performance.now() < deadline);
  return { items, next: cursor === '0' ? null : cursor };
}

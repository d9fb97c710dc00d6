// One key: its facts, the actions on it, and its value.

import { change, optional, pipeline, value } from '../api.js';
import { escape, quote, unescape } from '../bytes.js';
import { field, form, input } from '../dialog.js';
import { fill, h } from '../dom.js';
import * as format from '../format.js';
import { icon } from '../icons.js';
import { typeLabel } from '../types.js';
import { badge, button, bytesText, copy, empty, failure, iconButton, loading, selectKey, toast } from '../ui.js';
import { collections, collectionValue } from './collections.js';
import { documentType, documentValue } from './document.js';
import { seriesType, seriesValue } from './series.js';
import { sketches, sketchValue } from './sketches.js';
import { stringValue } from './string.js';

export function keyDetail({ db, key, onListChange }) {
  const head = h('header.key-head');
  const body = h('.key-body', loading());
  const back = () => h('a.button.quiet.square.back', { href: `#/keys?db=${db}`, 'aria-label': 'Back to the list' }, icon('left'));
  const title = (...actions) => h('.key-title', back(), h('h2', bytesText(key, 1024)), h('.actions', actions));

  // refreshHead returns the key's type and length, or null if the key cannot be shown.
  async function refreshHead() {
    try {
      const facts = await loadFacts(db, key);
      if (facts) {
        fill(head, title(iconButton('copy', 'Copy the name, quoted for commands', () => copy(quote(key))), iconButton('refresh', 'Refresh the key', refresh)),
          h('.key-facts', describe(facts), h('.actions', button('Expiry', () => setExpiry(facts.ttl)), button('Rename', rename), button('Delete', remove, { kind: 'destructive' }))));
        return facts;
      }
      fill(body, empty('search', 'This key does not exist', 'It may have expired, or been deleted or renamed.'));
    } catch (error) {
      fill(body, failure(error));
    }
    fill(head, title(iconButton('refresh', 'Refresh the key', refresh)));
    return null;
  }

  async function refresh() {
    const facts = await refreshHead();
    if (!facts) return;
    if (facts.type === 'string') fill(body, stringValue({ db, key, onChange: refreshHead }));
    else if (collections[facts.type]) fill(body, collectionValue({ db, key, type: facts.type, onChange: refreshHead }));
    else if (facts.type === documentType) fill(body, documentValue({ db, key, onChange: refreshHead }));
    else if (facts.type === seriesType) fill(body, seriesValue({ db, key }));
    else if (sketches[facts.type]) fill(body, sketchValue({ db, key, type: facts.type }));
    else fill(body, empty('terminal', 'This type has no viewer', 'Read its value in ', h('a', { href: '#/commands' }, 'Commands'), '.'));
  }

  async function remove() {
    await change([['DEL', key]], { db });
    toast('Key deleted');
    onListChange();
    selectKey(db);
  }

  function rename() {
    const name = input(escape(key));
    const submit = async () => {
      const renamed = unescape(name.value);
      if (!await change([['RENAMENX', key, renamed]], { db, confirmed: true })) throw new Error('A key with this name exists.');
      onListChange();
      selectKey(db, renamed);
    };
    return form({ title: 'Rename key', action: 'Rename', submit }, field('New name', name, 'Write other bytes as \\xNN, and a backslash as \\\\.'));
  }

  function setExpiry(ttl) {
    const seconds = input(ttl > 0 ? ttl : '', { type: 'number', min: 1, step: 1, placeholder: 'Never' });
    const submit = async () => {
      await change([seconds.value ? ['EXPIRE', key, seconds.value] : ['PERSIST', key]], { db, confirmed: true });
      onListChange();
      await refreshHead();
    };
    return form({ title: 'Set expiry', action: 'Save', submit }, field('Delete the key after this many seconds', seconds, 'Leave it empty to keep the key.'));
  }

  fill(head, title());
  refresh();
  return [head, body];
}

async function loadFacts(db, key) {
  const [typeReply, ttl, memory] = await pipeline([['TYPE', key], ['TTL', key], ['MEMORY', 'USAGE', key]], { db });
  const type = value(typeReply);
  if (type === 'none') return null;
  const measure = type === 'string' ? 'STRLEN' : collections[type]?.length;
  const length = measure && optional((await pipeline([[measure, key]], { db }))[0]);
  return { type, ttl: optional(ttl), memory: optional(memory), length };
}

function describe({ type, ttl, memory, length }) {
  const [noun, nouns] = collections[type]?.noun ?? ['byte'];
  return h('ul', h('li', badge(typeLabel(type), 'accent')),
    length !== undefined && h('li', format.plural(length, noun, nouns)),
    memory > 0 && h('li', `${format.size(memory)} in memory`),
    ttl !== undefined && h('li', ttl < 0 ? 'No expiry' : `Expires in ${format.duration(ttl)}`));
}

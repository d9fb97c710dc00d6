// Help and completion for the command console, from COMMAND DOCS.

import { call, pairs } from '../api.js';
import { toText } from '../bytes.js';
import { fill, h } from '../dom.js';
import { badge, empty, failure, loading } from '../ui.js';

/** commandHelp returns {el, show, complete, blocks}. choose receives a command that the user picks. */
export function commandHelp(state, choose) {
  const body = h('.help-body', loading());
  /** @type {Map<string, any> | null} */
  let docs = null;
  let typed = '';
  const words = (text) => text.trimStart().toUpperCase().split(/\s+/);
  const find = (text) => {
    const [first, second] = words(text);
    const doc = docs?.get(`${first} ${second}`) ?? docs?.get(first);
    return doc?.container ? undefined : doc;
  };
  const matches = (text) => {
    const prefix = words(text).join(' ');
    return [...docs?.values() ?? []].filter((doc) => doc.name.startsWith(prefix) && doc.name.includes(' ') === prefix.includes(' '));
  };

  function show(text) {
    typed = text;
    if (!docs) return;
    const doc = find(text);
    const others = matches(text).filter((other) => other !== doc);
    fill(body, doc && describe(doc),
      others.length > 0 && h('ul.suggestions', others.map((other) => h('li',
        h('button', { type: 'button', tabindex: -1, onclick: () => choose(`${other.name} `) }, h('code', other.name), h('span.muted', other.summary))))),
      !doc && !others.length && empty('search', 'No such command'));
  }

  /** complete returns text extended to the longest unambiguous name, or null if it cannot grow. */
  function complete(text) {
    const names = text.trim() ? matches(text).map((doc) => `${doc.name} `) : [];
    let common = names[0] ?? '';
    while (!names.every((name) => name.startsWith(common))) common = common.slice(0, -1);
    return common.length > text.trimStart().length ? common : null;
  }

  state.docs ??= call(['COMMAND', 'DOCS']).then((reply) => new Map(flatten(reply).sort((a, b) => (a.name < b.name ? -1 : 1)).map((doc) => [doc.name, doc])));
  state.docs.then((loaded) => {
    docs = loaded;
    show(typed);
  }, (error) => {
    state.docs = null;
    fill(body, failure(error));
  });
  body.tabIndex = 0;
  return {
    el: h('section.card.help', h('header.card-head', h('h2', 'Reference')), body),
    show,
    complete,
    blocks: (text) => /\btimeout\b|\bBLOCK\b/.test(find(text)?.syntax ?? ''),
  };
}

const record = (list) => Object.fromEntries(pairs(list));

function flatten(reply) {
  return pairs(reply).flatMap(([name, fields]) => {
    const doc = record(fields);
    return [{
      name: name.replace('|', ' ').toUpperCase(),
      summary: toText(doc.summary ?? ''),
      complexity: toText(doc.complexity ?? ''),
      group: doc.group,
      replacement: doc.replaced_by,
      syntax: (doc.arguments ?? []).map(syntax).join(' '),
      container: Boolean(doc.subcommands),
    }, ...flatten(doc.subcommands ?? [])];
  });
}

function syntax(fields) {
  const { name, display_text: display = name, type, token, flags = [], arguments: children = [] } = record(fields);
  const optional = flags.includes('optional');
  let body = type === 'pure-token' ? '' : display;
  if (type === 'block') body = children.map(syntax).join(' ');
  if (type === 'oneof') body = children.map(syntax).join(' | ');
  if (type === 'oneof' && (!optional || token)) body = `<${body}>`;
  let text = [token, body].filter(Boolean).join(' ');
  if (flags.includes('multiple')) text += ` [${flags.includes('multiple_token') ? text : body} ...]`;
  return optional ? `[${text}]` : text;
}

function describe(doc) {
  return h('.command-doc',
    h('pre.snippet', h('strong', doc.name), doc.syntax.split(' ').map((word) => [' ', h('span', word)])),
    h('p', doc.summary),
    doc.replacement && h('p.muted', `Deprecated; use ${doc.replacement.replaceAll('`', '')}.`),
    h('p.muted', badge(doc.group), ' ', doc.complexity));
}

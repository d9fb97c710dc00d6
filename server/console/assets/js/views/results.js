// Shows the reply of FT.SEARCH with one column for each field.

import { pairs } from '../api.js';
import { escape, fromText, isText, toText } from '../bytes.js';
import { h } from '../dom.js';
import * as format from '../format.js';
import { split } from '../json.js';
import { bytesText, keyLink, wideTable } from '../ui.js';

const maxColumns = 24;
const maxRows = 1000;
const maxCellBytes = 200;

/** resultTable shows a reply, which is a Map. schema is a result of schemaFields, and may be empty. */
export function resultTable(reply, schema, millis) {
  const results = reply.get('results');
  const rows = results.slice(0, maxRows).map((result) => {
    const row = new Map(pairs(result));
    return { key: row.get('id'), score: row.get('score'), fields: new Map(pairs(row.get('extra_attributes') ?? []).flatMap(expand)) };
  });
  const fields = orderFields(rows, schema);
  const omissions = [
    results.length > maxRows && ` The console shows at most ${format.count(maxRows)} rows.`,
    fields.length > maxColumns && ` ${format.plural(fields.length - maxColumns, 'more field')} not shown; choose fields with RETURN.`];
  return [
    rows.length > 0 && wideTable('Results', [
      { title: 'Key', class: fields.length > 0 && 'narrow', cell: (row) => h('a.clip', { href: keyLink(0, row.key) }, bytesText(row.key)) },
      ...rows[0].score === undefined ? [] : [{ title: 'Score', class: 'number score', cell: (row) => toText(String([row.score].flat()[0])) }],
      ...fields.slice(0, maxColumns).map(column),
    ], rows),
    h('.card-foot', h('p.muted', { role: 'status' },
      `${format.count(rows.length)} of ${format.plural(reply.get('total_results'), 'match', 'matches')} in ${format.millis(millis)}.`, omissions))];
}

/**
 * expand returns a list of [name, value]. A JSON object, which arrives as the one field $, gets a field for each member.
 * @type {(field: [string, unknown]) => [string, unknown][]}
 */
function expand([name, content]) {
  if (name !== '$' || typeof content !== 'string') return [[name, content]];
  const roots = content.startsWith('[') ? split(content) : []; // from DIALECT 3, a value is wrapped in an array
  const json = roots.length === 1 ? roots[0].json : content;
  if (!json.startsWith('{"')) return [[name, content]];
  const unquote = (text) => (text.startsWith('"') ? fromText(JSON.parse(toText(text))) : text);
  try {
    return split(json).map((member) => [`$.${unquote(member.name)}`, unquote(member.json)]);
  } catch { // a hash may have a field named $
    return [[name, content]];
  }
}

/** orderFields returns the fields of all rows as {name, type}: those of the schema first, then the others as they appear. */
function orderFields(rows, schema) {
  const names = new Set(rows.flatMap((row) => [...row.fields.keys()]));
  const indexed = schema.flatMap(({ name, source, type }) => [name, source].filter((n) => names.delete(n)).map((n) => ({ name: n, type })));
  return [...indexed, ...[...names].map((name) => ({ name }))];
}

function column({ name, type }) {
  const cell = ({ fields }) => {
    if (fields.get(name) == null) return h('span.muted.absent', '–');
    const content = String(fields.get(name));
    return h('span.cell', type === 'VECTOR' && !isText(content) ? h('span.muted', `vector of ${format.size(content.length)}`) : bytesText(content, maxCellBytes));
  };
  return { title: escape(name.slice(0, 40)) + (name.length > 40 ? '…' : '') || '(empty)', class: type === 'NUMERIC' && 'number', cell };
}

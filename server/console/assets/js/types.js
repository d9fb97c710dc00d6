// Readable names for the value types. TYPE replies with the names of Redis's modules, such as MBbloom--.

const labels = new Map([
  ['string', 'String'],
  ['hash', 'Hash'],
  ['list', 'List'],
  ['set', 'Set'],
  ['zset', 'Sorted set'],
  ['stream', 'Stream'],
  ['ReJSON-RL', 'JSON'],
  ['TSDB-TYPE', 'Time series'],
  ['MBbloom--', 'Bloom filter'],
  ['MBbloomCF', 'Cuckoo filter'],
  ['CMSk-TYPE', 'Count-min'],
  ['TopK-TYPE', 'Top-K'],
  ['TDIS-TYPE', 't-digest'],
  ['trietype0', 'Suggestions'],
]);

/** typeNames lists the replies of TYPE. */
export const typeNames = [...labels.keys()];

/**
 * typeLabel returns a readable name for a reply of TYPE.
 * @type {(type: string) => string}
 */
export const typeLabel = (type) => labels.get(type) ?? type;

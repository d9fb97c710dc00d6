// Line icons on a 16 by 16 grid.

import { svg } from './dom.js';

/**
 * @import { Attributes } from './dom.js'
 * @typedef {keyof typeof paths} IconName
 */

const ring = 'M8 1.75a6.25 6.25 0 1 0 0 12.5a6.25 6.25 0 1 0 0-12.5';

const paths = {
  overview: 'M1.5 8.5h3l2-5.5l3 10l2-4.5h3',
  key: 'M5 8a3 3 0 1 0 0 6a3 3 0 1 0 0-6M7.2 8.8L13.5 2.5M11.5 4.5l2 2M9.5 6.5l1.5 1.5',
  tree: 'M2 3h7M4 3v9.5h3M4 7.75h3M9.5 7.75H14M9.5 12.5H14',
  stream: 'M1.5 8h5M6.5 8c3 0 2-4.5 5-4.5h3M6.5 8c3 0 2 4.5 5 4.5h3M6.5 8h8',
  broadcast: 'M8 7.25a.75.75 0 1 0 0 1.5a.75.75 0 1 0 0-1.5M5.5 5.5a3.5 3.5 0 0 0 0 5M10.5 5.5a3.5 3.5 0 0 1 0 5M3.4 3.4a6.5 6.5 0 0 0 0 9.2M12.6 3.4a6.5 6.5 0 0 1 0 9.2',
  ranking: 'M2.5 3.5h11M2.5 8h7.5M2.5 12.5h4',
  terminal: 'M2.5 4l4 4l-4 4M8.5 12.5h5',
  clock: `${ring}M8 4.75V8l2.25 1.5`,
  plug: 'M5.5 1.5v3M10.5 1.5v3M3.5 4.5h9V7a4.5 4.5 0 0 1-9 0zM8 11.5v3',
  archive: 'M2 3h12v3H2zM3 6v7.5h10V6M6.5 9h3',
  database: 'M2.75 4c0-3 10.5-3 10.5 0s-10.5 3-10.5 0v8c0 3 10.5 3 10.5 0V4M2.75 8c0 3 10.5 3 10.5 0',
  crown: 'M2 4.5l3 3l3-4.5l3 4.5l3-3l-1.25 8h-9.5z',
  user: 'M8 2.25a2.75 2.75 0 1 0 0 5.5a2.75 2.75 0 1 0 0-5.5M2.75 14c.5-5 10-5 10.5 0',
  lock: 'M3.5 7h9v7h-9zM5.5 7V4.5a2.5 2.5 0 0 1 5 0V7',
  ok: `${ring}M5.25 8.25l2 2l3.5-4.25`,
  warning: 'M8 2l6.5 11.5h-13zM8 6.5v3M8 11.5v.01',
  error: `${ring}M5.75 5.75l4.5 4.5M10.25 5.75l-4.5 4.5`,
  info: `${ring}M8 7.5v3.5M8 5.1v.01`,
  theme: `${ring}v12.5M8 5h5.4M8 8h6.2M8 11h5.4`,
  logout: 'M6.5 2.5h-4v11h4M6.5 8h7.5M11 5l3 3l-3 3',
  search: 'M7 2.5a4.5 4.5 0 1 0 0 9a4.5 4.5 0 1 0 0-9M10.5 10.5L14 14',
  plus: 'M8 3v10M3 8h10',
  close: 'M4 4l8 8M12 4l-8 8',
  edit: 'M2.5 13.5l.75-3.25L11 2.5L13.5 5l-7.75 7.75zM9.5 4l2.5 2.5',
  trash: 'M2.5 4h11M6 4V2h4v2M4 4l.5 10h7L12 4M6.75 7v4M9.25 7v4',
  copy: 'M5.5 5.5h8v8h-8zM10.5 3V2.5h-8v8H3',
  download: 'M8 2v8.5M4.5 7L8 10.5L11.5 7M2.5 13.5h11',
  refresh: 'M13.5 8a5.5 5.5 0 1 1-1.9-4.15L13.5 5.5M13.5 2v3.5H10',
  left: 'M10 3.5L5.5 8l4.5 4.5',
  right: 'M6 3.5L10.5 8L6 12.5',
};

/** @type {(name: IconName, attributes?: Attributes) => SVGElement} */
export function icon(name, attributes) {
  return svg('svg.icon', { viewBox: '0 0 16 16', width: 16, height: 16, 'aria-hidden': 'true', ...attributes }, svg('path', { d: paths[name] }));
}

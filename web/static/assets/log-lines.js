// How the lines of a log are worded, and where they are in its list.
import { millis } from './format.js';

// SOURCES has each source's word in a line, and its name in the filter.
export const SOURCES = {
  APP: ['app', 'Output'],
  RTR: ['request', 'Requests'],
  CELL: ['lattice', 'Starts and stops'],
  HEALTH: ['health', 'Health checks'],
  LOG: ['notice', 'Missing lines'],
};

export const sourceWord = (source) => SOURCES[source]?.[0] ?? source.toLowerCase();

// CONTROL_SEQUENCE matches what sets a terminal's colours or moves its cursor, a link or title, or another
// escape sequence (ECMA-48, sections 5.4 and 8.3.89, and ECMA-35, section 13).
const CONTROL_SEQUENCE = /\x1b(\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b]*(\x07|\x1b\\)|[ -/]*[0-~])/g;

// plain returns a program's output without its control sequences.
export const plain = (text) => text.replace(CONTROL_SEQUENCE, '');

// textOf returns what the list shows of a line. The rest of a request is in the line's details.
/** @param {API.LogLine} line */
export function textOf({ request, text }) {
  if (!request) return plain(text);
  const took = request.duration < 0 ? '' : ` in ${millis(request.duration * 1000)}`;
  return `${request.method} ${request.path} → ${request.status}${took}`;
}

export const ROW = 20; // pixels, as in the style sheet
const MAX_ROWS = 8; // of a wrapped text; the line's details have all of it

// rowsOf returns how many rows of a monospace font a text needs. Tabs, East Asian characters and emoji are two columns wide.
function rowsOf(text, columns) {
  const start = text.slice(0, MAX_ROWS * columns);
  const width = start.length + (start.match(/[\t\u2e80-\ud7ff\uf900-\uffef]/g)?.length ?? 0);
  return Math.min(Math.max(1, Math.ceil(width / columns)), MAX_ROWS);
}

// topsOf returns where each line begins, followed by where the last one ends, in pixels. Given a number of columns, a
// line has a row for its time and source, and its text is wrapped below that. Otherwise it is one row.
/** @param {API.LogLine[]} lines */
export function topsOf(lines, columns) {
  const tops = [0];
  for (const l of lines) tops.push(tops.at(-1) + ROW * (columns ? 1 + rowsOf(textOf(l), columns) : 1));
  return tops;
}

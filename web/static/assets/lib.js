// Preact and htm, under the names that the other modules use.
import { h, htm } from './vendor/htm-preact.js';

export { render, useState, useEffect, useLayoutEffect, useRef, useMemo } from './vendor/htm-preact.js';

const prepared = new WeakMap();

// `error && html…` is an empty text once the error is cleared. Preact would match that with the space after it, lose its
// place among the siblings, and replace them along with their focus and state. null keeps the place.
const emptyToNull = (child) => (child === '' ? null : child);
const build = htm.bind((type, props, ...children) => h(type, props, ...children.map(emptyToNull)));

// html is htm's template tag, except that a line break between two words, elements or values is a space, as in HTML.
// htm drops it, so words would run together wherever Prettier wraps a line. A line break at the start or end of an
// element is still dropped.
export function html(strings, ...values) {
  if (!prepared.has(strings)) prepared.set(strings, joinLines(strings));
  const roots = build(prepared.get(strings), ...values);
  return Array.isArray(roots) ? roots.map(emptyToNull) : roots;
}

function joinLines(strings) {
  return strings
    .join('\0')
    .replace(/^\s*\n\s*|\s*\n\s*(?=$|<\/)/g, '')
    .replace(/(<(?!\/)[^<>]*[^/<>]>)\s*\n\s*/g, '$1') // after an opening tag
    .replace(/\s*\n\s*/g, ' ')
    .split('\0');
}

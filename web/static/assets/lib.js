// Preact and htm, under the names that the other modules use.
import { html as htm } from './vendor/htm-preact.js';

export { render, useState, useEffect, useLayoutEffect, useRef, useMemo } from './vendor/htm-preact.js';

const prepared = new WeakMap();

// html is htm's template tag, except that a line break between two words, elements or values is a space, as in HTML.
// htm drops it, so words would run together wherever Prettier wraps a line. A line break at the start or end of an
// element is still dropped.
export function html(strings, ...values) {
  if (!prepared.has(strings)) prepared.set(strings, joinLines(strings));
  return htm(prepared.get(strings), ...values);
}

function joinLines(strings) {
  return strings
    .join('\0')
    .replace(/^\s*\n\s*|\s*\n\s*(?=$|<\/)/g, '')
    .replace(/(<(?!\/)[^<>]*[^/<>]>)\s*\n\s*/g, '$1') // after an opening tag
    .replace(/\s*\n\s*/g, ' ')
    .split('\0');
}

// What a page shows of its data, kept in the query of its address, so that a link or the Back button shows the same.
import { html, useEffect, useRef, useState } from './lib.js';
import { moment } from './format.js';

// useView returns the query of the page's address, and a function that changes parts of it.
/** @returns {[URLSearchParams, (parts: object) => void]} */
export function useView() {
  const [, set] = useState(),
    refresh = () => set(location.search);
  useEffect(() => {
    addEventListener('popstate', refresh);
    return () => removeEventListener('popstate', refresh);
  }, []);
  return [
    new URLSearchParams(location.search),
    (parts) => {
      const url = new URL(location.href);
      for (const [key, values] of Object.entries(parts)) {
        url.searchParams.delete(key);
        for (const v of [values].flat()) if (v !== '') url.searchParams.append(key, v);
      }
      history.replaceState(history.state, '', url);
      refresh();
    },
  ];
}

// TimeField edits the time with the given name in a view.
export function TimeField({ label, name, view, change }) {
  const field = useRef();
  const text = view.has(name) ? moment(view.get(name)).replace(' ', 'T') : '';
  useEffect(() => {
    const isTyping = document.activeElement === field.current;
    if (!isTyping) field.current.value = text;
  }, [text]);
  return html`<label class="muted small">
    ${label}<input
      type="datetime-local"
      step="1"
      aria-label=${label}
      ref=${field}
      onChange=${(e) => change({ [name]: new Date(e.target.value).toJSON() ?? '' })}
    />
  </label>`;
}

// addressOf returns a path with a query. A part can be a list of values, and empty values are left out.
export function addressOf(path, parts) {
  const pairs = Object.entries(parts).flatMap(([key, values]) => [values].flat().map((value) => [key, value]));
  return `${path}?${new URLSearchParams(pairs.filter(([, value]) => value))}`;
}

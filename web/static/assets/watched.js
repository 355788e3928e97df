// A value that the brain sends again whenever it changes.
import { useEffect, useState } from './lib.js';
import { follow, get } from './api.js';
import { poll } from './poll.js';

// useWatched returns the newest value of a path, undefined at first, and the state
// of the connection: 'connecting', 'live', 'lost', or an error message.
/**
 * @template {string} P
 * @param {Path<'GET', P>} path
 * @returns {[Streamed<'GET', P> | undefined, string]}
 */
export function useWatched(path) {
  const [value, set] = useState(),
    [state, setState] = useState('connecting');
  useEffect(() => {
    const ctl = new AbortController();
    set(undefined);
    follow(
      () => /** @type {typeof path} */ (path + '?watch=true'),
      ctl.signal,
      (list) => set(list.at(-1)),
      setState,
    );
    return () => ctl.abort();
  }, [path]);
  return [value, state];
}

// usePolled returns { value, error } of a path, which it asks for every few seconds, and a function that asks at once.
/**
 * @template {string} P
 * @param {Path<'GET', P>} path
 * @returns {[{ value?: Reply<'GET', P>, error?: string }, () => void]}
 */
export function usePolled(path, interval = 5000) {
  const [got, set] = useState({}),
    [round, setRound] = useState(0);
  useEffect(() => {
    const load = async (signal) => {
      const result = await get(path, signal).then(
        (value) => ({ value, error: '' }),
        (err) => ({ error: err.message }),
      );
      if (!signal.aborted) set((old) => ({ ...(old.path === path && old), path, ...result }));
    };
    return poll(load, interval);
  }, [path, round]);
  return [got.path === path ? got : {}, () => setRound((n) => n + 1)];
}

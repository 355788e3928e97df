// A value that the brain sends again whenever it changes.
import { useEffect, useState } from './lib.js';
import { follow } from './api.js';

// useWatched returns the newest value of a path, undefined at first, and the state
// of the connection: 'connecting', 'live', 'lost', or an error message.
export function useWatched(path) {
  const [value, set] = useState(),
    [state, setState] = useState('connecting');
  useEffect(() => {
    const ctl = new AbortController();
    set(undefined);
    follow(
      () => path + '?watch=true',
      ctl.signal,
      (list) => set(list.at(-1)),
      setState,
    );
    return () => ctl.abort();
  }, [path]);
  return [value, state];
}

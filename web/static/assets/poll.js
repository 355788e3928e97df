// Repeated and endless requests. A tab that nobody sees makes none.

// whenVisible resolves as soon as the tab can be seen, or signal aborts.
/** @returns {Promise<void>} */
export function whenVisible(signal) {
  return new Promise((resolve) => {
    const check = () => {
      if (document.hidden && !signal.aborted) return;
      document.removeEventListener('visibilitychange', check);
      signal.removeEventListener('abort', check);
      resolve();
    };
    document.addEventListener('visibilitychange', check);
    signal.addEventListener('abort', check);
    check();
  });
}

// whileVisible calls read with a signal that also aborts when the tab is hidden, and again when the tab is back. It settles
// like the first call that isn't interrupted. Over HTTP/1.1, all tabs and the back/forward cache share six connections,
// which streams that nobody sees would use up.
export async function whileVisible(signal, read) {
  for (;;) {
    await whenVisible(signal);
    const hiding = new AbortController();
    const check = () => document.hidden && hiding.abort();
    document.addEventListener('visibilitychange', check);
    try {
      return await read(AbortSignal.any([signal, hiding.signal]));
    } catch (err) {
      if (!hiding.signal.aborted) throw err;
    } finally {
      document.removeEventListener('visibilitychange', check);
    }
  }
}

// poll calls load with an AbortSignal at once, and again interval milliseconds after each call has finished. If load
// resolves to a number, that is the next interval. poll returns a function that ends it, as an effect needs.
export function poll(load, interval) {
  const ctl = new AbortController();
  const { signal } = ctl;
  let timer;
  /** @type {() => Promise<unknown>} */
  const next = async () => {
    const pause = (await load(signal)) ?? interval;
    if (signal.aborted) return;
    timer = setTimeout(() => whenVisible(signal).then(() => signal.aborted || next()), pause);
  };
  next();
  return () => {
    ctl.abort();
    clearTimeout(timer);
  };
}

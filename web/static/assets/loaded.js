// A value that is loaded once.
import { useEffect, useState } from './lib.js';

// useLoaded returns { value } or { error } of the promise from load, which is called again when inputs change.
// Until that call has finished, the previous result stays.
/**
 * @template T
 * @param {() => Promise<T>} load
 * @param {unknown[]} inputs
 * @returns {{ value?: T, error?: string }}
 */
export function useLoaded(load, inputs) {
  const [result, setResult] = useState({});
  useEffect(() => {
    let isCurrent = true;
    load().then(
      (value) => isCurrent && setResult({ value }),
      (err) => isCurrent && setResult({ error: err.message }),
    );
    return () => {
      isCurrent = false;
    };
  }, inputs);
  return result;
}

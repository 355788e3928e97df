// Helpers for the API's lists of volumes, snapshots and backups.
import { projectOf } from './store.js';
import { volumeName } from './format.js';

/** @returns {`/volumes/${string}`} */
export const volumePath = (v) => `/volumes/${encodeURIComponent(v.id)}`;
/** @returns {`/volumes/${string}/snapshots/${string}`} */
export const snapshotPath = (v, snapshot) => `${volumePath(v)}/snapshots/${encodeURIComponent(snapshot.name)}`;
export const volumeNames = (volumes) => volumes.map(volumeName).join(', ');
export const projectOfVolume = (v) => v.project ?? projectOf(v.app);
export const newestFirst = (a, b) => Date.parse(b.at) - Date.parse(a.at);

// isCurrent reports whether a volume is neither an outdated duplicate nor being deleted.
export const isCurrent = (v) => v.state !== 'SPARE' && v.state !== 'REMOVING';

// isActive is like isCurrent, but also excludes a volume whose data was replaced, or is incomplete.
export const isActive = (v) => isCurrent(v) && v.role === 'current';

// groupsOf splits a list into lists of the elements with the same key, in their order.
export function groupsOf(list, keyOf) {
  const groups = new Map();
  for (const element of list) {
    const key = keyOf(element);
    if (!groups.has(key)) groups.set(key, []);
    groups.get(key).push(element);
  }
  return [...groups.values()];
}

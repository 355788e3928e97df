// Points in time for restores: reading and writing them, and finding them in a database's windows.
// A time is a whole number of seconds since 1970. A window is { from, until }, and includes both.
import { moment } from './format.js';

export const secondsOf = (date) => Math.floor(new Date(date).getTime() / 1000);
export const localTime = (at) => moment(at * 1000);

// offsetAt returns the browser's offset from UTC at a time, such as +01:00.
function offsetAt(at) {
  const minutes = -new Date(at * 1000).getTimezoneOffset();
  const [h, m] = [Math.floor(Math.abs(minutes) / 60), Math.abs(minutes) % 60].map((n) => String(n).padStart(2, '0'));
  return `${minutes < 0 ? '-' : '+'}${h}:${m}`;
}

// zoneAt returns a text such as "Europe/Berlin, UTC+01:00".
export function zoneAt(at) {
  const name = Intl.DateTimeFormat().resolvedOptions().timeZone;
  return name === 'UTC' ? name : `${name}, UTC${offsetAt(at)}`;
}

// rfc3339 returns a time as the API and ltc take it. It's in the browser's zone, which the brain's messages then use.
export const rfc3339 = (at) => localTime(at).replace(' ', 'T') + offsetAt(at);

// parseTime reads "2027-01-05 14:01", optionally with seconds and a zone, or a time of today. For anything else, it returns undefined.
export function parseTime(text) {
  const match = /^(?:(\d{4}-\d\d-\d\d)[ T])?(\d\d:\d\d)(:\d\d)? ?(Z|[+-]\d\d:\d\d)?$/.exec(text.trim());
  if (!match) return undefined;

  const [, day = moment(Date.now()).slice(0, 10), minute, second = ':00', zone] = match;
  const written = `${day}T${minute}${second}`;
  const at = secondsOf(written + (zone ?? ''));

  // Date accepts 30 February, and the hour that is skipped in spring.
  const readBack = zone ? new Date(written + 'Z').toJSON() : rfc3339(at);
  return readBack?.startsWith(written) && !isNaN(at) ? at : undefined;
}

// windowsOf converts the sorted ranges of an app.Recovery. An open one ends now.
export function windowsOf(ranges, now = secondsOf(Date.now())) {
  const windows = ranges.map((range) => {
    const from = Math.ceil(new Date(range.from).getTime() / 1000);
    return { from, until: range.until ? secondsOf(range.until) : Math.max(from, now) };
  });
  return windows.filter((w) => w.from <= w.until);
}

export const isWithin = (windows, at) => windows.some((w) => w.from <= at && at <= w.until);

// nearestTimes returns the last time before at and the first one after it that the windows have, as far as there are any.
export function nearestTimes(windows, at) {
  const before = windows.findLast((w) => w.until < at)?.until;
  const after = windows.find((w) => w.from > at)?.from;
  return [before, after].filter((t) => t !== undefined);
}

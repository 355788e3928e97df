// Choosing a point in time: in a field, or on a timeline with a database's windows and its project's releases.
// The value is { at, text }. at is as in moments.js, and undefined while the text isn't a time.
import { html, useState } from './lib.js';
import { get } from './api.js';
import { useLoaded } from './loaded.js';
import { Failure } from './ui.js';
import { isWithin, localTime, nearestTimes, parseTime, secondsOf, windowsOf, zoneAt } from './moments.js';

const MIN_LABEL_DISTANCE = 8; // between the numbers of releases, in percent of the timeline
/** @type {[string, number][]} */
const zooms = [
  ['All', Infinity],
  ['Last day', 86400],
  ['Last hour', 3600],
];

export const timeValue = (at) => ({ at, text: localTime(at) });

export function TimeField({ value, onChange }) {
  const now = secondsOf(Date.now());
  return html`<label class="field">
    Time <span class="hint">In ${zoneAt(value.at ?? now)}</span>
    <input
      name="at"
      required
      autocomplete="off"
      spellcheck=${false}
      aria-invalid=${value.at === undefined}
      value=${value.text}
      onInput=${({ target }) => onChange({ at: parseTime(target.value), text: target.value })}
    />
    ${value.at === undefined && html`<span class="hint">Write it like ${localTime(now)}.</span>`}
  </label>`;
}

// TimePicker takes the ranges of an app.Recovery, of which there must be at least one.
export function TimePicker({ ranges, project, value, onChange }) {
  const deploys = useLoaded(() => get(`/deploys?project=${encodeURIComponent(project)}`), [project]);
  const windows = windowsOf(ranges);
  const releases = (deploys.value ?? [])
    .map((d) => ({ ...d, before: secondsOf(d.created_at) - 1 }))
    .filter((d) => d.number > 0 && d.before >= windows[0].from);
  const pick = (at) => onChange(timeValue(at));
  const isRefused = value.at !== undefined && !isWithin(windows, value.at);

  return html`<${Timeline} windows=${windows} releases=${releases} at=${value.at} pick=${pick} />
    <${Failure} error=${deploys.error && `The releases can't be shown: ${deploys.error}`} />
    ${releases.length > 0 && html`<${ReleaseChoice} releases=${releases} at=${value.at} pick=${pick} />`}
    <${TimeField} value=${value} onChange=${onChange} />
    ${isRefused && html`<${Refusal} nearest=${nearestTimes(windows, value.at)} pick=${pick} />`}`;
}

function describeRelease({ number, state, created_at, subject }) {
  const outcome = state === 'succeeded' ? '' : ` (${state})`;
  return [`Release ${number}${outcome}`, localTime(secondsOf(created_at)), subject].filter(Boolean).join(', ');
}

function Timeline({ windows, releases, at, pick }) {
  const [openedAt] = useState(secondsOf(Date.now())); // so that the scale doesn't move under the pointer
  const [zoom, setZoom] = useState(Infinity);
  const first = windows[0].from;
  const end = Math.max(openedAt, first + 1, isWithin(windows, at) ? at : 0);
  const start = Math.max(first, end - zoom);
  const percent = (t) => (100 * (Math.min(Math.max(t, start), end) - start)) / (end - start);
  const useful = zooms.filter(([, seconds]) => seconds === Infinity || seconds < end - first);

  let lastLabel = Infinity;
  const mark = (release) => {
    const left = percent(release.before);
    const hasRoom = Math.abs(lastLabel - left) >= MIN_LABEL_DISTANCE;
    if (hasRoom) lastLabel = left;
    return html`<span
      class="release ${hasRoom ? 'labelled' : ''} ${release.before === at ? 'chosen' : ''}"
      style=${{ left: left + '%' }}
      title=${describeRelease(release)}
      onClick=${() => pick(release.before)}
      >${hasRoom && release.number}</span
    >`;
  };
  const bar = (w) => html`<i style=${{ left: percent(w.from) + '%', right: 100 - percent(w.until) + '%' }}></i>`;
  const zoomButton = ([label, seconds]) =>
    html`<button type="button" class="quiet" aria-pressed=${seconds === zoom} onClick=${() => setZoom(seconds)}>
      ${label}
    </button>`;
  const hasGap = windows.length > 1 || windows[0].until < end;

  // The marks are for the pointer. ReleaseChoice has the same for the keyboard, and for marks that overlap.
  return html`<div class="timeline">
    <div class="marks" aria-hidden="true">${releases.filter((r) => r.before >= start).map(mark)}</div>
    <div class="track">
      <div class="windows">${windows.filter((w) => w.until >= start).map(bar)}</div>
      <input
        type="range"
        autofocus
        aria-label="Timeline"
        aria-valuetext=${at === undefined ? undefined : localTime(at)}
        min=${start}
        max=${end}
        value=${at ?? end}
        onInput=${({ target }) => pick(target.valueAsNumber)}
      />
    </div>
    <div class="ends hint"><span>${localTime(start)}</span><span>${localTime(end)}</span></div>
    <div class="row">
      <span class="hint">${releases.length > 0 && 'Marks are releases.'} ${hasGap && 'Stripes are gaps.'}</span>
      ${useful.length > 1 && html`<div class="zooms" role="group" aria-label="Period shown">${useful.map(zoomButton)}</div>`}
    </div>
  </div>`;
}

function ReleaseChoice({ releases, at, pick }) {
  const chosen = releases.find((r) => r.before === at);
  return html`<label class="field">
    Just before a release
    <select name="release" value=${chosen?.before ?? ''} onChange=${({ target }) => pick(Number(target.value))}>
      <option value="" disabled>Choose one…</option>
      ${releases.map((r) => html`<option value=${r.before}>${describeRelease(r)}</option>`)}
    </select>
  </label>`;
}

function Refusal({ nearest, pick }) {
  return html`<div class="note stack tight" role="status">
    <span
      >That time can't be restored. The nearest
      ${nearest.length > 1 ? 'times that work are' : 'time that works is'}:</span
    >
    <div class="row">
      ${nearest.map((at) => html`<button type="button" onClick=${() => pick(at)}>${localTime(at)}</button>`)}
    </div>
  </div>`;
}

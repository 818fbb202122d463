// Times and numbers for people. The store has times only for versions under a rule. For the rest, the agent remembers
// when it had reached which index.

import { get } from './api.js';
import { html } from './html.js';
import { watched } from './reading.js';
import { useShared } from './shared.js';
import { language, t } from './texts.js';

const PAUSE = 5000;
/** The number of stored moments. */
const MOST = 2000;

let [since, ahead] = [0, Infinity];
let known = [];

/**
 * The activity of the agent: `{ Time, Index, Writes, Reads }`, oldest first. The times are those of this browser's
 * clock.
 */
export const moments = watched(PAUSE, async (signal) => {
  const { data } = await get(`/v1/agent/activity?since=${since}`, signal);
  if (!data.length) return known;
  since = data.at(-1).Time;
  ahead = Math.min(ahead, Date.now() - since);
  const news = data.map((moment) => ({ ...moment, Time: moment.Time + ahead }));
  // If the index goes back, the data is from another cluster.
  known = [...(news[0].Index < (known.at(-1)?.Index ?? 0) ? [] : known), ...news].slice(-MOST);
  return known;
});

/**
 * The time of an index, exact to a few seconds. With `early`, the index is older than this time, and its time is
 * unknown.
 */
function timeOf(index) {
  const list = moments.value.data ?? [];
  if (!list.length) return undefined;
  let [low, high] = [0, list.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (list[middle].Index < index) low = middle + 1;
    else high = middle;
  }
  return { time: list[low]?.Time ?? Date.now(), early: low === 0 };
}

/** Shows the time of an index, or `time` if the server has stored one. `otherwise` stands for an unknown time. */
export function When({ index, time, otherwise = null }) {
  useShared(moments);
  const found = Date.parse(time) > 0 ? { time: Date.parse(time) } : timeOf(index);
  if (!found) return otherwise;
  const date = new Date(found.time);
  const text = found.early ? t('time.before', { time: clock(date) }) : time ? dated(date) : ago(found.time);
  return html`<time datetime=${date.toISOString()} title=${`${date.toLocaleString(language.value)} · ${t('index', { index })}`}
    >${text}</time
  >`;
}

/** A stored time is exact, and can be years ago. */
export function dated(date) {
  return date.toLocaleString(language.value, { dateStyle: 'medium', timeStyle: 'short' });
}

/** The day of a time in RFC 3339. */
export function day(time) {
  return new Date(time).toLocaleDateString(language.value, { dateStyle: 'medium' });
}

/** The length of a duration of the API, such as `1h30m0s`. */
export function milliseconds(duration) {
  const units = { h: 3_600_000, m: 60_000, s: 1000, ms: 1 };
  return [...duration.matchAll(/([\d.]+)(h|ms|m|s)/g)].reduce((sum, [, count, unit]) => sum + count * units[unit], 0);
}

const UNITS = [
  ['day', 86_400],
  ['hour', 3600],
  ['minute', 60],
  ['second', 1],
];

function unitOf(seconds) {
  return UNITS.find(([, length]) => seconds >= length) ?? UNITS.at(-1);
}

/** `3 min. ago` */
export function ago(time) {
  const seconds = Math.max(0, (Date.now() - time) / 1000);
  if (seconds < 8) return t('time.now');
  const [unit, length] = unitOf(seconds);
  return new Intl.RelativeTimeFormat(language.value, { style: 'short' }).format(-Math.floor(seconds / length), unit);
}

/** `12 sec` */
export function span(seconds) {
  const [unit, length] = unitOf(seconds);
  return new Intl.NumberFormat(language.value, { style: 'unit', unit, unitDisplay: 'short' }).format(
    Math.floor(seconds / length),
  );
}

/** `36 hr`, which `span` would round to a day. */
export function exactSpan(millis) {
  const [unit, length] = UNITS.find(([, seconds]) => millis % (1000 * seconds) === 0) ?? UNITS.at(-1);
  return new Intl.NumberFormat(language.value, { style: 'unit', unit, unitDisplay: 'short' }).format(millis / 1000 / length);
}

/** The time of day, with the date if it is another day. */
export function clock(date) {
  const today = date.toDateString() === new Date().toDateString();
  return date.toLocaleString(
    language.value,
    today ? { timeStyle: 'short' } : { dateStyle: 'medium', timeStyle: 'short' },
  );
}

export function number(value) {
  return new Intl.NumberFormat(language.value).format(value);
}

export function bytes(value) {
  const power = [3, 2, 1].find((power) => value >= 1024 ** power) ?? 0;
  const [unit, size] = [['B', 'KB', 'MB', 'GB'][power], 1024 ** power];
  const digits = { maximumFractionDigits: value / size < 10 ? 1 : 0 };
  return `${new Intl.NumberFormat(language.value, digits).format(value / size)} ${unit}`;
}

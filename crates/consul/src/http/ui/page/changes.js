// A list of the changes of keys, as they happen. It reads the event stream.

import { get, hold, query } from './api.js';
import { html } from './html.js';
import { link } from './place.js';
import { useReading } from './reading.js';
import { MASK, useMasked } from './rules.js';
import { Filter, Table, changedColumn } from './table.js';
import { t } from './texts.js';
import { bytes as size } from './time.js';

/** The largest number of changes in the list, and how many revisions it starts with. */
const MOST = 300;
/** The number of characters of a value to show. */
const SHOWN = 120;
/** The pause before a stream that has ended is opened again, in milliseconds. */
const PAUSE = 500;
/** A stream says nothing while no key changes. So it is opened again after this time, in seconds, to have a deadline. */
const LIFE = 60;
/** The number of bytes to show before the first one that differs. A multiple of three, as base64 needs. */
const LEAD = 12;
/** The shortest time between two updates of the list, in milliseconds. */
const DRAWN = 200;

export function Changes({ search }) {
  const prefix = search.prefix ?? '';
  const { data } = useReading(() => reader(prefix), [prefix]);
  const kind = ({ was, is }) => (!is ? t('change.deleted') : was ? t('change.set') : t('change.created'));
  const values = ({ key, before, after, was, is }) =>
    html`<${Values} name=${key}>${was && html`<del>${before}</del>`} ${is && html`<ins>${after}</ins>`}<//>`;
  const columns = [
    { id: 'kind', title: t('column.change'), width: 84, look: 'faint', cell: kind, by: kind },
    { id: 'name', title: t('column.key'), main: true, look: 'mono', cell: ({ key }) => key, by: ({ key }) => key },
    { id: 'value', title: t('value'), minor: true, cell: values },
    changedColumn(({ index }) => index),
  ];
  return html`
    <h1 tabindex="-1">${t('changes')}</h1>
    <p class="lead">${t('changes.lead')}</p>
    <${Filter} name="prefix" label=${t('changes.search')} />
    ${data?.missed && html`<p class="trouble" role="alert">${t('changes.missed')}</p>`}
    <${Table}
      label=${t('changes')}
      rows=${data?.changes ?? []}
      columns=${columns}
      order="-changed"
      keyOf=${({ index, key }) => `${index} ${key}`}
      to=${({ index, key }) => link('key', key, { history: 'yes', version: String(index) })}
      empty=${data && t('changes.none')}
    />
  `;
}

function Values({ name, children }) {
  return html`<span class="mono change-value">${useMasked(name) ? MASK : children}</span>`;
}

/** The step that reads the stream. If it ends, the next one continues after the last change. */
function reader(prefix) {
  let [since, filtered, changes, missed] = [undefined, false, [], false];
  return async (signal, tell) => {
    let timer;
    const draw = () => ((timer = undefined), tell({ data: { changes, missed }, filtered }));
    const take = async (response) => {
      draw();
      for await (const { Index, Changes = [], Oldest } of lines(response.body)) {
        // The server no longer has the changes in between. The stream ends, and the next one starts with the oldest
        // change.
        [since, missed] = [Oldest ?? Index, missed || Oldest !== undefined];
        changes = [...Changes.map(shown(Index)), ...changes].slice(0, MOST);
        timer ??= setTimeout(draw, DRAWN);
      }
    };
    try {
      if (since === undefined) {
        // Starts a little before the newest change, so that the list is not empty.
        const keys = await get(query('/v1/summary/keys', { prefix, limit: 1 }), signal);
        [since, filtered] = [Math.max(1, keys.index - MOST), keys.filtered];
      }
      await hold(query('/v1/watch?prev', { prefix, since }), LIFE, signal, take);
    } catch (error) {
      clearTimeout(timer);
      if (error.status !== 410) throw error;
      [since, missed] = [Number(error.headers.get('X-Quorate-Oldest')), missed || changes.length > 0];
    }
    return PAUSE;
  };
}

/** Converts a change for the list. Keeps only the part of each value where they begin to differ. */
function shown(index) {
  return ({ Key, Entry, Prev }) => {
    const [old, now] = [Prev?.Value ?? '', Entry?.Value ?? ''];
    let same = 0;
    while (same < old.length && old[same] === now[same]) same += 1;
    const from = old === now ? 0 : Math.max(0, 4 * Math.floor(same / 4 - LEAD / 3));
    return { index, key: Key, was: Boolean(Prev), is: Boolean(Entry), before: excerpt(old, from), after: excerpt(now, from) };
  };
}

/** The text of a value in base64 from a position on. */
function excerpt(value, from) {
  // Leaves out the characters that were cut in half.
  const raw = atob(value.slice(from, from + 4 * SHOWN)).replace(from ? /^[\x80-\xbf]{1,3}/ : /^/, '');
  try {
    const text = new TextDecoder('utf-8', { fatal: true }).decode(Uint8Array.from(raw, (char) => char.charCodeAt(0)), { stream: true });
    if (!text.includes('\0')) return (from ? '…' : '') + text.slice(0, SHOWN);
  } catch {
    // The value is not text.
  }
  return size((value.length / 4) * 3);
}

/** The records of a stream. Each one is a line of JSON. */
async function* lines(body) {
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  setTimeout(() => reader.cancel().catch(() => {}), LIFE * 1000);
  let rest = '';
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    const parts = (rest + value).split('\n');
    rest = parts.pop();
    for (const line of parts) yield JSON.parse(line);
  }
}

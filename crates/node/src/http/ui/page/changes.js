// A list of the changes of keys, as they happen. It reads the event stream.

import { get, hold, leaderless, query } from './api.js';
import { html, useEffect, useState } from './html.js';
import { sleep } from './live.js';
import { Trouble } from './parts.js';
import { link } from './place.js';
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
/** The shortest time between two updates of the list, in milliseconds. */
const DRAWN = 200;

export function Changes({ search }) {
  const prefix = search.prefix ?? '';
  const [{ changes, missed, error, begun }, set] = useState({ changes: [] });
  useEffect(() => {
    const leave = new AbortController();
    set({ changes: [] });
    follow(prefix, leave.signal, (change) => set((old) => change(old)));
    return () => leave.abort();
  }, [prefix]);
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
    <${Trouble} error=${error} />
    ${missed && html`<p class="trouble" role="alert">${t('changes.missed')}</p>`}
    <${Table}
      label=${t('changes')}
      rows=${changes}
      columns=${columns}
      order="-changed"
      keyOf=${({ index, key }) => `${index} ${key}`}
      to=${({ index, key }) => link('key', key, { history: 'yes', version: String(index) })}
      empty=${begun && t('changes.none')}
    />
  `;
}

function Values({ name, children }) {
  return html`<span class="mono change-value">${useMasked(name) ? MASK : children}</span>`;
}

/** Reads the stream. If it ends, continues after the last change. */
async function follow(prefix, signal, change) {
  let since;
  let news = [];
  const draw = () => {
    const fresh = news;
    news = [];
    change((old) => ({ ...old, changes: [...fresh, ...old.changes].slice(0, MOST) }));
  };
  const take = async (response) => {
    change((old) => ({ ...old, begun: true, error: undefined }));
    for await (const { Index, Changes, Oldest } of lines(response.body)) {
      since = Index;
      if (Changes) {
        if (!news.length) setTimeout(draw, DRAWN);
        news = [...Changes.map(shown(Index)), ...news].slice(0, MOST);
      }
      // The server no longer has the changes in between. The stream ends, and the next one starts with the oldest
      // change.
      if (Oldest !== undefined) {
        since = Oldest;
        change((old) => ({ ...old, missed: true }));
      }
    }
  };
  while (!signal.aborted) {
    const stale = leaderless.value;
    try {
      // Starts a little before the newest change, so that the list is not empty.
      since ??= Math.max(1, (await get(query('/v1/summary/keys', { prefix, limit: 1, stale }), signal)).index - MOST);
      await hold(query('/v1/watch?prev', { prefix, since, stale }), signal, take);
    } catch (error) {
      if (signal.aborted) return;
      const oldest = error.headers?.get('X-Quorate-Oldest');
      if (error.status === 410 && oldest) since = Number(oldest);
      else change((old) => ({ ...old, error }));
    }
    await sleep(PAUSE, signal);
  }
}

/** Converts a change for the list. Keeps only the beginning of each value. */
function shown(index) {
  return ({ Key, Entry, Prev }) => ({
    index,
    key: Key,
    was: Boolean(Prev),
    is: Boolean(Entry),
    before: begin(Prev),
    after: begin(Entry),
  });
}

function begin(entry) {
  const value = entry?.Value ?? '';
  const bytes = Uint8Array.from(atob(value.slice(0, 4 * SHOWN)), (char) => char.charCodeAt(0));
  try {
    // Leaves out a character that was cut in half.
    const text = new TextDecoder('utf-8', { fatal: true }).decode(bytes, { stream: true });
    if (!text.includes('\0')) return text.slice(0, SHOWN);
  } catch {
    // The value is not text.
  }
  return size((value.length / 4) * 3);
}

/** The records of a stream. Each one is a line of JSON. */
async function* lines(body) {
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    const parts = (rest + value).split('\n');
    rest = parts.pop();
    for (const line of parts) yield JSON.parse(line);
  }
}

// The history of a key: all stored versions. Compares two of them, and restores old ones.

import { get, keyPath, leaderless, query } from './api.js';
import { Difference } from './difference.js';
import { opened, restored, write } from './entry.js';
import { html, useEffect, useState } from './html.js';
import { arrows } from './list.js';
import { Choices, Trouble, say } from './parts.js';
import { refine } from './place.js';
import { t } from './texts.js';
import { When, bytes as size, number } from './time.js';

/** The largest number of versions in the list. */
const MOST = 500;

/** The answer of a path, read once, and again if `mark` changes. */
function useOnce(path, mark) {
  const [state, setState] = useState({});
  useEffect(() => {
    if (!path) return undefined;
    const leave = new AbortController();
    get(query(path, { stale: leaderless.value }), leave.signal).then(
      ({ data }) => setState({ data, path }),
      (error) => leave.signal.aborted || setState({ error, path }),
    );
    return () => leave.abort();
  }, [path, mark]);
  return state.path === path ? state : {};
}

export function Versions({ name, entry, search, fixed }) {
  const list = useOnce(keyPath('/v1/versions/', name) + `?limit=${MOST}`, entry?.ModifyIndex);
  const [against, setAgainst] = useState('now');
  const rows = list.data?.Rows ?? [];
  const chosen = rows.findIndex((one, place) =>
    // Without a choice, the newest version that differs from the current one.
    search.version ? String(one.ModifyIndex) === search.version : one.Exists && (place > 0 || !entry),
  );
  const version = rows[chosen];
  const before = rows.slice(chosen + 1).find((one) => one.Exists);
  const at = (one) => one && one.Exists && `${keyPath('/v1/kv/', name)}?at=${one.Index}`;
  const then = useOnce(at(version));
  const other = useOnce(against === 'before' ? at(before) : undefined);
  if (!list.data) return html`<${Trouble} error=${list.error} />`;
  if (rows.length < 2 && entry) return html`<p class="empty">${t('history.none')}</p>`;
  if (!rows.length) return html`<p class="empty">${t('history.unknown')}</p>`;

  const restore = async () => {
    const [old] = then.data;
    say(await restored(write(name, opened(old).bytes, entry?.ModifyIndex ?? 0, old.Flags)));
  };
  const text = (one) =>
    one ? (opened(one).text ?? t('value.binary.short', { size: size(opened(one).bytes.length) })) : '';
  const old = then.data && text(then.data[0]);
  return html`
    <div class="versions">
      <ol class="rows" aria-label=${t('history')} onKeyDown=${arrows}>
        ${rows.map(
          (one, place) => html`<li key=${one.ModifyIndex}>
            <button
              type="button"
              aria-current=${place === chosen ? 'true' : undefined}
              disabled=${!one.Exists}
              onClick=${() => refine({ version: String(one.ModifyIndex) })}
            >
              <${When} index=${one.ModifyIndex} />
              <span class="faint">${meaning(one, rows[place + 1], place === 0 && entry)}</span>
            </button>
          </li>`,
        )}
        ${list.data.Total > rows.length && html`<li class="more">${t('history.more', { n: number(list.data.Total - rows.length) })}</li>`}
      </ol>
      <div class="version">
        ${version?.Exists &&
        html`
          <div class="narrow">
            <${Choices}
              label=${t('compare')}
              value=${against}
              options=${[
                ['now', t('compare.now')],
                ['before', t('compare.before')],
              ]}
              onChoose=${setAgainst}
            />
            <button type="button" class="first end" disabled=${fixed || !then.data || (chosen === 0 && entry)} onClick=${restore}>${t('restore')}</button>
          </div>
          <${Trouble} error=${then.error ?? other.error} />
          ${then.data &&
            (against === 'now'
              ? html`<${Difference} before=${old} after=${text(entry)} titles=${[t('version.then'), entry ? t('version.now') : t('version.gone')]} />`
              : (!before || other.data) &&
                html`<${Difference} before=${text(other.data?.[0])} after=${old} titles=${[t('version.before'), t('version.then')]} />`)}
        `}
      </div>
    </div>
  `;
}

/** A short description of a version: its size, and what has changed about the lock. */
function meaning(version, before, now) {
  if (!version.Exists) return t('version.deleted');
  const parts = [size(version.Size)];
  if (now) parts.push(t('version.current'));
  if (before?.Exists && version.Session !== before.Session)
    parts.push(version.Session ? t('version.taken') : t('version.freed'));
  return parts.join(' · ');
}

// The history of a key: all stored versions. Compares two of them, and restores old ones.

import { Outcome, say, useAction } from './action.js';
import { keyPath } from './api.js';
import { Difference } from './difference.js';
import { textOf } from './encoding.js';
import { demand, folderOf, opened, write } from './entry.js';
import { html, useState } from './html.js';
import { useOnce } from './live.js';
import { Choices } from './parts.js';
import { refine } from './place.js';
import { Proposal } from './proposal.js';
import { Secret, useEncoding, useRule } from './rules.js';
import { Empty } from './standing.js';
import { Table } from './table.js';
import { t } from './texts.js';
import { When, bytes as size, number } from './time.js';

/** The largest number of versions in the list. */
const MOST = 500;

export function Versions({ name, entry, search, fixed }) {
  const list = useOnce(keyPath('/v1/versions/', name) + `?limit=${MOST}`, entry?.ModifyIndex);
  const [against, setAgainst] = useState('now');
  const [proposed, setProposed] = useState();
  const action = useAction();
  const rule = useRule(name);
  const encoding = useEncoding(name);
  const rows = list.data?.Rows ?? [];
  const readable = (one) => one?.Exists && !one.Erased;
  const chosen = rows.findIndex((one, place) =>
    // Without a choice, the newest version that differs from the current one.
    search.version ? String(one.ModifyIndex) === search.version : readable(one) && (place > 0 || !entry),
  );
  const version = rows[chosen];
  const before = rows.slice(chosen + 1).find((one) => one.Exists);
  const at = (one) => readable(one) && `${keyPath('/v1/kv/', name)}?at=${one.Index}`;
  const then = useOnce(at(version));
  const other = useOnce(against === 'before' ? at(before) : undefined);
  if (!list.data) return null;
  if (rows.length < 2 && entry) return html`<${Empty} text=${t('history.none')} />`;
  if (!rows.length) return html`<${Empty} text=${t('history.unknown')} />`;

  const restore = () => {
    const [old] = then.data;
    const put = async (message) => {
      await demand(write(name, opened(old).bytes, entry?.ModifyIndex ?? 0, old.Flags, message));
      say(t('restored'));
    };
    // Without a rule there is no message to ask for, and the difference is on the screen.
    if (rule !== null) setProposed({ changes: [{ key: name, before: entry, after: old }], write: put });
    else action.run(() => put(''));
  };
  const text = (one) => (one ? textOf(one, encoding) : '');
  const old = then.data && text(then.data[0]);
  const opener = (one) => html`<button type="button" class="opens" aria-current=${one === version ? 'true' : undefined} disabled=${!readable(one)} onClick=${() => refine({ version: String(one.ModifyIndex) })}>
    <${When} index=${one.ModifyIndex} time=${one.Time} otherwise=${t('revision', { n: one.ModifyIndex })} />
  </button>`;
  const about = (one) => {
    const place = rows.indexOf(one);
    return [meaning(one, rows[place + 1], place === 0 && entry), one.Author, one.Message].filter(Boolean).join(' · ');
  };
  const columns = [
    { id: 'changed', title: t('column.changed'), width: 176, cell: opener, by: (one) => one.ModifyIndex, descending: true },
    { id: 'about', title: t('etcd.version'), look: 'faint whole', cell: about },
  ];
  return html`
    <div class="versions">
      <${Table} id="versions" label=${t('history')} rows=${rows} columns=${columns} order="-changed" keyOf=${(one) => one.ModifyIndex} current=${(one) => one === version} />
      ${list.data.Total > rows.length && html`<p class="empty">${t('history.more', { n: number(list.data.Total - rows.length) })}</p>`}
      <div class="version">
        ${readable(version) &&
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
          ${against === 'before' && before?.Erased && html`<p class="empty">${t('log.gone')}</p>`}
          <${Outcome} of=${action} />
          <${Secret} name=${name}>
            ${then.data &&
            (against === 'now'
              ? html`<${Difference} before=${old} after=${text(entry)} titles=${[t('version.then'), entry ? t('version.now') : t('version.gone')]} />`
              : (!before || other.data) &&
                html`<${Difference} before=${text(other.data?.[0])} after=${old} titles=${[t('version.before'), t('version.then')]} />`)}
          <//>
        `}
      </div>
    </div>
    ${proposed &&
    html`<${Proposal} ...${proposed} title=${t('restore')} action=${t('save')} folder=${folderOf(name)} onEnd=${() => setProposed(undefined)} />`}
  `;
}

/** A short description of a version: its size, and what has changed about the lock. */
function meaning(version, before, now) {
  if (!version.Exists) return t('version.deleted');
  if (version.Erased) return t('version.erased');
  const parts = [size(version.Size)];
  if (now) parts.push(t('version.current'));
  if (before?.Exists && version.Session !== before.Session)
    parts.push(version.Session ? t('version.taken') : t('version.freed'));
  return parts.join(' · ');
}

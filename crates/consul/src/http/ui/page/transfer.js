// Export and import of a folder, in the JSON of the commands `kv export` and `kv import`.

import { Outcome, Question, useAction } from './action.js';
import { parse } from './api.js';
import { folderOf } from './entry.js';
import { changesToWrite, content, locksOf, stringify, wholeContent } from './folder.js';
import { html, useState } from './html.js';
import { Choices, Field, Tick } from './parts.js';
import { link } from './place.js';
import { Proposal } from './proposal.js';
import { t } from './texts.js';
import { download } from './value.js';

/** @typedef {import('./folder.js').Entry} Entry */

/** @type {(folder: string) => string} The name of the file of an export, without its ending. */
const fileOf = (folder) => folder.split('/').filter(Boolean).join('-') || 'keys';

/** @param {{ folder: string }} properties */
export function Export({ folder }) {
  const action = useAction();
  const [waiting, setWaiting] = useState();
  const save = (/** @type {Entry[]} */ keys) => {
    const rows = keys.map(({ Key, Flags, Value }) => ({ key: Key, flags: Flags, value: Value ?? '' }));
    download(`${fileOf(folder)}.json`, `${stringify(rows, '\t')}\n`);
  };
  const begin = async () => {
    const { Keys } = await wholeContent(folder);
    if (Keys.some((one) => one.Secret)) setWaiting(Keys);
    else save(Keys);
  };
  return html`<button type="button" class="quiet" onClick=${() => action.run(begin)}>${t('export')}</button>
    <${Outcome} of=${action} />
    ${waiting &&
    html`<${Question} title=${t('export.secret')} action=${t('download')} onYes=${() => save(waiting)} onNo=${() => setWaiting(undefined)}>
      <p>${t('export.secret.text')}</p>
    <//>`}`;
}

/**
 * The keys of a file. As the command does, this also takes the names of the HTTP API.
 * @param {string} text
 * @returns {Entry[]}
 */
function entriesOf(text) {
  let rows;
  try {
    rows = parse(text);
  } catch {
    // The message of the browser quotes the file, which can have secrets.
  }
  if (!Array.isArray(rows) || !rows.length) throw new Error(t('import.format'));
  const names = new Set();
  return rows.map((row, at) => {
    const [Key, Flags, value] = [row?.key ?? row?.Key, row?.flags ?? row?.Flags ?? 0, row?.value ?? row?.Value ?? ''];
    const wrong = new Error(t('import.entry', { n: at + 1 }));
    if (typeof Key !== 'string' || !Key || typeof value !== 'string' || !/^\d+$/.test(String(Flags))) throw wrong;
    if (names.has(Key)) throw new Error(t('import.twice', { name: Key }));
    names.add(Key);
    try {
      return { Key, Flags, Value: btoa(atob(value)) };
    } catch {
      throw wrong;
    }
  });
}

/**
 * The folders that have all keys, from the longest to the root.
 * @param {Entry[]} entries
 */
function commonFolders(entries) {
  let folder = folderOf(entries[0].Key);
  for (const { Key } of entries) while (!Key.startsWith(folder)) folder = folderOf(folder.slice(0, -1));
  const all = [folder];
  while (all.at(-1)) all.push(folderOf(all.at(-1).slice(0, -1)));
  return all;
}

/**
 * The folder that was exported. The file does not say it, so it is undefined if several can be meant.
 * @param {string[]} common
 * @param {string} file Its name. Browsers number a second download.
 * @param {string} target
 */
function exportedFolder(common, file, target) {
  if (common.includes(target)) return target;
  const named = common.find((folder) => fileOf(folder) === file.replace(/( ?\(\d+\))?\.json$/, ''));
  return named ?? (common.length <= 2 ? common[0] : undefined);
}

/** @param {{ folder: string }} properties */
export function Import({ folder }) {
  const [entries, setEntries] = useState();
  const [from, setFrom] = useState();
  const [prune, setPrune] = useState(false);
  const action = useAction();
  const [proposal, setProposal] = useState();
  const choose = async (/** @type {File | undefined} */ file) => {
    setEntries(undefined);
    if (!file) return;
    const found = entriesOf(await file.text());
    setFrom(exportedFolder(commonFolders(found), file.name, folder));
    setEntries(found);
  };
  const moved = (/** @type {Entry} */ entry) => ({ ...entry, Key: folder + entry.Key.slice(from.length) });
  const outside = from !== undefined && entries?.find((/** @type {Entry} */ { Key }) => !Key.startsWith(from));
  const compare = async () => {
    const now = await (prune ? wholeContent : content)(folder);
    const changes = changesToWrite(now.Keys, entries.map(moved)).filter(({ after }) => after || prune);
    const locks = [...locksOf({ Keys: entries.map(moved) }), ...(prune ? locksOf(now) : [])];
    setProposal({ base: now.Revision, changes, skipped: locks.filter((lock) => !changes.some(({ key }) => key === lock)) });
  };
  return html`
    <header class="detail-head">
      <h1 tabindex="-1">${t('import')}</h1>
      <a class="close" href=${link('keys', folder)} aria-label=${t('close')}>×</a>
    </header>
    <p class="empty">${t('import.lead')}</p>
    <form onSubmit=${(/** @type {Event} */ event) => (event.preventDefault(), action.run(compare))}>
      <p class="buttons">
        <label class="button">
          ${t('import.file')}
          <input type="file" class="unseen" accept=".json,application/json" onChange=${({ target }) => action.run(() => choose(target.files[0])).finally(() => (target.value = ''))} />
        </label>
        ${entries && html`<span class="faint">${t('keys.n', { n: entries.length })}</span>`}
      </p>
      ${entries &&
      html`<${Field} name="from" class="mono" label=${t('import.from')} value=${from ?? ''} onType=${setFrom} />
        ${from === undefined
          ? html`<p>${t('import.which')}</p>
              <${Choices} label=${t('import.from')} options=${commonFolders(entries).map((one) => [one, one || t('keys.all')])} onChoose=${setFrom} />`
          : outside
          ? html`<p class="mistake">${t('import.outside', { name: outside.Key })}</p>`
          : html`<p class="mono faint message">${entries[0].Key} → ${moved(entries[0]).Key}</p>`}
        <${Tick} label=${t('import.prune')} checked=${prune} onChange=${setPrune} />`}
      <${Outcome} of=${action} />
      <p class="buttons"><button type="submit" class="first" disabled=${!entries || from === undefined || Boolean(outside)}>${t('import.compare')}</button></p>
    </form>
    ${proposal &&
    html`<${Proposal}
      ...${proposal}
      title=${t('import.title', { name: folder || t('keys.all') })}
      action=${t('import')}
      folder=${folder}
      onEnd=${() => setProposal(undefined)}
    />`}
  `;
}

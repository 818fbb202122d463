// A key: shows and changes its value, and shows its history. A save contains the index that the user has seen. So it
// never overwrites the change of another user.

import { Outcome, Question, say, useAction } from './action.js';
import { act, keyPath, query } from './api.js';
import { useDatacenter, useReplica } from './cluster.js';
import { LANGUAGES, languageOf } from './code.js';
import { commandLine } from './commands.js';
import { Conflict } from './difference.js';
import { useDraft } from './drafts.js';
import { Editor } from './editor.js';
import { bodyOf, demand, folderOf, named, opened, replace, write } from './entry.js';
import { entryOf } from './folder.js';
import { html, useLayoutEffect, useMemo, useState } from './html.js';
import { useLive, useOnce } from './live.js';
import { Choices, Copy } from './parts.js';
import { beside, goLater, link, linkIn, refine } from './place.js';
import { Proposal } from './proposal.js';
import { Secret, Unversioned, reveal, useRule } from './rules.js';
import { useShared } from './shared.js';
import { Empty } from './standing.js';
import { t } from './texts.js';
import { When, bytes as size, moments } from './time.js';
import { Versions } from './versions.js';

/** The number of bytes to show of a value that is not text. */
const HEX_BYTES = 1024;

export function Value({ name, search }) {
  const live = useLive(keyPath('/v1/kv/', name));
  const entry = named(name, live);
  const value = useMemo(() => opened(entry), [entry?.ModifyIndex]);
  const replica = useReplica(name);
  const { shown } = useDatacenter();
  const versioned = useRule(name)?.Versions > 0;
  // Without `agent:read`, only the versions have times.
  const dated = useShared(moments).data?.length > 0;
  const last = useOnce((versioned || !dated) && `${keyPath('/v1/versions/', name)}?limit=1`, entry?.ModifyIndex, { hidden: false }).data?.Rows[0];
  const history = Boolean(search.history);
  const close = beside('keys', search.contains ? (search.in ?? '') : folderOf(name), { contains: search.contains, values: search.values });

  // Browsers remove these two names from every address.
  if (name === '.' || name === '..') {
    return html`
      <h1 tabindex="-1">${name}</h1>
      <p class="empty">${t('key.unnameable')}</p>
      ${shown && html`<${Copy} text=${commandLine('kv get', shown, name)} />`}
    `;
  }
  return html`
    <header class="detail-head">
      <h1 tabindex="-1" class="mono">${name}</h1>
      <a class="close" href=${close} aria-label=${t('close')}>×</a>
    </header>
    ${entry &&
    html`<p class="lead small">
      <span>${size(value.bytes.length)}</span>
      ${(last?.Time || dated) && html`<span>${t('changed')} <${When} index=${entry.ModifyIndex} time=${last?.Time} /></span>`}
      ${last?.Author && html`<span>${last.Author}</span>`}
      <span>${t('index', { index: entry.ModifyIndex })}</span>
      ${entry.Flags > 0 && html`<span>${t('flags', { flags: entry.Flags })}</span>`}
      ${entry.Session && html`<a href=${link('locks', name)}>${t('key.held')}</a>`}
    </p>`}
    <${Replicated} replica=${replica} view="key" name=${name} />
    <${Choices}
      label=${t('show')}
      value=${history}
      options=${[
        [false, t('value')],
        [true, t('history')],
      ]}
      onChoose=${(chosen) => refine({ history: chosen && 'yes', version: '' })}
    />
    ${history && !replica && !versioned && html`<${Unversioned} folder=${folderOf(name)} />`}
    ${live.data !== undefined &&
      (history
        ? html`<${Versions} name=${name} entry=${entry} search=${search} fixed=${Boolean(replica)} />`
        : html`<${Change} name=${name} entry=${entry} value=${value} fixed=${Boolean(replica)} />`)}
  `;
}

/** Says that a key or a folder is a copy, and leads to the original. */
export function Replicated({ replica, view, name }) {
  if (!replica) return null;
  const values = { prefix: replica.Prefix, name: replica.SourceDatacenter };
  return html`<p class="replicated">
    ${t('replica.fixed', values)} <a href=${linkIn(values.name, { view, name })}>${t('replica.source', values)}</a>
  </p>`;
}

/** With `fixed`, the value can only be read. */
function Change({ name, entry, value, fixed }) {
  const index = entry?.ModifyIndex ?? 0;
  const [draft, keep] = useDraft(`key/${name}`);
  const action = useAction();
  const [asking, setAsking] = useState(false);
  const [proposed, setProposed] = useState();
  const text = draft?.text ?? value.text;
  const [language, setLanguage] = useState(() => languageOf(name, text ?? ''));

  useLayoutEffect(() => {
    if (!draft || draft.index === index) return;
    // The saved text has arrived, or only the lock has changed.
    if (draft.saved || (entry && draft.text === value.text)) keep(undefined);
    else if (entry && draft.base === value.text) keep({ ...draft, index });
  }, [index, draft]);

  if (!entry && !draft) {
    return html`<${Empty} text=${t('key.none')} />
      ${!fixed && html`<p class="buttons"><a class="button" href=${link('keys', folderOf(name), { new: 'yes', wished: name })}>${t('key.create')}</a></p>`}`;
  }
  const others = draft && !draft.saved && draft.index !== index && (!entry || draft.base !== value.text);
  const type = (typed) => {
    // The last text can be saved, but not be back from the server yet.
    const seen = draft?.saved ? { index: draft.index, base: draft.text } : (draft ?? { index, base: value.text });
    keep(typed === seen.base && !others ? undefined : { ...seen, text: typed });
  };
  const propose = (body, write) => setProposed({ changes: [{ key: name, before: entry, after: entryOf(name, body, entry?.Flags) }], write });
  const save = (seen) => {
    if (!draft || draft.saved) return;
    const [{ index, base }, sent] = [seen, draft.text];
    propose(bodyOf(sent, entry), async (message) => {
      await demand(replace(name, sent, { index, base }, entry, message));
      // More can have been typed, if the user has closed the question meanwhile.
      keep((latest) => (latest && latest.text !== sent ? { ...latest, base: sent } : { index, base, text: sent, saved: true }));
      say(t('saved'));
    });
  };
  const upload = async ({ target }) => {
    const [file] = target.files;
    if (!file) return;
    await action.run(async () => {
      const bytes = new Uint8Array(await file.arrayBuffer());
      propose(bytes, async (message) => {
        await demand(write(name, bytes, index, entry?.Flags, message));
        say(t('saved'));
      });
    });
    // The same file can be chosen again.
    target.value = '';
  };

  return html`
    ${others &&
    html`<${Conflict}
      title=${entry ? t('conflict') : t('conflict.deleted')}
      name=${name}
      theirs=${entry && value.text}
      yours=${draft.text}
      onTake=${() => keep(undefined)}
      onOverwrite=${() => save({ index, base: value.text })}
    />`}
    <${Secret} name=${name}>
      ${text === undefined
        ? html`<${Hex} bytes=${value.bytes} />`
        : html`<${Editor}
          text=${text}
          language=${language}
          label=${t('value.of', { name })}
          onType=${fixed ? undefined : type}
          onSave=${() => !others && save(draft)}
        />`}
    <//>
    ${value.mixed && html`<p class="mistake">${t('value.mixed')}</p>`}
    <${Outcome} of=${action} />
    <div class="buttons">
      ${text !== undefined &&
      html`
        <button type="button" class="first" disabled=${!draft || draft.saved || others || fixed} onClick=${() => save(draft)}>
          ${t('save')}
        </button>
        ${draft && !draft.saved && !others && html`<button type="button" onClick=${() => keep(undefined)}>${t('discard')}</button>`}
        <label class="language">
          <span class="unseen">${t('language.code')}</span>
          <select value=${language} onChange=${(event) => setLanguage(event.target.value)}>
            <option value="">${t('text')}</option>
            ${LANGUAGES.map((one) => html`<option value=${one}>${one.toUpperCase()}</option>`)}
          </select>
        </label>
      `}
      <span class="end">
        ${!fixed && html`<label class="button quiet">${t('replace')}<input type="file" class="unseen" onChange=${upload} /></label>`}
        <button type="button" class="quiet" onClick=${() => download(name, value.bytes)}>${t('download')}</button>
        ${!fixed && entry && html`<button type="button" class="quiet bad" onClick=${() => setAsking(entry)}>${t('delete')}</button>`}
      </span>
    </div>
    ${proposed &&
    html`<${Proposal}
      ...${proposed}
      title=${t('save.title')}
      action=${t('save')}
      folder=${folderOf(name)}
      onDone=${(drafted) => drafted && keep((latest) => (latest?.text === text ? undefined : latest))}
      onEnd=${() => setProposed(undefined)}
    />`}
    ${asking && html`<${Delete} name=${name} entry=${asking} onDone=${() => keep(undefined)} onEnd=${() => setAsking(false)} />`}
  `;
}

/** The bytes of a value that is no text, as far as anybody reads them. */
export function Hex({ bytes }) {
  const rows = [];
  for (let at = 0; at < Math.min(bytes.length, HEX_BYTES); at += 16) {
    const row = [...bytes.slice(at, at + 16)];
    const codes = row.map((byte) => byte.toString(16).padStart(2, '0')).join(' ');
    const letters = row.map((byte) => (byte > 31 && byte < 127 ? String.fromCharCode(byte) : '·')).join('');
    rows.push(`${at.toString(16).padStart(6, '0')}  ${codes.padEnd(47)}  ${letters}`);
  }
  return html`<p class="empty">${t('value.binary', { shown: size(Math.min(bytes.length, HEX_BYTES)), size: size(bytes.length) })}</p>
    <pre class="hex" tabindex="0">${rows.join('\n')}</pre>`;
}

export function download(name, bytes) {
  const anchor = document.createElement('a');
  anchor.href = URL.createObjectURL(new Blob([bytes]));
  anchor.download = name.split('/').at(-1) || 'value';
  anchor.click();
  URL.revokeObjectURL(anchor.href);
}

/** `entry` is the key as it was when the question was asked. A newer one is not deleted. */
function Delete({ name, entry, onDone, onEnd }) {
  const rule = useRule(name);
  const yes = async (message) => {
    const go = goLater();
    const answer = await act('DELETE', query(keyPath('/v1/kv/', name), { cas: entry.ModifyIndex }), undefined, message);
    await demand(answer.data);
    onDone();
    go('keys', folderOf(name));
    const run = async () => {
      const back = goLater();
      await demand(write(name, opened(entry).bytes, 0, entry.Flags));
      say(t('restored'));
      back('key', name);
    };
    say(t('deleted', { name }), { label: t('undo'), run });
  };
  const words = { title: t('delete.title', { name }), action: t('delete') };
  const text = html`<p>${entry.Session ? t('delete.held') : t('delete.text')}</p>`;
  if (rule === null) return html`<${Question} ...${words} onYes=${yes} onNo=${onEnd}>${text}<//>`;
  return html`<${Proposal} ...${words} folder=${folderOf(name)} changes=${[{ key: name, before: entry }]} write=${yes} onEnd=${onEnd}>${text}<//>`;
}

/** The form for a new key. */
export function NewKey({ folder, wished }) {
  const first = wished ?? folder;
  const [draft, keep] = useDraft(`new/${first}`);
  const { name, text } = draft ?? { name: first, text: '' };
  const change = (name, text) => keep(name === first && text === '' ? undefined : { name, text });
  const action = useAction();
  const taken = action.failure?.error.taken;
  const replica = useReplica(name);
  const rule = useRule(name);
  const [proposed, setProposed] = useState(false);
  const done = () => keep((latest) => (latest === draft ? undefined : latest));
  const put = async (message) => {
    const go = goLater();
    if (!(await write(name, text, 0, 0, message))) throw Object.assign(new Error(t('new.taken')), { taken: name });
    done();
    say(t('saved'));
    go('key', name);
  };
  const create = (event) => {
    event?.preventDefault();
    action.clear();
    reveal(name);
    // Without a rule there is no message to ask for, and the whole change is on the screen.
    if (rule !== null) setProposed(true);
    else action.run(() => put(''));
  };
  return html`
    <header class="detail-head">
      <h1 tabindex="-1">${t('new')}</h1>
      <a class="close" href=${link('keys', folder)} aria-label=${t('close')}>×</a>
    </header>
    <form onSubmit=${create}>
      <label class="wide">
        ${t('new.name')}
        <input class="mono" value=${name} onInput=${(event) => change(event.target.value, text)} required autofocus autocomplete="off" spellcheck=${false} />
      </label>
      <${Replicated} replica=${replica} view="key" name=${name} />
      <${Editor} text=${text} language=${languageOf(name, text)} label=${t('value')} onType=${(typed) => change(name, typed)} onSave=${create} />
      <${Outcome} of=${action} />
      ${taken && html`<p><a href=${link('key', taken)}>${t('new.see')}</a></p>`}
      <p class="buttons">
        <button type="submit" class="first" disabled=${Boolean(replica) || name === '' || name === '.' || name === '..'}>${t('create')}</button>
        ${draft && html`<button type="button" onClick=${() => keep(undefined)}>${t('discard')}</button>`}
      </p>
    </form>
    ${proposed &&
    html`<${Proposal}
      title=${t('new')}
      action=${t('create')}
      folder=${folderOf(name)}
      changes=${[{ key: name, after: entryOf(name, text) }]}
      write=${put}
      onDone=${done}
      onEnd=${() => setProposed(false)}
    />`}
  `;
}

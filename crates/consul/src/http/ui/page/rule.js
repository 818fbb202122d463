// The form for the rule of a folder.

import { Outcome, Question, say } from './action.js';
import { federation, useDatacenter } from './cluster.js';
import { commandLine } from './commands.js';
import { Overtaken, readNewest, useEdit } from './edit.js';
import { Editor } from './editor.js';
import { folderPath } from './folder.js';
import { html, useState } from './html.js';
import { Copy, Field, Tick } from './parts.js';
import { link } from './place.js';
import { applying, folders, useRules } from './rules.js';
import { useShared } from './shared.js';
import { t } from './texts.js';

/** @typedef {import('./rules.js').Rule} Rule */

/** What the page offers for a folder without a rule. */
const OFFER = { Versions: 50, Format: '', Schema: '', Secret: false, Review: false, Inherit: false, Publisher: '', Files: [] };
const FORMATS = ['json', 'yaml', 'toml', 'properties', 'csv'];
const VALIDATIONS = ['Format', 'Schema', 'Files'];

/** @param {{ folder: string }} properties */
export function FolderRule({ folder }) {
  const rules = useRules();
  const fixed = useShared(federation).state === 'hidden';
  const { shown } = useDatacenter();
  if (!rules) return null;
  const [rule = null, ...inherited] = applying(rules, folder);
  return html`<div class="rule">
    ${!rule && html`<p class="empty">${t('rule.none')}</p>`}
    ${rule &&
    rule.Prefix !== folder &&
    html`<p class="notice">${t('rule.above')} <${RuleLink} of=${rule} /></p>`}
    ${inherited.map((outer) => html`<p class="notice">${t('rule.inherited')} <${RuleLink} of=${outer} /></p>`)}
    ${rule?.ProtectedBy?.map((Prefix) => html`<p class="notice">${t('rule.protected')} <${RuleLink} of=${{ Prefix }} /></p>`)}
    ${fixed && html`<p class="notice">${t('rule.right')}</p>`}
    ${fixed && !rule
      ? shown && html`<${Copy} text=${commandLine(`kv rule set -versions=${OFFER.Versions}`, shown, folder)} />`
      : html`<${Form} folder=${folder} rule=${rule} fixed=${fixed} />`}
  </div>`;
}

/** @param {{ of: { Prefix: string } }} properties */
function RuleLink({ of: { Prefix } }) {
  return html`<a class="mono" href=${link('keys', Prefix, { show: 'rule' })}>${Prefix || t('keys.all')}</a>`;
}

/**
 * Names the inner rules that escape the validation of a rule, and what that one escapes of the rule above it.
 * @param {{ rule: Rule }} properties
 */
function Escapes({ rule }) {
  const others = useRules().filter(({ Prefix }) => Prefix !== rule.Prefix);
  const pairs = others.filter(({ Prefix }) => Prefix.startsWith(rule.Prefix)).map((inner) => [inner, rule]);
  const has = (/** @type {Rule} */ one, /** @type {string} */ setting) => one[setting]?.length > 0;
  return [...applying(others, rule.Prefix).map((outer) => [rule, outer]), ...pairs].map(([inner, outer]) => {
    const held = applying([...others, rule], inner.Prefix);
    const lost = VALIDATIONS.filter((setting) => has(outer, setting) && !held.some((one) => has(one, setting)));
    const settings = lost.map((setting) => t(`setting.${setting.toLowerCase()}`)).join(', ');
    return settings && html`<p class="notice"><${RuleLink} of=${inner} /> ${t('rule.escapes', { outer: outer.Prefix || t('keys.all'), settings })}</p>`;
  });
}

/** @param {{ files: import('./rules.js').FileRule[], onChange: (files: unknown[]) => void }} properties */
function Files({ files, onChange }) {
  const row = (/** @type {import('./rules.js').FileRule} */ file, /** @type {number} */ at) => {
    const field = (/** @type {string} */ name, /** @type {string} */ placeholder) =>
      html`<${Field}
        name=${`File${name}`}
        class="mono"
        label=${t(`rule.file.${name.toLowerCase()}`)}
        placeholder=${placeholder}
        required=${name === 'Pattern'}
        value=${file[name]}
        onType=${(text) => onChange(files.with(at, { ...file, [name]: text }))}
      />`;
    return html`<div class="fields">${field('Pattern', '*.csv')} ${field('Format', 'none')} ${field('Encoding', 'gbk')} ${field('Schema', '')}</div>
      <p class="buttons"><button type="button" class="quiet bad" onClick=${() => onChange(files.toSpliced(at, 1))}>${t('rule.file.remove')}</button></p>`;
  };
  const add = () => onChange([...files, { Pattern: '', Format: '', Encoding: '', Schema: '' }]);
  return html`${files.map(row)}
    <p class="buttons"><button type="button" onClick=${add}>${t('rule.file.add')}</button></p>`;
}

/** @param {{ folder: string, rule: Rule | null, fixed: boolean }} properties */
function Form({ folder, rule, fixed }) {
  const rules = useRules();
  const own = rules.find(({ Prefix }) => Prefix === folder);
  // A folder without a rule of its own begins with the one above it.
  const [above] = applying(rules.filter((one) => one !== own), folder);
  const editable = (/** @type {Rule} */ one = above) => Object.fromEntries(Object.entries(OFFER).map(([name, value]) => [name, one?.[name] ?? value]));
  const read = async () => {
    const { data, headers } = await readNewest(`/v1/folder/rules?extended&prefix=${encodeURIComponent(folder)}`);
    return { data: data.find((/** @type {Rule} */ { Prefix }) => Prefix === folder), headers };
  };
  const edit = useEdit(`rule/${folder}`, own, editable, read);
  const { action, change: set, there } = edit;
  const now = { ...edit.fields, Prefix: folder };
  const [asking, setAsking] = useState('');
  const send = async (/** @type {string} */ method, /** @type {object} */ body) => {
    await edit.write(async (write) => (await write(method, folderPath('rule', folder), body), body)).finally(folders.again);
    say(t('saved'));
  };
  const save = () => send('PUT', now);
  const submit = (/** @type {Event} */ event) => {
    event?.preventDefault();
    if (rule && now.Versions < there.Versions) setAsking('fewer');
    else action.run(save);
  };
  return html`<${Overtaken} edit=${edit} lines=${(fields) => JSON.stringify(fields, null, 2)} onOverwrite=${() => submit(undefined)} />
    <form onSubmit=${submit}>
      <fieldset disabled=${fixed}>
        <label class="wide">
          ${t('rule.versions')}
          <input name="Versions" type="number" min="0" required value=${now.Versions} onInput=${({ target }) => set({ Versions: target.value && Number(target.value) })} />
        </label>
        <label class="wide">
          ${t('rule.format')}
          <select name="Format" value=${now.Format} onChange=${({ target }) => set({ Format: target.value })}>
            <option value="">${t('rule.format.none')}</option>
            <option value="auto">${t('rule.format.auto')}</option>
            ${FORMATS.map((one) => html`<option value=${one}>${one === 'properties' ? one : one.toUpperCase()}</option>`)}
          </select>
        </label>
        <${Tick} label=${t('rule.secret')} checked=${now.Secret} onChange=${(Secret) => set({ Secret })} />
        <${Tick} label=${t('rule.review')} checked=${now.Review} onChange=${(Review) => set({ Review, Publisher: Review ? there.Publisher : '' })} />
        ${now.Review && html`<${Field} name="Publisher" label=${t('rule.publisher')} value=${now.Publisher} onType=${(Publisher) => set({ Publisher })} />`}
        <${Tick} label=${t('rule.inherit')} checked=${now.Inherit} onChange=${(Inherit) => set({ Inherit })} />
        <${Escapes} rule=${now} />
        <${Files} files=${now.Files} onChange=${(Files) => set({ Files })} />
      </fieldset>
      ${(!fixed || now.Schema) &&
      html`<p class="label">${t('rule.schema')}</p>
        <${Editor} text=${now.Schema} language="json" label=${t('rule.schema')} onType=${fixed ? undefined : (Schema) => set({ Schema })} />`}
      <${Outcome} of=${action} />
      ${!fixed &&
      html`<p class="buttons">
        <button type="submit" class="first" disabled=${edit.isOvertaken || action.busy}>${t('rule.set')}</button>
        ${edit.isChanged && html`<button type="button" onClick=${edit.discard}>${t('discard')}</button>`}
        ${own && html`<button type="button" class="quiet bad end" onClick=${() => setAsking(JSON.stringify(there))}>${t('rule.remove')}</button>`}
      </p>`}
    </form>
    ${asking === 'fewer' &&
    html`<${Question} title=${t('rule.fewer')} action=${t('rule.set')} onYes=${save} onNo=${() => setAsking('')}><p>${t('rule.fewer.text')}</p><//>`}
    ${asking === JSON.stringify(there) &&
    html`<${Question} title=${t('rule.remove.title')} action=${t('rule.remove')} onYes=${() => send('DELETE', undefined)} onNo=${() => setAsking('')}>
      <p>${t('rule.remove.text')}</p>
    <//>`}`;
}

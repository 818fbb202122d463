// What a token or a role gets its rights from: policies, roles, and the services and nodes that need rights of their own.

import { templateOf } from './acl.js';
import { useDatacenter } from './cluster.js';
import { html, useRef } from './html.js';
import { link } from './place.js';
import { t } from './texts.js';

/** Without `onChange` they can only be read. */
export function Sources({ of, all, onChange }) {
  const Datacenter = useDatacenter().shown;
  const linked = (kind) => {
    const known = all[kind] ?? [];
    const make = (text) => known.filter(({ Name }) => Name === text).map(({ ID, Name }) => ({ ID, Name }))[0];
    return { known, make, nameOf: (one) => one.Name, place: (one) => link(kind, one.ID) };
  };
  const fields = {
    Policies: linked('policies'),
    Roles: linked('roles'),
    ServiceIdentities: {
      make: (ServiceName) => ({ ServiceName }),
      nameOf: (one) => one.ServiceName,
      place: (one) => link('services', one.ServiceName),
    },
    NodeIdentities: {
      make: (NodeName) => ({ NodeName, Datacenter }),
      nameOf: (one) => one.NodeName,
      place: (one) => link('nodes', one.NodeName),
    },
    TemplatedPolicies: { nameOf: templateOf },
  };
  return Object.entries(fields)
    .filter(([field, { make }]) => (make ? of[field] : of[field].length))
    .map(
      ([field, ways]) =>
        html`<${Names} key=${field} field=${field} of=${of[field]} ...${ways} onChange=${onChange && ((list) => onChange({ [field]: list }))} />`,
    );
}

/** A field for several names. `make` gives what a name stands for, or nothing if there is no such. Without it, none can be added. */
function Names({ field, of, known, make, nameOf, place, onChange }) {
  const input = useRef();
  const add = () => {
    const text = input.current.value.trim();
    const one = text && make(text);
    if (one) {
      input.current.value = '';
      if (!of.some((other) => nameOf(other) === text)) onChange([...of, one]);
    }
    input.current.setCustomValidity(text && !one ? t('source.unknown', { name: text }) : '');
    input.current.reportValidity();
    input.current.focus();
  };
  const onInput = (event) => {
    // A name that is chosen from the list is not typed. Browsers tell this in two ways.
    if (event.target.value && (!event.inputType || event.inputType === 'insertReplacementText')) add();
    // Otherwise a name that was typed and not added would be lost without a word.
    else input.current.setCustomValidity(event.target.value && t('source.pending'));
  };
  const onKeyDown = (event) => {
    if (event.key !== 'Enter' || !event.target.value) return;
    event.preventDefault();
    add();
  };
  const remove = (one) => {
    onChange(of.filter((other) => other !== one));
    input.current?.focus();
  };
  return html`<fieldset class="names">
    <legend>${t(`source.${field}`)}</legend>
    ${of.length > 0 &&
    html`<ul>
      ${of.map(
        (one) => html`<li key=${nameOf(one)}>
          <a href=${place?.(one)}>${nameOf(one)}</a>
          ${onChange && html`<button type="button" class="quiet" aria-label=${t('source.remove', { name: nameOf(one) })} onClick=${() => remove(one)}>×</button>`}
        </li>`,
      )}
    </ul>`}
    ${!of.length && !onChange && html`<p class="faint">–</p>`}
    ${onChange &&
    make &&
    html`<div class="add">
      <input
        ref=${input}
        list=${known && `known-${field}`}
        aria-label=${t('source.add', { field: t(`source.${field}`) })}
        autocomplete="off"
        spellcheck=${false}
        onInput=${onInput}
        onKeyDown=${onKeyDown}
      />
      <button type="button" onClick=${add}>${t('add')}</button>
    </div>`}
    ${known && html`<datalist id="known-${field}">${known.map((one) => html`<option value=${one.Name} />`)}</datalist>`}
  </fieldset>`;
}

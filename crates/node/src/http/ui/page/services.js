// The list of services, and the page of a single service: its instances, their health, and how programs find them.

import { query } from './api.js';
import { agent } from './cluster.js';
import { html, useState } from './html.js';
import { LongList, arrows } from './list.js';
import { useLive } from './live.js';
import { Maintenance } from './maintenance.js';
import { Choices, Copy, Grow, Instances, Search, State, Trouble, worst } from './parts.js';
import { datacenter, link, refine } from './place.js';
import { useShared } from './shared.js';
import { t } from './texts.js';
import { When, number } from './time.js';

/** A text with one of the operators of Consul's filter language is a filter. Any other text is a part of a name. */
export function wanted(text = '') {
  const expression = /^not\s|\s(==|!=|in|not|contains|matches|is)\s/.test(text);
  return expression ? { filter: text } : { contains: text };
}

/** The search field above a list, and the choice between all entries and failing ones. */
export function Narrow({ search, counts, label }) {
  const { filter } = wanted(search.contains);
  const options = [
    ['', counts ? t('all.n', { n: number(counts.Total) }) : t('all')],
    ['yes', counts ? t('failing.n', { n: number(counts.Failing) }) : t('failing')],
  ];
  return html`<div class="narrow">
    <${Search}
      value=${search.contains ?? ''}
      label=${label}
      onSearch=${(contains) => refine({ contains })}
      note=${filter && t('search.filter')}
    />
    <${Choices} label=${t('show')} value=${search.failing ?? ''} options=${options} onChoose=${(failing) => refine({ failing })} />
  </div>`;
}

export function Services({ search }) {
  const [counts, setCounts] = useState();
  return html`
    <h1 tabindex="-1">${t('services')}</h1>
    <${Narrow} search=${search} counts=${counts} label=${t('services.search')} />
    <${LongList}
      path=${query('/v1/summary/services', { ...wanted(search.contains), failing: Boolean(search.failing) })}
      failing=${search.failing}
      label=${t('services')}
      empty=${search.contains || search.failing ? t('nothing.found') : t('services.none')}
      unseen=${!search.contains && !search.failing && t('services.unseen')}
      onAnswer=${setCounts}
      row=${({ Name, Status, Instances: instances, Tags }) => html`<a class="row" href=${link('services', Name)}>
        <${State} of=${Status} hidden />
        <strong class="name">${Name}</strong>
        <span class="some"><${Instances} of=${instances} /></span>
        <span class="tags">${Tags.join('  ')}</span>
      </a>`}
    />
  `;
}

/** A filter for the instances of a service that contain a text. The server applies it. */
function instancesWith(text) {
  const { filter, contains } = wanted(text);
  if (filter || !contains) return filter;
  const quoted = contains.includes('`') ? JSON.stringify(contains) : `\`${contains}\``;
  const texts = ['Node.Node', 'Node.Address', 'Service.ID', 'Service.Address'].map(
    (field) => `${field} contains ${quoted}`,
  );
  return [...texts, `${quoted} in Service.Tags`].join(' or ');
}

export function Service({ name, search }) {
  const path = `/v1/health/service/${encodeURIComponent(name)}`;
  const { data, error } = useLive(query(path, { filter: instancesWith(search.contains) }));
  const states = data?.map((one) => ({ ...one, state: worst(one.Checks.map((check) => check.Status)) })) ?? [];
  const counts = { passing: 0, warning: 0, critical: 0 };
  states.forEach(({ state }) => (counts[state] += 1));
  const order = ['critical', 'warning', 'passing'];
  const shown = order.flatMap((state) => states.filter((one) => one.state === state));
  return html`
    <p class="path"><a href=${link('services')}>${t('services')}</a></p>
    <h1 tabindex="-1">${name}</h1>
    ${data &&
    html`<p class="lead">
      ${order.filter((state) => counts[state]).map((state) => html`<span class="count"><${State} of=${state} hidden />${t(`instances.${state}`, { n: counts[state] })}</span>`)}
    </p>`}
    <${Finding} name=${name} />
    <${Trouble} error=${error} />
    <section aria-labelledby="instances">
      <h2 id="instances">${t('instances.all')}</h2>
      <${Search} value=${search.contains ?? ''} label=${t('service.search')} onSearch=${(contains) => refine({ contains })} />
      ${data && !data.length && html`<p class="empty">${search.contains ? t('nothing.found') : t('service.none')}</p>`}
      <ul class="rows instances" onKeyDown=${arrows}>
        <${Grow} items=${shown}>${(one) => html`<${Instance} key=${`${one.Node.Node}/${one.Service.ID}`} of=${one} />`}<//>
      </ul>
    </section>
  `;
}

/** Commands that find the healthy instances. */
function Finding({ name }) {
  const config = useShared(agent)?.DebugConfig;
  if (!config) return null;
  const domain = config.DNSDomain.replace(/\.$/, '');
  const host = [name, 'service', datacenter, domain].filter(Boolean).join('.');
  // DNS takes what comes before a dot for a tag, and dig takes a dash at the start for a flag.
  const dns = /^\w[\w-]*$/.test(name) && /^[\w.-]+$/.test(host) && config.DNSPort > 0;
  const url = query(`${location.origin}/v1/health/service/${encodeURIComponent(name).replaceAll("'", '%27')}?passing`, { dc: datacenter });
  return html`<section class="finding" aria-label=${t('finding')}>
    ${dns && html`<${Copy} label="DNS" text=${`dig @${location.hostname.replaceAll(/[[\]]/g, '')} -p ${config.DNSPort} ${host} SRV`} />`}
    <${Copy} label="HTTP" text=${`curl '${url}'`} />
  </section>`;
}

function Instance({ of: { Node, Service: service, Checks, state } }) {
  const [open, setOpen] = useState(undefined);
  const shown = open ?? state !== 'passing';
  const address = service.Address || Node.Address;
  const at = address.includes(':') ? `[${address}]` : address;
  return html`<li>
    <button type="button" class="instance" aria-expanded=${shown} onClick=${() => setOpen(!shown)}>
      <${State} of=${state} hidden />
      <span class="mono name">${service.Port ? `${at}:${service.Port}` : address}</span>
      <span>${Node.Node}</span>
      <span class="mono faint">${service.ID}</span>
      <span class="tags">${service.Tags?.join('  ')}</span>
    </button>
    ${shown &&
    html`<div class="inside">
      <${CheckList} of=${Checks} />
      <${Pairs} of=${service.Meta} />
      <p><a href=${link('nodes', Node.Node)}>${t('node.see', { node: Node.Node })}</a></p>
      <${Maintenance} node=${Node.Node} id=${service.ID} checks=${Checks} />
    </div>`}
  </li>`;
}

/** Checks with their output, failing ones first. */
export function CheckList({ of }) {
  if (!of.length) return html`<p class="empty">${t('checks.none')}</p>`;
  const order = { critical: 0, warning: 1, passing: 2 };
  return html`<ul class="checks">
    ${[...of]
      .sort((a, b) => order[a.Status] - order[b.Status])
      .map(
        (check) => html`<li key=${check.CheckID}>
          <p>
            <${State} of=${check.Status} />
            <strong>${check.Name || check.CheckID}</strong>
            <span class="faint">${[check.Type, check.Interval].filter(Boolean).join(' · ')}</span>
            <${When} index=${check.ModifyIndex} />
          </p>
          ${check.Notes && html`<p class="faint">${check.Notes}</p>`}
          ${check.Output && html`<pre tabindex="0">${check.Output.trim()}</pre>`}
        </li>`,
      )}
  </ul>`;
}

/** Pairs of metadata. */
export function Pairs({ of }) {
  const pairs = Object.entries(of ?? {}).filter(([, value]) => value !== '');
  if (!pairs.length) return null;
  return html`<dl class="pairs">
    ${pairs.map(([name, value]) => html`<div><dt>${name}</dt><dd class="mono">${value}</dd></div>`)}
  </dl>`;
}

// The list of services, and the page of a single service: its instances, their health, and how programs find them.

import { query } from './api.js';
import { CheckList, stateOfAll, useCurrentOutput } from './checks.js';
import { agent } from './cluster.js';
import { curlCommand } from './commands.js';
import { html, useState } from './html.js';
import { useLive } from './live.js';
import { Maintenance } from './maintenance.js';
import { Choices, Copy, Instances, State } from './parts.js';
import { datacenter, link, refine } from './place.js';
import { useShared } from './shared.js';
import { Filter, LiveTable, Table, healthColumn, matching } from './table.js';
import { t } from './texts.js';
import { number } from './time.js';
import { bearer } from './token.js';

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
    <${Filter} label=${label} note=${filter && t('search.filter')} />
    <${Choices} label=${t('show')} value=${search.failing ?? ''} options=${options} onChoose=${(failing) => refine({ failing, page: '' })} />
  </div>`;
}

/** The column that counts the instances of each row. */
export function instancesColumn() {
  const all = ({ Instances: { Passing, Warning, Critical } }) => Passing + Warning + Critical;
  return { id: 'instances', title: t('instances.all'), width: 150, cell: (row) => html`<${Instances} of=${row.Instances} />`, by: all, descending: true };
}

export function tagsColumn(tags) {
  const text = (row) => tags(row)?.join('  ') ?? '';
  return { id: 'tags', title: t('column.tags'), minor: true, look: 'faint spaced', cell: text, by: text };
}

/** The worst state among counted instances. Those in maintenance count as critical, too. */
function worstOf({ Warning, Critical, Maintenance = 0 }) {
  return Critical > Maintenance ? 'critical' : Warning ? 'warning' : Maintenance ? 'maintenance' : 'passing';
}

export function Services({ search }) {
  const [counts, setCounts] = useState();
  const columns = [
    healthColumn(({ Instances }) => worstOf(Instances)),
    { id: 'name', title: t('column.service'), main: true, look: 'loud', cell: (one) => one.Name, by: (one) => one.Name },
    instancesColumn(),
    tagsColumn((one) => one.Tags),
  ];
  return html`
    <h1 tabindex="-1">${t('services')}</h1>
    <${Narrow} search=${search} counts=${counts} label=${t('services.search')} />
    <${LiveTable}
      path=${query('/v1/summary/services', { ...wanted(search.contains), failing: Boolean(search.failing) })}
      label=${t('services')}
      columns=${columns}
      order="name"
      initial="health"
      keyOf=${(one) => one.Name}
      to=${(one) => link('services', one.Name)}
      empty=${search.contains || search.failing ? t('nothing.found') : t('services.none')}
      onAnswer=${setCounts}
    />
  `;
}

function address({ Node, Service: { Address, Port } }) {
  const host = Address || Node.Address;
  return Port ? `${host.includes(':') ? `[${host}]` : host}:${Port}` : host;
}

export function Service({ name, search }) {
  const { filter, contains = '' } = wanted(search.contains);
  const { data } = useLive(query(`/v1/health/service/${encodeURIComponent(name)}`, { filter }), { keeps: true });
  const current = useCurrentOutput();
  const found = matching(data ?? [], contains, (one) => [address(one), one.Node.Node, one.Node.Address, one.Service.ID, ...(one.Service.Tags ?? [])]);
  const states = found.map((one) => ({ ...one, Checks: one.Checks.map(current), state: stateOfAll(one.Checks) }));
  const counts = { passing: 0, warning: 0, critical: 0, maintenance: 0 };
  states.forEach(({ state }) => (counts[state] += 1));
  const order = ['critical', 'warning', 'maintenance', 'passing'];
  return html`
    <p class="path"><a href=${link('services')}>${t('services')}</a></p>
    <h1 tabindex="-1">${name}</h1>
    ${data &&
    html`<p class="lead">
      ${order.filter((state) => counts[state]).map((state) => html`<span class="count"><${State} of=${state} hidden />${t(`instances.${state}`, { n: counts[state] })}</span>`)}
    </p>`}
    <${Finding} name=${name} />
    <section aria-labelledby="instances">
      <h2 id="instances">${t('instances.all')}</h2>
      <${Filter} label=${t('service.search')} />
      ${data && html`<${InstanceTable} rows=${states} empty=${search.contains ? t('nothing.found') : t('service.none')} />`}
    </section>
  `;
}

/** Commands that find the healthy instances. */
function Finding({ name }) {
  const config = useShared(agent)?.DebugConfig;
  const needsToken = Boolean(useShared(bearer));
  const domain = config?.DNSDomain.replace(/\.$/, '');
  const host = [name, 'service', datacenter, domain].filter(Boolean).join('.');
  // DNS takes what comes before a dot for a tag, and dig takes a dash at the start for a flag.
  const dns = /^\w[\w-]*$/.test(name) && /^[\w.-]+$/.test(host) && config?.DNSPort > 0;
  const url = query(`${location.origin}/v1/health/service/${encodeURIComponent(name).replaceAll("'", '%27')}?passing`, { dc: datacenter });
  return html`<section class="finding" aria-label=${t('finding')}>
    ${dns && html`<${Copy} label="DNS" text=${`dig @${location.hostname.replaceAll(/[[\]]/g, '')} -p ${config.DNSPort} ${host} SRV`} />`}
    <${Copy} label="HTTP" text=${curlCommand(url, needsToken)} />
    ${needsToken && html`<p class="search-note">${t('finding.variables')}</p>`}
  </section>`;
}

/** An instance that is not passing shows its checks, until the user closes it. */
function InstanceTable({ rows, empty }) {
  const [chosen, setChosen] = useState({});
  const keyOf = ({ Node, Service }) => `${Node.Node}/${Service.ID}`;
  const isOpen = (one) => chosen[keyOf(one)] ?? one.state !== 'passing';
  const opener = (one) =>
    html`<button type="button" class="opens instance" aria-expanded=${isOpen(one)} onClick=${() => setChosen({ ...chosen, [keyOf(one)]: !isOpen(one) })}>${address(one)}</button>`;
  const columns = [
    healthColumn((one) => one.state),
    { id: 'address', title: t('column.address'), main: true, look: 'mono', cell: opener, by: address },
    { id: 'node', title: t('node'), cell: (one) => one.Node.Node, by: (one) => one.Node.Node },
    { id: 'id', title: 'ID', minor: true, look: 'mono faint', cell: (one) => one.Service.ID, by: (one) => one.Service.ID },
    tagsColumn((one) => one.Service.Tags),
  ];
  const inside = ({ Node, Service, Checks }) => html`<div class="inside">
    <${CheckList} of=${Checks} />
    <${Pairs} of=${Service.Meta} />
    <p><a href=${link('nodes', Node.Node)}>${t('node.see', { node: Node.Node })}</a></p>
    <${Maintenance} node=${Node.Node} id=${Service.ID} checks=${Checks} />
  </div>`;
  return html`<${Table} label=${t('instances.all')} ...${{ rows, columns, keyOf, empty }} order="health" below=${(one) => isOpen(one) && inside(one)} />`;
}

/** Pairs of metadata. */
export function Pairs({ of }) {
  const pairs = Object.entries(of ?? {}).filter(([, value]) => value !== '');
  if (!pairs.length) return null;
  return html`<dl class="pairs">
    ${pairs.map(([name, value]) => html`<div><dt>${name}</dt><dd class="mono">${value}</dd></div>`)}
  </dl>`;
}

// The list of nodes, and the page of a single node with its services and checks.

import { query } from './api.js';
import { CheckList, stateOfAll, useCurrentOutput } from './checks.js';
import { html, useState } from './html.js';
import { useLive } from './live.js';
import { Maintenance } from './maintenance.js';
import { State } from './parts.js';
import { link } from './place.js';
import { Narrow, Pairs, instancesColumn, tagsColumn, wanted } from './services.js';
import { Empty } from './standing.js';
import { LiveTable, Table, healthColumn } from './table.js';
import { t } from './texts.js';

export function Nodes({ search }) {
  const [counts, setCounts] = useState();
  const columns = [
    healthColumn((one) => (one.Maintenance ? 'maintenance' : one.Status)),
    { id: 'name', title: t('node'), main: true, look: 'loud', cell: (one) => one.Node, by: (one) => one.Node },
    instancesColumn(),
    { id: 'address', title: t('column.address'), minor: true, look: 'mono faint', cell: (one) => one.Address, by: (one) => one.Address },
  ];
  return html`
    <h1 tabindex="-1">${t('nodes')}</h1>
    <${Narrow} search=${search} counts=${counts} label=${t('nodes.search')} />
    <${LiveTable}
      path=${query('/v1/summary/nodes', { ...wanted(search.contains), failing: Boolean(search.failing) })}
      wait=${5}
      label=${t('nodes')}
      columns=${columns}
      order="name"
      keyOf=${(one) => one.Node}
      to=${(one) => link('nodes', one.Node)}
      empty=${t('nothing.found')}
      onAnswer=${setCounts}
    />
  `;
}

export function Node({ name }) {
  const { data } = useLive(`/v1/catalog/node-services/${encodeURIComponent(name)}`);
  const { data: checks } = useLive(`/v1/health/node/${encodeURIComponent(name)}`);
  const current = useCurrentOutput();
  const node = data?.Node;
  if (!node || !checks) {
    return html`
      <p class="path"><a href=${link('nodes')}>${t('nodes')}</a></p>
      <h1 tabindex="-1">${name}</h1>
      ${data !== undefined && !node && html`<${Empty} text=${t('node.none')} />`}
    `;
  }
  const own = checks.filter((check) => !check.ServiceID).map(current);
  const columns = [
    // The checks of the node count for each of its instances.
    healthColumn(({ ID }) => stateOfAll(checks.filter((check) => !check.ServiceID || check.ServiceID === ID))),
    { id: 'name', title: t('column.service'), main: true, look: 'loud', cell: (one) => one.Service, by: (one) => one.Service },
    { id: 'port', title: t('column.port'), width: 76, look: 'mono faint', cell: (one) => one.Port, by: (one) => one.Port ?? 0 },
    tagsColumn((one) => one.Tags),
  ];
  return html`
    <p class="path"><a href=${link('nodes')}>${t('nodes')}</a></p>
    <h1 tabindex="-1">${name}</h1>
    <p class="lead">
      <${State} of=${stateOfAll(own)} />
      <span class="mono">${node.Address}</span>
    </p>
    <div class="halves">
      <section aria-labelledby="services">
        <h2 id="services">${t('services')}</h2>
        <${Table}
          label=${t('services')}
          rows=${data.Services}
          columns=${columns}
          order="health"
          keyOf=${(one) => one.ID}
          to=${(one) => link('services', one.Service)}
          words=${(one) => [one.Service, one.ID, String(one.Port), ...(one.Tags ?? [])]}
          empty=${t('node.empty')}
        />
      </section>
      <div>
        <section aria-labelledby="checks">
          <h2 id="checks">${t('node.checks')}</h2>
          <${CheckList} of=${own} />
          <${Maintenance} node=${node.Node} checks=${own} />
        </section>
        <section aria-labelledby="about">
          <h2 id="about">${t('node.about')}</h2>
          <${Pairs} of=${{ ID: node.ID, ...node.Meta }} />
        </section>
      </div>
    </div>
  `;
}

// The list of nodes, and the page of a single node with its services and checks.

import { query } from './api.js';
import { html, useState } from './html.js';
import { LongList, arrows } from './list.js';
import { useLive } from './live.js';
import { Grow, Instances, State, Trouble, worst } from './parts.js';
import { link } from './place.js';
import { CheckList, Narrow, Pairs, wanted } from './services.js';
import { t } from './texts.js';

export function Nodes({ search }) {
  const [counts, setCounts] = useState();
  return html`
    <h1 tabindex="-1">${t('nodes')}</h1>
    <${Narrow} search=${search} counts=${counts} label=${t('nodes.search')} />
    <${LongList}
      path=${query('/v1/summary/nodes', { ...wanted(search.contains), failing: Boolean(search.failing) })}
      wait="5s"
      failing=${search.failing}
      label=${t('nodes')}
      empty=${t('nothing.found')}
      unseen=${!search.contains && !search.failing && t('nodes.unseen')}
      onAnswer=${setCounts}
      row=${({ Node, Address, Status, Instances: instances }) => html`<a class="row" href=${link('nodes', Node)}>
        <${State} of=${Status} hidden />
        <strong class="name">${Node}</strong>
        <span class="some"><${Instances} of=${instances} /></span>
        <span class="mono faint tags">${Address}</span>
      </a>`}
    />
  `;
}

export function Node({ name }) {
  const { data, error } = useLive(`/v1/catalog/node-services/${encodeURIComponent(name)}`);
  const { data: checks } = useLive(`/v1/health/node/${encodeURIComponent(name)}`);
  const node = data?.Node;
  if (!node || !checks) {
    return html`
      <p class="path"><a href=${link('nodes')}>${t('nodes')}</a></p>
      <h1 tabindex="-1">${name}</h1>
      <${Trouble} error=${error} />
      ${data && html`<p class="empty">${t('node.none')}</p>`}
    `;
  }
  const own = checks.filter((check) => !check.ServiceID);
  const stateOf = ({ ID }) => worst(checks.filter((check) => check.ServiceID === ID).map((check) => check.Status));
  return html`
    <p class="path"><a href=${link('nodes')}>${t('nodes')}</a></p>
    <h1 tabindex="-1">${name}</h1>
    <p class="lead">
      <${State} of=${worst(own.map((check) => check.Status))} />
      <span class="mono">${node.Address}</span>
    </p>
    <${Trouble} error=${error} />
    <div class="halves">
      <section aria-labelledby="services">
        <h2 id="services">${t('services')}</h2>
        ${!data.Services.length && html`<p class="empty">${t('node.empty')}</p>`}
        <ul class="rows" onKeyDown=${arrows}>
          <${Grow} items=${data.Services}>
            ${(service) => html`<li key=${service.ID}>
              <a class="row" href=${link('services', service.Service)}>
                <${State} of=${stateOf(service)} hidden />
                <strong class="name">${service.Service}</strong>
                <span class="mono faint some">${service.Port || ''}</span>
                <span class="tags">${service.Tags?.join('  ')}</span>
              </a>
            </li>`}
          <//>
        </ul>
      </section>
      <div>
        <section aria-labelledby="checks">
          <h2 id="checks">${t('node.checks')}</h2>
          <${CheckList} of=${own} />
        </section>
        <section aria-labelledby="about">
          <h2 id="about">${t('node.about')}</h2>
          <${Pairs} of=${{ ID: node.ID, ...node.Meta }} />
        </section>
      </div>
    </div>
  `;
}

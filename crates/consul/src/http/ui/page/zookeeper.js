// The nodes of ZooKeeper's protocol, read-only: the children of a node, and the node itself next to them.

import { query } from './api.js';
import { languageOf } from './code.js';
import { Editor } from './editor.js';
import { opened } from './entry.js';
import { html, useMemo } from './html.js';
import { Path } from './keys.js';
import { useLive } from './live.js';
import { Copy } from './parts.js';
import { link } from './place.js';
import { Empty } from './standing.js';
import { Table } from './table.js';
import { t } from './texts.js';
import { bytes, number } from './time.js';
import { Hex, download } from './value.js';

/**
 * @typedef {{ Scheme: string, ID: string, Permissions: number }} Grant
 * @typedef {{ Path: string, Value: string | null, IsNull: boolean, Kind: string, Session: string, ACL: Grant[],
 *   Czxid: number, Mzxid: number, Mtime: number, Version: number, Children: number }} Znode
 * @typedef {{ Zxid: number, Node: Znode | null, Children: string[], HasMore: boolean }} Listing
 */

/** The number of children on a page. */
const PAGE = 100;

/** @type {(path: string, after?: string) => string} The address has the path without slashes at its ends. */
const to = (path, after = '') => link('zookeeper', path.replace(/^\/|\/$/g, ''), { after });

/** @type {(zxid: number) => string} */
const hex = (zxid) => `0x${zxid.toString(16)}`;

/** @param {{ name: string, search: { after?: string } }} place */
export function ZooKeeper({ name, search: { after = '' } }) {
  const asked = query('/v1/zookeeper/nodes', { path: `/${name}`, after, limit: PAGE });
  /** @type {{ data?: Listing, state: string }} */
  const { data: listing, state } = useLive(asked);
  return html`
    <h1 tabindex="-1">${t('zookeeper')}</h1>
    <${Path} folder=${name && `${name}/`} to=${to} />
    ${state === 'hidden' &&
    html`<p class="empty">${t('zookeeper.right')}</p>
      <${Copy} text=${'znode_prefix "" { policy = "read" }'} />`}
    ${listing && !listing.Node && html`<${Empty} text=${t(name ? 'zookeeper.missing' : 'zookeeper.none')} />`}
    ${listing && !listing.Node && !name && html`<${Copy} text="ports { zookeeper = 2181 }" />`}
    ${listing?.Node &&
    html`<${Content} key=${name} node=${listing.Node} /><${Children} name=${name} after=${after} listing=${listing} />`}
  `;
}

/** @param {{ node: Znode }} properties */
function Content({ node }) {
  const value = useMemo(() => opened(node), [node.Value]);
  /** @type {(grant: Grant) => string} As zkCli writes it. */
  const spell = ({ Scheme, ID, Permissions }) =>
    `${Scheme}:${ID}:${[...'cdrwa'].filter((letter) => Permissions & (1 << 'rwcda'.indexOf(letter))).join('')}`;
  const facts = [
    [t('zookeeper.kind'), `${t(`zookeeper.${node.Kind}`)} ${node.Session}`],
    [t('zookeeper.created'), hex(node.Czxid)],
    [t('zookeeper.changed'), hex(node.Mzxid)],
    [t('etcd.version'), node.Version],
    [t('zookeeper.children'), number(node.Children)],
    [t('etcd.size'), node.IsNull ? 'null' : bytes(value.bytes.length)],
    [t('zookeeper.acl'), html`<code>${node.ACL.map(spell).join(', ')}</code>`],
  ];
  const label = t('value.of', { name: node.Path });
  return html`
    <dl class="pairs">${facts.map(([what, fact]) => html`<div><dt>${what}</dt><dd>${fact}</dd></div>`)}</dl>
    ${value.bytes.length > 0 &&
    html`${value.text === undefined
        ? html`<${Hex} bytes=${value.bytes} />`
        : html`<${Editor} text=${value.text} language=${languageOf(node.Path, value.text)} label=${label} />`}
      <p class="buttons">
        <button type="button" class="end quiet" onClick=${() => download(node.Path, value.bytes)}>
          ${t('download')}
        </button>
      </p>`}
  `;
}

/** @param {{ name: string, after: string, listing: Listing }} properties */
function Children({ name, after, listing: { Children, HasMore } }) {
  const columns = [{ id: 'name', title: t('zookeeper.children'), main: true, look: 'mono spaced', cell: String, by: String }];
  return html`
    <${Table}
      label=${t('zookeeper.children')}
      rows=${Children}
      columns=${columns}
      order="name"
      partial=${Boolean(after) || HasMore}
      keyOf=${String}
      to=${(child) => to(`${name}/${child}`)}
      words=${(child) => [child]}
    />
    <p class="buttons">
      ${after && html`<a class="button" href=${to(name)}>${t('page.first')}</a>`}
      ${HasMore && html`<a class="button" href=${to(name, Children.at(-1))}>${t('page.next')}</a>`}
    </p>
  `;
}

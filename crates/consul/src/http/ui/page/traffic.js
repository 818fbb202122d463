// The plots of traffic on the overview.

import { html, useState } from './html.js';
import { isOld, useWatched } from './reading.js';
import { useShared } from './shared.js';
import { t } from './texts.js';
import { clock, moments, number, span } from './time.js';

/** The time that the charts cover, in milliseconds. */
const CHARTED = 15 * 60_000;

export function Traffic() {
  const { data } = useWatched(moments, { hidden: false });
  return (
    data &&
    html`<section aria-labelledby="traffic">
      <h2 id="traffic">${t('traffic')}</h2>
      <${Chart} all=${data} field="Writes" title=${t('traffic.writes')} />
      <${Chart} all=${data} field="Reads" title=${t('traffic.reads')} />
    </section>`
  );
}

/**
 * A chart of operations per second in the last minutes.
 * @param {{ all: { Time: number }[], field: string, title: string }} properties
 */
function Chart({ all, field, title }) {
  const old = useShared(isOld);
  const [at, setAt] = useState(null);
  const begin = (all.at(-1)?.Time ?? 0) - CHARTED;
  const points = all
    .slice(1)
    .map((now, before) => {
      const seconds = (now.Time - all[before].Time) / 1000;
      // If the counter went back, the agent has restarted.
      return { time: now.Time, rate: Math.max(0, now[field] - all[before][field]) / seconds };
    })
    .filter(({ time }) => time >= begin);
  const most = Math.max(1, ...points.map(({ rate }) => rate));
  const [width, height] = [400, 56];
  const x = ({ time }) => ((time - begin) / CHARTED) * width;
  const y = ({ rate }) => height - 1 - (rate / most) * (height - 4);
  const line = points.map((point) => `${x(point).toFixed(1)},${y(point).toFixed(1)}`).join(' ');
  const shown = points[at] ?? (old ? undefined : points.at(-1));
  const onMove = (event) => {
    const box = event.currentTarget.getBoundingClientRect();
    const place = ((event.clientX - box.left) / box.width) * width;
    const distance = (point) => Math.abs(x(point) - place);
    setAt(points.reduce((best, point, index) => (distance(point) < distance(points[best]) ? index : best), 0));
  };
  const rate = shown ? number(shown.rate < 10 ? Math.round(shown.rate * 10) / 10 : Math.round(shown.rate)) : '–';
  return html`<figure class="chart" onPointerMove=${onMove} onPointerLeave=${() => setAt(null)}>
    <figcaption>
      <span>${title}</span>
      <strong>${t('traffic.rate', { rate })}</strong>
      <span class="faint end">${at === null ? t('traffic.span', { span: span(CHARTED / 1000) }) : clock(new Date(shown.time))}</span>
    </figcaption>
    <svg viewBox="0 0 ${width} ${height}" preserveAspectRatio="none" aria-hidden="true">
      ${points.length > 1 &&
      html`<polygon points="${x(points[0])},${height} ${line} ${x(points.at(-1))},${height}" />
        <polyline points=${line} />`}
      ${at !== null && shown && html`<line x1=${x(shown)} x2=${x(shown)} y1="0" y2=${height} />`}
    </svg>
  </figure>`;
}

// Takes the README's picture of the overview. It needs a Chinese font, and 16 minutes to fill the plots of traffic.
//
//   QUORATE=target/release/quorate node tests/system/page/overview.js docs/images/page-overview.png

import { Agent, fill, session } from './agent.js';
import { Browser, sleep } from './browser.js';

// The plots show 15 minutes. One more moves the spike of the start out of them.
const SECONDS = 16 * 60;

const servers = await Agent.cluster(3, '-log-level=warn');
const [agent] = servers;
const browser = await Browser.start();
try {
  await fill(agent);
  for (const job of ['billing', 'reindex']) {
    await agent.put(`/v1/kv/jobs/${job}/.lock?acquire=${await session(agent, job, { TTL: '1h' })}`, '');
  }
  console.log(`sending requests for ${SECONDS / 60} minutes`);
  const start = Date.now();
  let taken = false;
  const send = async () => {
    while (!taken) {
      const second = (Date.now() - start) / 1000;
      const writes = Math.random() * (4 + 3 * Math.sin(second / 35));
      for (let write = 0; write < writes; write += 1) {
        await agent.put('/v1/kv/shop/orders', String(second));
        await Promise.all(['shop', 'search', 'postgres'].map((name) => agent.get(`/v1/health/service/${name}`)));
      }
      await sleep(1000);
    }
  };
  // The agent remembers its traffic, so the page need not be open all the time.
  const take = async () => {
    await sleep(SECONDS * 1000);
    const page = await browser.open(`${agent.url}/ui/`, { width: 1240, height: 780, phone: true });
    await page.sees('One check is critical', /Reads on this agent [\d.]+/);
    await page.picture(process.argv[2]);
  };
  await Promise.all([send(), take().finally(() => (taken = true))]);
} finally {
  await browser.close();
  await Promise.all(servers.map((server) => server.stop()));
}

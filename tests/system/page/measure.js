// Measures the requests of each view with a full server: 100,000 keys with one prefix, 5,000 services, and a value of
// 512 KB.
//
//   QUORATE=target/release/quorate node tests/system/page/measure.js
//
// The times are those of the requests in the browser, without blocking queries.

import { Agent } from './agent.js';
import { Browser, sleep, until } from './browser.js';

const KEYS = Number(process.env.KEYS ?? 100_000);
const SERVICES = Number(process.env.SERVICES ?? 5000);

const agent = await Agent.dev('-log-level=warn', ...process.argv.slice(2));

/** Runs a task for each number, a few at the same time. */
async function each(count, task) {
  let next = 0;
  const work = async () => {
    while (next < count) await task(next++);
  };
  await Promise.all(Array.from({ length: 16 }, work));
}

const BATCH = 100;
await each(KEYS / BATCH, (batch) =>
  agent.put(
    '/v1/txn',
    Array.from({ length: BATCH }, (_, at) => ({
      KV: {
        Verb: 'set',
        Key: `load/key-${String(batch * BATCH + at).padStart(6, '0')}`,
        Value: btoa(`value ${batch} ${at}`),
      },
    })),
  ),
);
await each(SERVICES, (number) => {
  const Service = `service-${String(number).padStart(4, '0')}`;
  return agent.put('/v1/catalog/register', {
    Node: `node-${number % 200}`,
    Address: `10.1.${number % 200}.1`,
    Service: { Service, Port: 1024 + number, Tags: ['load', `v${number % 7}`] },
    Check: {
      CheckID: Service,
      ServiceID: Service,
      Name: 'HTTP',
      Status: number % 97 ? 'passing' : 'critical',
      Output: 'HTTP GET http://10.1.1.1/health: 200 OK',
    },
  });
});
await agent.put('/v1/kv/large', 'line of the large value\n'.repeat(30_000).slice(0, 512 * 1024));

const browser = await Browser.start();
const views = [
  '',
  'services',
  'services?contains=service-04',
  'services?contains=ServiceTags contains v3',
  'services/service-0042',
  'services?sort=health',
  'nodes',
  'nodes/node-7',
  'keys',
  'keys/load/',
  'keys/load/?page=500',
  'keys/load/?contains=999',
  'key/load/key-050000',
  'key/large',
  'key/large?history=yes',
  'locks',
  'changes',
];
console.log(
  'view                                     requests   bytes   slowest                                                        ms   first sight ms',
);
for (const view of views) {
  const page = await browser.open('about:blank');
  const [asked, ended] = [new Map(), []];
  const hear = page.hear.bind(page);
  page.hear = (method, params) => {
    hear(method, params);
    if (method === 'Network.requestWillBeSent')
      asked.set(params.requestId, { url: params.request.url, begun: params.timestamp });
    if (method === 'Network.loadingFinished')
      ended.push({ ...asked.get(params.requestId), end: params.timestamp, size: params.encodedDataLength });
  };
  const begun = Date.now();
  await page.go(`${agent.url}/ui/#/${view.replaceAll(' ', '+')}`);
  await until('the view', () =>
    page.run('document.querySelector("main td, main textarea, main .empty") !== null'),
  );
  const sight = Date.now() - begun;
  await sleep(1500);
  const prompt = ended.filter(
    ({ url }) => url.includes('/v1/') && !/index=|activity|members|configuration|agent.self/.test(url),
  );
  const slowest = prompt.reduce(
    (one, other) => (other.end - other.begun > one.end - one.begun ? other : one),
    prompt[0],
  );
  const size = prompt.reduce((sum, one) => sum + one.size, 0);
  const path = slowest?.url.split('/v1/')[1] ?? '';
  console.log(
    view.padEnd(42),
    String(prompt.length).padStart(6),
    String(size).padStart(8),
    `  ${path.slice(0, 58).padEnd(58)}`,
    slowest ? ((slowest.end - slowest.begun) * 1000).toFixed(0).padStart(5) : '',
    String(sight).padStart(10),
  );
  await page.close();
}

await browser.close();
await agent.stop();

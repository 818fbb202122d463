// Controls Chromium through its own protocol, and does what a user does. Needs only Node.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** A test that waits for longer hangs. In milliseconds. */
const GUARD = Number(process.env.GUARD ?? 30_000);

export const sleep = (time) => new Promise((resolve) => setTimeout(resolve, time));

/** Waits until `look` returns something, and returns it. */
export async function until(what, look) {
  const end = Date.now() + GUARD;
  for (;;) {
    const found = await look();
    if (found) return found;
    if (Date.now() > end) throw new Error(`waited ${GUARD / 1000} s for ${what}`);
    await sleep(40);
  }
}

export class Browser {
  #next = 0;
  #calls = new Map();
  #pages = new Map();

  static async start() {
    const browser = new Browser();
    const home = mkdtempSync(join(tmpdir(), 'quorate-page-'));
    const flags = [
      '--headless=new',
      '--no-sandbox',
      '--disable-gpu',
      '--disable-background-networking',
      '--disable-component-update',
      '--disable-dev-shm-usage',
      '--hide-scrollbars',
      '--lang=en-US',
    ];
    const child = spawn(
      process.env.CHROMIUM ?? 'chromium',
      [...flags, '--remote-debugging-pipe', `--user-data-dir=${home}`, 'about:blank'],
      { stdio: ['ignore', 'ignore', 'ignore', 'pipe', 'pipe'] },
    );
    let rest = '';
    child.stdio[4].setEncoding('utf8').on('data', (data) => {
      const messages = (rest + data).split('\0');
      rest = messages.pop();
      messages.forEach((message) => browser.#hear(JSON.parse(message)));
    });
    browser.child = child;
    browser.gone = new Promise((resolve) => child.on('exit', resolve)).then(() =>
      rmSync(home, { recursive: true, force: true, maxRetries: 5 }),
    );
    return browser;
  }

  #hear({ id, sessionId, method, params, result, error }) {
    if (method) {
      this.#pages.get(sessionId)?.hear(method, params);
      return;
    }
    const { resolve, reject, asked } = this.#calls.get(id);
    this.#calls.delete(id);
    if (error) reject(new Error(`${asked}: ${error.message}`));
    else resolve(result);
  }

  call(method, params = {}, sessionId = undefined) {
    const id = (this.#next += 1);
    this.child.stdio[3].write(`${JSON.stringify({ id, method, params, sessionId })}\0`);
    return new Promise((resolve, reject) => this.#calls.set(id, { resolve, reject, asked: method }));
  }

  /** Opens a tab. With a `token`, it is signed in, and has its own window and connections, so that many can be open. */
  async open(url, { width = 1280, height = 860, phone = false, dark = false, language, token } = {}) {
    const context = token === undefined ? {} : await this.call('Target.createBrowserContext');
    const { targetId } = await this.call('Target.createTarget', { url: 'about:blank', ...context });
    const { sessionId } = await this.call('Target.attachToTarget', { targetId, flatten: true });
    const page = new Page(this, sessionId, targetId);
    this.#pages.set(sessionId, page);
    for (const domain of ['Page', 'Runtime', 'Log', 'Network']) await page.call(`${domain}.enable`);
    await page.call('Emulation.setDeviceMetricsOverride', {
      width,
      height,
      deviceScaleFactor: phone ? 2 : 1,
      mobile: phone,
    });
    await page.call('Emulation.setEmulatedMedia', {
      features: [{ name: 'prefers-color-scheme', value: dark ? 'dark' : 'light' }],
    });
    if (language) await page.call('Emulation.setUserAgentOverride', { userAgent: 'test', acceptLanguage: language });
    if (token) await page.call('Page.addScriptToEvaluateOnNewDocument', { source: `sessionStorage.token ??= '${token}'` });
    await page.go(url);
    return page;
  }

  async close() {
    await this.call('Browser.close').catch(() => {});
    await this.gone;
  }
}

class Page {
  /** The complaints of the browser: exceptions, and violations of the Content-Security-Policy. */
  complaints = [];
  /** All requested addresses. */
  requests = [];
  /** The requests without an answer, by id. */
  open = new Map();

  constructor(browser, session, target) {
    Object.assign(this, { browser, session, target });
  }

  hear(method, params) {
    if (method === 'Runtime.exceptionThrown') {
      const { exception, text } = params.exceptionDetails;
      this.complaints.push(exception?.description ?? text);
    }
    if (method === 'Log.entryAdded' && params.entry.level === 'error' && params.entry.source !== 'network') {
      this.complaints.push(params.entry.text);
    }
    if (method === 'Network.requestWillBeSent') {
      this.requests.push(params.request.url);
      this.open.set(params.requestId, params.request.url);
    }
    if (method === 'Network.loadingFinished' || method === 'Network.loadingFailed') this.open.delete(params.requestId);
  }

  call(method, params) {
    return this.browser.call(method, params, this.session);
  }

  async go(url) {
    await this.call('Page.navigate', { url });
    await until(`${url} to load`, () => this.run('document.readyState === "complete"').catch(() => false));
  }

  /** Opens a view, after the last action has ended and the page has drawn the view that it led to. */
  async visit(place) {
    const rests = `import('./place.js').then(({ parse, place }) =>
      !document.querySelector('dialog') && JSON.stringify(place.value) === JSON.stringify(parse(location.hash)))`;
    await until('the end of the last action', () => this.run(rests).catch(() => false));
    await this.run(`location.hash = ${JSON.stringify(`#/${place}`)}`);
  }

  /** Runs `begin`, and holds back the write that it causes until `meanwhile` has ended. */
  async delayWrite(begin, meanwhile) {
    await this.run(`{
      const send = fetch;
      window.release = undefined;
      window.fetch = async (path, request) => {
        if ((request.method ?? 'GET') !== 'GET' && !path.startsWith('/v1/diff')) {
          window.fetch = send;
          await new Promise((resolve) => (window.release = resolve));
        }
        return send(path, request);
      };
    }`);
    await begin();
    await until('a write', () => this.run('Boolean(window.release)'));
    await meanwhile();
    await this.run('window.release()');
  }

  /** Evaluates an expression in the page. */
  async run(expression) {
    const answer = await this.call('Runtime.evaluate', { expression, awaitPromise: true, returnByValue: true });
    if (answer.exceptionDetails)
      throw new Error(answer.exceptionDetails.exception?.description ?? answer.exceptionDetails.text);
    return answer.result.value;
  }

  /** The visible text. Empty while the page is loading. */
  text() {
    return this.run('document.body?.innerText ?? ""').catch(() => '');
  }

  /** Waits until all of these texts are visible. */
  async sees(...texts) {
    let seen = '';
    try {
      await until(texts.join(', '), async () => {
        seen = (await this.text()).replace(/\s+/g, ' ');
        return texts.every((text) => (text instanceof RegExp ? text.test(seen) : seen.includes(text)));
      });
    } catch (error) {
      throw new Error(`${error.message}; the page says:\n${seen}`);
    }
  }

  async seesNo(text) {
    await until(`${text} to go`, async () => !(await this.text()).includes(text));
  }

  /** Waits for a clickable element with this name, scrolls to it, and returns its centre. */
  async #place(name) {
    return until(`a button or a link ${name}`, () =>
      this.run(`(() => {
        const named = (element) => [element.getAttribute('aria-label'), element.innerText, element.textContent, element.placeholder];
        const within = document.querySelector('dialog[open]') ?? document;
        const all = [...within.querySelectorAll('a, button, input, textarea, select, summary, label')];
        const fits = (text) => text?.replace(/\\s+/g, ' ').trim();
        const wanted = ${JSON.stringify(name)};
        const there = all.filter((element) => !element.disabled && element.checkVisibility());
        // The row of a list is a link that contains more than its name.
        const one = there.find((element) => named(element).some((text) => fits(text) === wanted))
          ?? there.find((element) => element.matches('a') && fits(element.innerText).includes(wanted));
        if (!one) return null;
        one.scrollIntoView({ block: 'center' });
        const box = one.getBoundingClientRect();
        return { x: box.x + box.width / 2, y: box.y + box.height / 2 };
      })()`),
    );
  }

  async click(name) {
    await this.#settled();
    // A late answer can still move the element.
    let place = null;
    await until(`${name} to rest`, async () => {
      const before = place;
      place = await this.#place(name);
      return before?.x === place.x && before?.y === place.y;
    });
    for (const type of ['mousePressed', 'mouseReleased']) {
      await this.call('Input.dispatchMouseEvent', { type, ...place, button: 'left', clickCount: 1 });
    }
  }

  /** The page hears of a closed dialog only with the next frame, which no person can beat. */
  #settled() {
    return until('the end of a dialog', () => this.run('!document.querySelector("dialog:not([open])")').catch(() => false));
  }

  /** Waits for a field, focuses it, and selects its text. */
  async focus(field) {
    await this.#settled();
    const look = `(() => {
      const field = document.querySelector(${JSON.stringify(field)});
      field?.focus();
      field?.select();
      // A field in a dialog that is not shown yet takes no focus.
      return Boolean(field) && document.activeElement === field;
    })()`;
    await until(`a field ${field}`, () => this.run(look).catch(() => false));
  }

  /** Types text into the focused element. */
  async type(text) {
    await this.call('Input.insertText', { text });
  }

  async press(key, modifiers = 0) {
    const text = key === 'Enter' ? '\r' : key.length === 1 ? key : undefined;
    const code = { Enter: 13, Escape: 27, ArrowDown: 40, ArrowUp: 38, Tab: 9 }[key] ?? key.toUpperCase().charCodeAt(0);
    await this.call('Input.dispatchKeyEvent', {
      type: 'keyDown',
      key,
      text: modifiers ? undefined : text,
      windowsVirtualKeyCode: code,
      modifiers,
    });
    await this.call('Input.dispatchKeyEvent', { type: 'keyUp', key, windowsVirtualKeyCode: code, modifiers });
  }

  /** Signs in, and waits for the page that has the token. */
  async signIn(secret) {
    await this.focus('input[type=password]');
    await this.type(secret);
    await this.press('Enter');
    await this.sees(/Signed in:|已登录：/);
  }

  /** Waits until the page has the new width, because a click would miss an element that moves afterwards. */
  async resize({ width = 1280, height = 860, phone = false } = {}) {
    await this.call('Emulation.setDeviceMetricsOverride', { width, height, deviceScaleFactor: phone ? 2 : 1, mobile: phone });
    await until(`a width of ${width}`, () => this.run(`document.documentElement.clientWidth === ${width}`));
  }

  /** Fails if something on the page is wider than a small phone. */
  async fitsAPhone(place) {
    await this.resize({ width: 360, height: 700, phone: true });
    const wide = await this.run(`[...document.querySelectorAll('main *')]
      .filter((element) => element.getBoundingClientRect().right > 361 && !element.closest('code, pre, .editor, .difference'))
      .filter((element) => !element.parentElement.closest('td:not(.below > td), .name'))
      .map((element) => element.outerHTML.slice(0, 80))`);
    assert.deepEqual(wide, [], place);
  }

  async picture(path, { whole = false } = {}) {
    const { data } = await this.call('Page.captureScreenshot', { format: 'png', captureBeyondViewport: whole });
    writeFileSync(path, Buffer.from(data, 'base64'));
  }

  async close() {
    await this.browser.call('Target.closeTarget', { targetId: this.target });
  }
}

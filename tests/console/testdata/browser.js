// Starts Chromium for a test script. A script error, a violation of the content security policy, a
// browser prompt or a request outside the console's URL fails the script.

const assert = require('node:assert/strict');
const { chromium } = require('playwright-core');

const settings = JSON.parse(process.argv[2]);

async function browse(url, script) {
  const browser = await chromium.launch({
    executablePath: settings.chromium,
    args: ['--disable-gpu', '--disable-quic', '--disable-background-networking', '--disable-component-update', '--disable-sync',
      '--no-proxy-server', `--host-resolver-rules=MAP other.test ${new URL(url).hostname}`],
  });
  const page = await browser.newPage({ reducedMotion: 'reduce', timezoneId: settings.timezone, ignoreHTTPSErrors: Boolean(settings.privateCA) });
  page.setDefaultTimeout(settings.timeout);
  const problems = [];
  page.on('pageerror', (error) => problems.push(error.stack));
  page.on('console', (message) => /Content Security Policy|Trusted/i.test(message.text()) && problems.push(message.text()));
  page.on('dialog', (dialog) => problems.push(`prompt: ${dialog.message()}`));
  page.on('request', (request) => request.url().startsWith(url) || problems.push(`request to ${request.url()}`));
  const tools = {
    page,
    see: (text, within = 'body') => page.locator(within).getByText(text).filter({ visible: true }).first().waitFor(),
    press: (name, within = 'body') => page.locator(within).getByRole('button', { name, exact: true }).first().click(),
    go: (hash) => page.evaluate((to) => { location.hash = to; }, hash),
    async step(name, run) {
      const start = Date.now();
      await run();
      assert.deepEqual(problems, []);
      console.log(`ok: ${name} (${Date.now() - start} ms)`);
    },
  };
  try {
    await page.goto(url);
    await script(tools);
  } catch (error) {
    console.error(error, problems, `\nThe page shows:\n${(await page.innerText('body')).slice(0, 3000)}`);
    process.exitCode = 1;
  }
  await browser.close();
}

module.exports = { browse, settings };

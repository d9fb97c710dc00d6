const assert = require('node:assert/strict');
const { browse, settings } = require('./browser.js');

const { markup, keys } = settings;
const count = (n) => n.toLocaleString('en-US');

browse(settings.url, async ({ page, see, press, go, step }) => {
  const pipeline = (commands, db = 0) => page.evaluate(async (request) => {
    const api = await import('./console/js/api.js');
    return (await api.pipeline(request.commands, { db: request.db, confirmed: true })).map(api.value);
  }, { commands, db });
  const button = (name) => page.getByRole('button', { name, exact: true });
  const cells = (control) => page.locator('tr').filter({ has: control }).locator('td.number').allTextContents();
  const seeKeys = (n) => see(new RegExp(`^${count(n)}$`), '.stat:first-child');
  const group = (name) => page.locator('.consumer-groups > li').filter({ hasText: name });
  // finish lets a scan go on after the pause that it takes in a large database.
  const finish = async () => {
    page.setDefaultTimeout(600_000); // a scan slows down on a busy machine
    await see(/^(Complete|Paused)$/, '.progress');
    if (await button('Continue').count()) await press('Continue');
    await see('Complete', '.progress');
  };

  await step('the tree sums by prefix, and works from the keyboard', async () => {
    await page.getByRole('link', { name: 'Key tree' }).click();
    await see('Complete');
    await seeKeys(14);
    await button('app:').press('ArrowRight');
    await page.keyboard.press('ArrowDown');
    await page.keyboard.press('Enter');
    const [a, b] = await pipeline([['MEMORY', 'USAGE', 'app:cache:a'], ['MEMORY', 'USAGE', 'app:cache:b']]);
    assert.deepEqual(await cells(button('app:cache:')), ['2', `${Number(((a + b) / 1024).toPrecision(3))} KiB`, '4d 4h on 1 key']);
    const link = page.getByRole('link', { name: 'b', exact: true });
    assert.deepEqual(await cells(link), ['', `${b} B`, '4d 4h']);
    await link.click();
    await see('app:cache:b', '.key-title');
    await page.goBack();
    await link.and(page.locator(':focus')).waitFor();
  });

  await step('odd names', async () => {
    await press(`${markup}:`);
    await page.getByRole('link', { name: markup, exact: true }).waitFor();
    assert.equal(await page.locator('main img').count(), 0);
    await press('long:');
    await see('name too long');
    await see('The size or TTL of 1 key is unknown');
    await page.getByRole('link', { name: 'Scan only \\xff[*\\\\:' }).click();
    await seeKeys(1);
    await page.getByRole('link', { name: '\\x00' }).click();
    await see('1 byte', '.key-facts');
  });

  await step('a scan that stops is partial, and continues without counting a key twice', async () => {
    let reads = 0;
    await page.route('**/api/run', (route) => (route.request().postData().includes(`"${btoa('PTTL')}"`) && ++reads === 3 ? route.abort() : route.continue()));
    await go('#/tree?db=1');
    await see('Stopped');
    await see(new RegExp(`Partial figures: about \\d+% of ${count(keys)} keys`));
    await see('so far', '.stats');
    await press('Continue');
    await finish();
    await page.unroute('**/api/run');
    await seeKeys(keys);
    assert.equal(await page.locator('.prefixes tbody tr').count(), 201);
    assert.equal((await cells(page.getByText('Others')))[0], count(keys - 200));
    await see('Others', '.prefixes tbody tr:first-child');
  });

  await step('scans and trees are bounded', async () => {
    const got = await page.evaluate(async (total) => {
      const { Scan } = await import('./console/js/scan.js');
      let steps = 0;
      const scan = new Scan({ db: 1, prefix: '', visit: () => steps++ });
      await new Promise((resolve) => {
        scan.addEventListener('change', () => scan.running || resolve());
        scan.run(2);
      });
      const { PrefixTree } = await import('./console/js/prefixes.js');
      const tree = new PrefixTree('');
      const add = (bytes, size) => tree.add({ name: { bytes, whole: true }, size, ttl: -1 });
      for (let i = 0; i < total; i++) add(i % 2 ? `${i % 199}:${i % 197}:${i}:a:b:c:d:e:f:g:h` : `flat${i}`, i);
      add('late:key', 1);
      const all = (branch) => [branch, ...[...branch.branches.values()].flatMap(all)];
      const branches = all(tree.root);
      const below = (b) => [...b.branches.values()].reduce((n, child) => n + child.totals.keys, b.keys.length + b.rest.keys);
      return {
        steps,
        finished: scan.finished,
        bounded: branches.reduce((n, b) => n + 1 + b.keys.length, 0) < 70_000,
        addsUp: branches.every((b) => below(b) === b.totals.keys),
        late: tree.root.branches.has('late:'),
        largest: tree.root.keys[0].size,
      };
    }, settings.synthetic);
    assert.deepEqual(got, { steps: 2, finished: null, bounded: true, addsUp: true, late: true, largest: settings.synthetic - 2 });
  });

  await step('consumer groups', async () => {
    await go('#/consumers');
    await see('2 streams with groups, 1 without');
    assert.match((await group('workers').locator('dl').innerText()).replace(/\s+/g, ' '), /^Lag 2 Pending 3 Oldest pending 1-0 idle .*, 1 delivery Last delivered 3-0$/);
    await pipeline([['XACK', 'app:jobs', 'workers', '1-0']]);
    await group('workers').getByRole('button').press('Enter');
    await see(`${markup}\\xff`, '.consumer-list');
    assert.match((await cells(page.getByText('ann', { exact: true }))).join(), /^1,\d+[sm]/);
    await see(/^2-0$/, '.consumer-groups');
    await see(markup, '.consumer-groups');
    assert.equal(await page.locator('main img').count(), 0);
  });

  await step('many streams and groups', async () => {
    const create = (n, name) => Array.from({ length: n }, (_, i) => ['XGROUP', 'CREATE', ...name(i), '$', 'MKSTREAM']);
    await pipeline([...create(10, (i) => [`s${i}`, 'g']), ...create(101, (i) => ['wide', `g${i}`])], 2);
    await page.getByLabel('Database').selectOption('2');
    await see('11 streams with groups');
    await press('Next page');
    await see('Showing 100 of 101 groups');
    const early = 'app:{06S}'; // in slot 0, so a scan meets it before the keys that the reader is denied
    await pipeline([...create(600, (i) => [`denied${i}`, 'g']), ...create(1, () => [early, 'g']), ['XGROUP', 'CREATECONSUMER', early, 'g', 'bob']], 3);
  });

  await step('nothing is out of reach on a phone', async () => {
    await page.setViewportSize({ width: 390, height: 800 });
    for (const [hash, text] of [['#/tree?db=0', 'secret:'], ['#/consumers?db=0', 'workers'], ['#/clients', 'Disconnect'], ['#/top', 'app:cache:a'], ['#/', 'Disk free']]) {
      await go(hash);
      await page.locator('main').getByText(text).first().waitFor({ state: 'attached' });
      const wide = await page.locator('html, nav, .table-scroll').evaluateAll((all) => all.filter((el) => el.scrollWidth > el.clientWidth).map((el) => el.ariaLabel));
      assert.deepEqual(wide, [], hash);
    }
  });

  await step('a restricted user sees only names, and causes few denials', async () => {
    await press('Log in as another user');
    await page.getByLabel('User', { exact: true }).fill('reader');
    await page.getByLabel('Password').fill('reader');
    await press('Log in');
    await page.getByRole('link', { name: 'Consumer groups' }).click();
    await see('The groups of 1 stream are unknown');
    await group('workers').getByText('unknown').waitFor(); // without XPENDING
    assert.doesNotMatch(await page.innerText('main'), /hidden|secret/);
    await go('#/consumers?db=3');
    await see('The groups of 600 streams are unknown');
    await page.locator('.consumer-groups button').click();
    await see('bob', '.consumer-list');
    await go('#/tree');
    await see('The size or TTL of 8 keys is unknown');
    await see('Complete');
    assert.deepEqual(await cells(button('secret:')), ['2', 'unknown', 'unknown']);
    assert.match((await cells(button('app:'))).join(), /^6,[\d.]+ KiB,4d 4h on 1 key$/);
    let asked = 0;
    page.on('request', (request) => { asked += request.postDataJSON()?.commands?.filter(([name]) => ['MEMORY', 'PTTL'].includes(atob(name))).length ?? 0; });
    await go('#/tree?db=1');
    await see(/The size or TTL of [\d,]{5,} keys/);
    await finish();
    await seeKeys(keys);
    assert.ok(asked >= 500 && asked <= 1500, `${asked} denials`);
  });
});

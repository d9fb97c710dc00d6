const assert = require('node:assert/strict');
const { browse, settings } = require('./browser.js');

const { nodes, leader, follower: own } = settings;
const other = Object.keys(nodes).find((id) => id !== leader && id !== own);
const control = (action, node) => fetch(`${settings.control}/${action}?node=${node}`);

browse(nodes[own], async ({ page, see, step }) => {
  await step('the overview needs no login on an open node', async () => {
    await see(`${leader} leads term`);
    await see('3 of 3 nodes up');
  });

  await step('it follows a failover', async () => {
    await control('kill', leader);
    await see('Degraded', 'h1');
    await see(`${leader} is down`, '.findings');
    await see(new RegExp(`(${own}|${other}) leads term`));
    await see(new RegExp(`(${own}|${other}) is the leader`), '.timeline');
    assert.equal(await page.locator('.link.broken').count(), 2);
  });

  await step('it loads without a quorum', async () => {
    await control('kill', other);
    await page.reload();
    await see('Unavailable', 'h1');
    await see('1 of 3 nodes up');
  });

  await step('it outlives its own node', async () => {
    await control('kill', own);
    await see(`${own} does not answer`, '.banner');
    assert.equal(await page.getByRole('link', { name: `Open ${other}` }).getAttribute('href'), nodes[other]);
    await Promise.all([control('start', own), control('start', other)]);
    await see('2 of 3 nodes up');
    assert.equal(await page.innerText('.banner'), '');
  });
});

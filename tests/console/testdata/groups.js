const assert = require('node:assert/strict');
const { browse, settings } = require('./browser.js');

browse(settings.url, async ({ page, see, press, go, step }) => {
  await step('the overview shows the groups and the move', async () => {
    await see('slots to move');
    await see(/3300\S* to g2/);
    await page.locator('.slots .moving').first().waitFor();
    await see('group g2 added', '.timeline');
  });

  await step('the other pages name their group', async () => {
    await go('#/keys');
    await see('{b}1');
    await see('Showing group home');
    assert.equal(await page.getByRole('link', { name: 'g2', exact: true }).getAttribute('href'), `${settings.other}#/keys`);
  });

  await step('the key tree names its group to a user who may not diagnose the cluster', async () => {
    await press('Log in as another user');
    await page.getByLabel('User', { exact: true }).fill('reader');
    await page.getByLabel('Password').fill('reader');
    await press('Log in');
    await page.getByRole('link', { name: 'Key tree' }).click();
    await see('Complete');
    await see(/^64$/, '.stats');
    await see(/^Showing group home only\.$/);
    await press('Log out');
    await see('Other groups');
  });

  await step('a dead group is reported', async () => {
    await fetch(settings.kill);
    await go('#/');
    await see('group-unreachable', '.findings');
    await page.locator('.slots .bad').first().waitFor();
  });
});

const { browse, settings } = require('./browser.js');

browse(settings.url, async ({ page, see, go, step }) => {
  await step('the key browser shows all groups', async () => {
    await go('#/keys');
    await see('Showing the keys of all groups');
    await see('{b}home');
    await page.getByText('{a}other').click();
    await see('string');
  });

  await step('the key tree counts each key once', async () => {
    await go('#/tree');
    await see('Complete');
    await see(/^3$/, '.stats');
  });

  await step('the list of clients names its group', async () => {
    await go('#/clients');
    await see('Showing group home');
  });
});

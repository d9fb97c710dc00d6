const { actions } = require('./actions.js');
const { browse, settings } = require('./browser.js');

browse(settings.url, async (tools) => {
  const { page, see, go, step } = tools;
  const { countPrefix, confirmDeletion, subscribe, redis } = actions(tools);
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

  await step('pub/sub and a deletion by prefix cover all groups', async () => {
    await redis('CONFIG', 'SET', 'notify-keyspace-events', 'Eg');
    await go('#/pubsub');
    await see('Showing the messages of all groups.');
    await subscribe('__keyevent@0__:del');
    await redis('DEL', '{a}third');
    await see('{a}third', '.messages');
    await go('#/keys');
    await countPrefix('{');
    await confirmDeletion(2);
    await see('Done: 2 of 2 keys deleted.');
  });

  await step('the list of clients names its group, and the end of an earlier action does not leave it', async () => {
    await page.evaluate(() => { // the dialog closes before the console learns of the new address
      location.hash = '#/clients';
      document.querySelector('dialog').dispatchEvent(new Event('close'));
    });
    await see('Showing group home');
  });
});

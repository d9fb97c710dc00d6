const { browse, settings } = require('./browser.js');

// onScreen runs in the page. It reports whether each selector has an element that lies within the
// window and whose text matches the pattern. Tooltips and text for screen readers do not count.
function onScreen(patterns) {
  const text = (node) => {
    if (node.nodeType === Node.TEXT_NODE) return node.data;
    return node.matches('title, .sr-only') || !node.checkVisibility() ? '' : [...node.childNodes].map(text).join(' ');
  };
  return Object.entries(patterns).every(([selector, pattern]) => [...document.querySelectorAll(selector)].some((el) => {
    const { top, right, bottom, left } = el.getBoundingClientRect();
    return top >= 0 && left >= 0 && bottom <= innerHeight && right <= innerWidth && new RegExp(pattern).test(text(el).replace(/\s+/g, ' '));
  }));
}

browse(settings.url, async ({ page, step }) => {
  await page.setViewportSize({ width: 1440, height: 900 });
  await step('the overview names the cause', async () => {
    const patterns = { h1: settings.verdict, '.findings li': settings.finding, '.topology': settings.diagram };
    const deadline = Date.now() + settings.timeout;
    while (!await page.evaluate(onScreen, patterns)) {
      if (Date.now() > deadline) throw new Error(`not on the screen: ${JSON.stringify(patterns)}`);
      await page.waitForTimeout(250);
    }
    if (settings.screenshot) await page.screenshot({ path: settings.screenshot, fullPage: true });
  });
});

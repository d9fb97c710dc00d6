// The theme follows the system, unless the user has chosen the other one.

const key = 'raftkv.theme';

export function applyTheme() {
  document.documentElement.dataset.theme = localStorage.getItem(key) ?? 'system';
}

export function toggleTheme() {
  if (localStorage.getItem(key)) localStorage.removeItem(key);
  else localStorage.setItem(key, matchMedia('(prefers-color-scheme: dark)').matches ? 'light' : 'dark');
  applyTheme();
}

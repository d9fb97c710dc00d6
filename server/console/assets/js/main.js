// Starts the console: shows the login form or the shell, depending on the session.

import * as api from './api.js';
import { fill, focusFirst, h } from './dom.js';
import { toFailure } from './failure.js';
import { shell } from './shell.js';
import { applyTheme } from './theme.js';
import { failure, toasts } from './ui.js';
import { login } from './views/login.js';

let screen = new AbortController();

function show(build) {
  screen.abort();
  screen = new AbortController();
  fill(document.body, build(screen.signal), toasts);
  focusFirst(document, '[autofocus]');
}

function showLogin(options) {
  show(() => login({ ...options, done: showShell }));
}

function showShell(identity) {
  show((signal) => {
    const notice = api.hasToken() ? 'Your session has ended. Log in again.' : 'This node now requires a password.';
    api.connection.addEventListener('unauthorized', () => {
      screen.abort(); // without its token, work in progress would continue as the default user
      start(notice);
    }, { signal, once: true });
    const leave = async () => {
      if (!api.hasToken()) return showLogin({ cancel: () => start() });
      screen.abort();
      await api.logout();
      return start();
    };
    return shell({ identity, signal, leave });
  });
}

async function start(notice) {
  try {
    const identity = await api.session();
    // Do not silently continue as the default user in place of one whose session has ended.
    if (notice) showLogin({ notice, cancel: () => start() });
    else showShell(identity);
  } catch (error) {
    const { kind, status, message } = toFailure(error);
    if (kind === 'offline') {
      show(() => h('main.login', failure(error)));
      setTimeout(start, 2000, notice);
    } else {
      showLogin({ notice: status === 401 ? notice : message });
    }
  }
}

applyTheme();
start();

import * as api from '../api.js';
import { field } from '../dialog.js';
import { fill, h } from '../dom.js';
import { toFailure } from '../failure.js';
import { sentence } from '../format.js';
import { button } from '../ui.js';

/** login returns the login screen. cancel is set if the node can also be used without a login. */
export function login({ notice, cancel, done }) {
  document.title = 'Log in · RaftKV';
  const user = h('input.input', { name: 'username', autocomplete: 'username', autocapitalize: 'off', spellcheck: 'false', placeholder: 'default', autofocus: true });
  const password = h('input.input', { name: 'password', type: 'password', autocomplete: 'current-password' });
  const problem = h('p.form-error', { role: 'alert' }, notice && sentence(notice));
  const submit = h('button.button.primary', 'Log in');
  const onsubmit = async (event) => {
    event.preventDefault();
    submit.disabled = true;
    try {
      done(await api.login(user.value, password.value));
    } catch (error) {
      const { kind, message } = toFailure(error);
      fill(problem, kind === 'offline' ? 'The node does not answer.' : sentence(message));
      submit.disabled = false;
      password.select();
    }
  };
  return h('main.login',
    h('img', { src: 'console/icon.svg', alt: '', width: 44, height: 44 }),
    h('h1', 'Log in to RaftKV'),
    h('p.muted', location.host),
    h('form.card', { onsubmit }, field('User', user), field('Password', password), problem, submit,
      cancel && button('Continue as the default user', cancel, { kind: 'quiet' })),
    h('p.muted', 'The console can do exactly what this ACL user can.'));
}

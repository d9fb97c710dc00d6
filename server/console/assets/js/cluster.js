// Polls the cluster's diagnosis once, for the shell and all views.

import { callJSON, poll } from './api.js';

export const verdicts = {
  healthy: { label: 'Healthy', tone: 'ok', icon: 'ok' },
  degraded: { label: 'Degraded', tone: 'warn', icon: 'warning' },
  unavailable: { label: 'Unavailable', tone: 'bad', icon: 'error' },
};

export class Cluster extends EventTarget {
  report = null; // the last reply of RAFT.DOCTOR JSON
  error = null; // why the last poll failed

  constructor(signal) {
    super();
    const update = (report, error) => {
      Object.assign(this, { report, error });
      this.dispatchEvent(new Event('change'));
    };
    poll({
      signal,
      interval: 1500,
      load: async () => update(await callJSON('RAFT.DOCTOR', 'JSON'), null),
      fail: (error) => update(error.kind === 'offline' ? this.report : null, error),
    });
  }

  /** watch calls render now and after every poll, until signal is aborted. */
  watch(signal, render) {
    this.addEventListener('change', render, { signal });
    render();
  }
}

/** memberTone returns how a member is doing: ok, warn or bad. */
export function memberTone(report, member) {
  const findings = (report.findings ?? []).filter((f) => f.nodes?.includes(member.id));
  if (!member.up || findings.some((f) => f.severity === 'critical')) return 'bad';
  return findings.some((f) => f.severity === 'warning') ? 'warn' : 'ok';
}

export const memberRole = (member) => (member.up ? member.role : 'down');

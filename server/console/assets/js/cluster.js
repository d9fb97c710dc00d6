// Polls the cluster's diagnosis once, for the shell and all views.

import { callJSON, poll } from './api.js';

/**
 * @import { Failure } from './failure.js'
 * @import { IconName } from './icons.js'
 * @typedef {{id: string, up: boolean, role: string}} Member
 * @typedef {{severity: string, nodes?: string[]}} Finding
 */

/** @type {Record<string, {label: string, tone?: string, icon: IconName}>} */
export const verdicts = {
  healthy: { label: 'Healthy', tone: 'ok', icon: 'ok' },
  degraded: { label: 'Degraded', tone: 'warn', icon: 'warning' },
  unavailable: { label: 'Unavailable', tone: 'bad', icon: 'error' },
  unknown: { label: 'Unknown', icon: 'plug' }, // the report is stale
};

export class Cluster extends EventTarget {
  /** @type {any} */
  report = null; // the last reply of RAFT.DOCTOR JSON
  /** @type {Failure | null} */
  error = null; // why the last poll failed

  /** @param {AbortSignal} signal */
  constructor(signal) {
    super();
    /** @type {(report: unknown, error: Failure | null) => void} */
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

  /**
   * watch calls render now and after every poll, until signal is aborted.
   * @type {(signal: AbortSignal, render: () => void) => void}
   */
  watch(signal, render) {
    this.addEventListener('change', render, { signal });
    render();
  }
}

/**
 * memberTone returns how a member is doing: ok, warn or bad.
 * @type {(report: {findings?: Finding[]}, member: Member) => string}
 */
export function memberTone(report, member) {
  const findings = (report.findings ?? []).filter((f) => f.nodes?.includes(member.id));
  if (!member.up || findings.some((f) => f.severity === 'critical')) return 'bad';
  return findings.some((f) => f.severity === 'warning') ? 'warn' : 'ok';
}

/** @type {(member: Member) => string} */
export const memberRole = (member) => (member.up ? member.role : 'down');

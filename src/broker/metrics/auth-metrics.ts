import { type MetricSource, scalarMetric } from './metric-family.ts'

/** The counts of authentication attempts, authorization decisions and dropped audit records. */
interface AuthCounts {
  readonly allowed: number
  readonly denied: number
  readonly lostRecords: number
  readonly logins: ReadonlyMap<string, { readonly accepted: number; readonly rejected: number }>
}

/** Returns the authentication, authorization and audit metrics. */
export function authMetrics(counts: AuthCounts): MetricSource {
  return {
    families: [
      {
        name: 'millrace_logins_total',
        type: 'counter',
        labels: ['mechanism', 'result'],
        help: 'Number of authentication attempts, by result: accepted or rejected.',
        read: () =>
          [...counts.logins].flatMap(([mechanism, { accepted, rejected }]) => [
            { labels: { mechanism, result: 'accepted' }, value: accepted },
            { labels: { mechanism, result: 'rejected' }, value: rejected },
          ]),
      },
      {
        name: 'millrace_authorizations_total',
        type: 'counter',
        labels: ['result'],
        help: 'Number of authorization decisions, by result: allowed or denied.',
        read: () => [
          { labels: { result: 'allowed' }, value: counts.allowed },
          { labels: { result: 'denied' }, value: counts.denied },
        ],
      },
      scalarMetric(
        'counter',
        'millrace_audit_dropped_events_total',
        'Number of audit events dropped because the audit log could not accept them.',
        () => counts.lostRecords,
      ),
    ],
  }
}

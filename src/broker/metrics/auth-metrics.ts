import type { MetricFamily, Series } from './metric-family.ts'
import { counter, counterBy } from './metric-family.ts'

/** The counts of authentication attempts, authorization decisions and dropped audit records. */
interface AuthCounts {
  readonly allowed: number
  readonly denied: number
  readonly lostRecords: number
  readonly logins: ReadonlyMap<string, { readonly accepted: number; readonly rejected: number }>
}

/** Returns the authentication, authorization and audit metrics. */
export function authMetrics(counts: AuthCounts): MetricFamily[] {
  return [
    counterBy(
      ['mechanism', 'result'],
      'millrace_logins_total',
      'Number of authentication attempts, by result: accepted or rejected.',
      () =>
        [...counts.logins].flatMap(([mechanism, { accepted, rejected }]): Series[] => [
          [mechanism, 'accepted', accepted],
          [mechanism, 'rejected', rejected],
        ]),
    ),
    counterBy(
      ['result'],
      'millrace_authorizations_total',
      'Number of authorization decisions, by result: allowed or denied.',
      () => Object.entries({ allowed: counts.allowed, denied: counts.denied }),
    ),
    counter(
      'millrace_audit_dropped_events_total',
      'Number of audit events dropped because the audit log could not accept them.',
      () => counts.lostRecords,
    ),
  ]
}

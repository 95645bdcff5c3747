import { type MetricSource, single } from './metric-family.ts'

/** The counts of logins and of decisions about what clients may do. */
interface AccessCounts {
  readonly allowed: number
  readonly refused: number
  readonly lostRecords: number
  readonly logins: ReadonlyMap<string, { readonly accepted: number; readonly refused: number }>
}

/** The metrics of who was let in, and what was allowed. */
export function accessMetrics(counts: AccessCounts): MetricSource {
  return {
    families: [
      {
        name: 'millrace_logins_total',
        type: 'counter',
        labels: ['mechanism', 'result'],
        help: 'Number of authentication attempts, by result: accepted or rejected.',
        read: () =>
          [...counts.logins].flatMap(([mechanism, { accepted, refused }]) => [
            { labels: { mechanism, result: 'accepted' }, value: accepted },
            { labels: { mechanism, result: 'rejected' }, value: refused },
          ]),
      },
      {
        name: 'millrace_authorizations_total',
        type: 'counter',
        labels: ['result'],
        help: 'Number of authorization decisions, by result: allowed or denied.',
        read: () => [
          { labels: { result: 'allowed' }, value: counts.allowed },
          { labels: { result: 'denied' }, value: counts.refused },
        ],
      },
      single(
        'counter',
        'millrace_audit_dropped_events_total',
        'Number of audit events dropped because the audit log could not accept them.',
        () => counts.lostRecords,
      ),
    ],
  }
}

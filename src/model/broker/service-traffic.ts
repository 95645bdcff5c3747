/**
 * The figures of each service in `GET /v1/cluster/rates`, with their descriptions. A name that ends in `_count` is a
 * current number, and the others are rates.
 */
export const SERVICE_FIGURES = {
  jobs: {
    enqueued: 'Jobs enqueued per second.',
    completed: 'Jobs completed per second.',
    failed: 'Failed attempts per second, including those that are retried.',
    waiting_count: 'The number of jobs that wait for a worker.',
    failed_count: 'The number of retained jobs that failed permanently.',
  },
  schedules: {
    fired: 'Runs fired per second.',
    missed: 'Runs skipped per second.',
    failed: 'Runs that failed permanently, per second.',
  },
  webhooks: {
    delivered: 'Successful deliveries per second.',
    failed: 'Unsuccessful delivery attempts per second.',
  },
  limits: { allowed: 'Checks allowed per second.', rejected: 'Checks rejected per second.' },
  counters: { increments: 'Increments per second.', skipped: 'Invalid input records per second.' },
  locks: {
    acquired: 'Locks acquired per second.',
    expired: 'Leases that expired, per second.',
    held_count: 'The number of lock holders.',
    waiting_count: 'The number of requests that wait for a lock.',
  },
  keyspace: {
    commands: 'Redis commands per second.',
    rolled_back: 'Commands that exceeded a limit, per second.',
    key_count: 'The number of keys.',
  },
  outbox: {
    applied: 'Rows applied per second.',
    failed: 'Rows per second that were rejected, or whose batch failed.',
  },
} as const

export type MeteredService = keyof typeof SERVICE_FIGURES

export const METERED_SERVICES = Object.keys(SERVICE_FIGURES) as MeteredService[]

/** The features that `GET /v1/cluster/usage` can report as unused. */
export const OPTIONAL_FEATURES = [
  ...METERED_SERVICES,
  'topics',
  'groups',
  'delayed',
  'links',
  'erasures',
] as const

export type OptionalFeature = (typeof OPTIONAL_FEATURES)[number]

/** Some of the partitions of a service that one broker serves. */
export interface ServicePart {
  readonly service: string
  readonly partitions: readonly number[]
}

/** One broker's share of a service's `SERVICE_FIGURES`, either as totals or per second. */
export interface ServiceTraffic extends ServicePart {
  readonly figures: readonly (readonly [name: string, value: number])[]
}

/** Returns whether the brokers' reports on a service include each of its partitions exactly once. */
export function coversService(parts: readonly ServicePart[], partitionCount: number): boolean {
  const reported = parts.flatMap(({ partitions }) => partitions)
  return reported.length === partitionCount && new Set(reported).size === partitionCount
}

import { int, list, long, millraceOnly, splitList } from '../../base/options.ts'
import { SERVICE_MANIFESTS } from '../../extensions/services.ts'

const ENTRY_PATTERN = /^(?:User:)?(.+):(100|[1-9]\d?)$/

/** Parses the entries of a validated list such as `alice:80,bob:10`. A name may have the prefix `User:`. */
export function parseNumbersByName(entries: readonly string[]): ReadonlyMap<string, number> {
  return new Map(
    entries.map((entry) => {
      const [, name, number] = ENTRY_PATTERN.exec(entry)!
      return [name!, Number(number)]
    }),
  )
}

function validateEntries(text: string): string | null {
  return splitList(text).every((entry) => ENTRY_PATTERN.test(entry))
    ? null
    : 'Value must be a list of name:number pairs, with numbers from 1 to 100'
}

/** The weight of a service that `service.memory.weights` does not list. */
export const SERVICE_WEIGHT_DEFAULT = 10

const DEFAULT_WEIGHTS = SERVICE_MANIFESTS.map(({ name, memoryWeight }) => ({
  name,
  weight: memoryWeight ?? SERVICE_WEIGHT_DEFAULT,
})).sort((a, b) => b.weight - a.weight || (a.name < b.name ? -1 : 1))

/** The broker options for the built-in services: memory limits, and recovery from truncated logs. */
export const serviceOptions = millraceOnly({
  'service.accept.state.loss': list(
    '',
    'Truncated service logs that may start with the state that remains, each as TOPIC:PARTITION:OFFSET. Copy the value from `millrace cluster health`. The state in the missing records is lost. An entry has no effect on a later truncation.',
    { dynamic: true },
  ),
  'service.memory.bytes': long(
    '650117120',
    'Memory for the state of all built-in services (rate limits, counters, schedules, jobs, delayed records, webhooks, locks and Redis keys) in the whole cluster. One broker holds all of it after a failover, so use the same value on every broker. When it is used up, new state is rejected; existing state still loads and can be deleted. The default fits a broker with 1 GiB of memory, or 1.5 GiB if the job queues and the Redis keyspace fill up too.',
    { min: 1_048_576, dynamic: true },
  ),
  'service.storage.bytes': long(
    '4294967296',
    'Disk space for the values that a built-in service keeps out of memory: the payloads, results and errors of jobs. Users share it by the same percentages as memory. When 90% is used, new jobs are rejected. The log can take about three times this size on each replica, and a new leader reads all of it.',
    { min: 1_048_576, dynamic: true },
  ),
  'service.memory.weights': list(
    DEFAULT_WEIGHTS.map(({ name, weight }) => `${name}:${weight}`).join(','),
    `Divides service.memory.bytes between the services, as a list of service:weight with weights from 1 to 100. A service that is not listed has the weight ${SERVICE_WEIGHT_DEFAULT}.`,
    { check: validateEntries, dynamic: true },
  ),
  'service.memory.per.user.percent': int(
    '50',
    "Percentage that one user may take of a service's memory that other users leave free. Applies only if an authorizer is configured, and includes super users.",
    { min: 1, max: 100, dynamic: true },
  ),
  'service.memory.per.user.overrides': list(
    '',
    'Overrides of service.memory.per.user.percent, as a list of user:percent.',
    { check: validateEntries, dynamic: true },
  ),
  'service.memory.per.resource.percent': int(
    '80',
    'Percentage that one counter namespace, delay topic, job queue, webhook, rate limit domain or rate limit may take of the service memory or disk space that is available to it.',
    { min: 1, max: 100, dynamic: true },
  ),
})

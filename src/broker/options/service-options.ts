import { int, list, long, millraceOnly, splitList, string } from '../../base/options.ts'
import { SERVICE_MANIFESTS } from '../../extensions/services.ts'
import { VALUE_BYTES_CEILING, VALUE_BYTES_DEFAULT } from '../../model/broker/large-values.ts'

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

/** The default of `service.memory.bytes` for an embedded broker. In release 0.1, it applied to all brokers. */
export const SERVICE_MEMORY_FIXED_BYTES = 656 * 1024 * 1024

/** The weight of a service that `service.memory.weights` does not list. */
export const SERVICE_WEIGHT_DEFAULT = 10

const DEFAULT_WEIGHTS = SERVICE_MANIFESTS.map(({ name, memoryWeight }) => ({
  name,
  weight: memoryWeight ?? SERVICE_WEIGHT_DEFAULT,
})).sort((a, b) => b.weight - a.weight || (a.name < b.name ? -1 : 1))

const PARTITIONED_SERVICES = SERVICE_MANIFESTS.filter((service) => service.partitionsPerProcess !== undefined)
const SERVICE_PARTITIONS_MAX = 512

function validatePartitionCounts(text: string): string | null {
  const names = PARTITIONED_SERVICES.map(({ name }) => name)
  const isValid = splitList(text).every((entry) => {
    const [, name = '', count] = /^(.+):([1-9]\d*)$/.exec(entry) ?? []
    return names.includes(name) && Number(count) <= SERVICE_PARTITIONS_MAX
  })
  return isValid
    ? null
    : `Value must be a list of service:count pairs, with counts from 1 to ${SERVICE_PARTITIONS_MAX}. The services are ${names.join(', ')}`
}

/**
 * Returns the partition count of each configurable service for a new cluster. A service that `entries` (the value
 * of `service.partitions`) does not list gets a multiple of `processCount`, so that every process leads as many.
 */
export function servicePartitionCounts(entries: readonly string[], processCount = 1): [string, number][] {
  const configured = new Map(entries.map((entry) => entry.split(':') as [string, string]))
  return PARTITIONED_SERVICES.map(({ name, partitionCount, partitionsPerProcess }) => {
    const perProcess = Math.max(partitionsPerProcess!, Math.ceil(partitionCount / processCount))
    return [name, Number(configured.get(name) ?? Math.min(perProcess * processCount, SERVICE_PARTITIONS_MAX))]
  })
}

/** The broker options for the built-in services: partition counts, memory limits, and recovery from truncated logs. */
export const serviceOptions = millraceOnly({
  'dead.letter.bytes.max': long(
    '1073741824',
    "Maximum size of one webhook's pending dead letters, in bytes. All webhooks of a tenant may have four times as much. At the limit, the webhook is disabled, and retention deletes its undelivered records without a dead letter. `millrace cluster health` warns at 80%, and about each dead-letter topic that has a larger partition and no retention of its own.",
    { min: 1_024, dynamic: true },
  ),
  'service.accept.state.loss': list(
    '',
    'Truncated service logs that may start with the state that remains, each as TOPIC:PARTITION:OFFSET. Copy the value from `millrace cluster health`. The state in the missing records is lost. An entry has no effect on a later truncation.',
    { dynamic: true },
  ),
  'service.memory.bytes': long(
    null,
    'Memory for the state of all built-in services (rate limits, counters, schedules, jobs, delayed records, webhooks, locks and Redis keys) on one broker. Each service has a small guaranteed share, and borrows the rest. The smallest value in a cluster applies to all brokers. When it is used up, new state is rejected; existing state still loads and can be deleted. Default: a quarter of the memory of the host or container, divided by the number of processes, but at most three quarters of the heap limit of Node.js. An embedded broker has 656 MiB.',
    { min: 1_048_576, dynamic: true },
  ),
  'service.partitions': list(
    '',
    `Number of partitions of each built-in service, as a list of service:count. A service uses at most one core per partition. The first broker of a new cluster stores the counts, and they never change afterwards. A service that is not listed gets its default (${servicePartitionCounts(
      [],
    )
      .map((entry) => entry.join(':'))
      .join(', ')}), which \`millrace start --processes\` raises.`,
    { check: validatePartitionCounts, scope: 'broker' },
  ),
  'service.storage.bytes': long(
    '4294967296',
    'Disk space on one broker for the values that a built-in service keeps out of memory: the payloads, results and errors of jobs. Users share it by the same percentages as memory. When 90% is used, new jobs are rejected. The log can take about three times this size on each replica, and a new leader reads all of it.',
    { min: 1_048_576, dynamic: true },
  ),
  'service.memory.weights': list(
    DEFAULT_WEIGHTS.map(({ name, weight }) => `${name}:${weight}`).join(','),
    `The weights of the services' guaranteed shares of service.memory.bytes, as a list of service:weight with weights from 1 to 100. If you set this config, the weights divide all of the memory, and no service borrows. A service that is not listed has the weight ${SERVICE_WEIGHT_DEFAULT}.`,
    { check: validateEntries, dynamic: true },
  ),
  'service.memory.per.user.percent': int(
    '50',
    "Percentage that one user may take of a service's memory that other users leave free. Applies only if an authorizer is configured, and includes super users. If it is not set, the Redis keyspace uses 75.",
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
  'service.value.bytes.max': int(
    String(VALUE_BYTES_DEFAULT),
    "Maximum size of a job's payload, a job's result or a Redis value, in bytes. The size limits of the requests that carry them follow from it. If you lower it, stored jobs stay readable, but a larger Redis value may be readable only by a command that returns it alone, such as GET outside a transaction.",
    { min: 1_048_576, max: VALUE_BYTES_CEILING, dynamic: true },
  ),
  'time.zone.data.dir': string(
    null,
    'A directory of TZif files, such as /usr/share/zoneinfo, to use instead of the shipped time zone data unless that is newer. The broker reads it at startup.',
    { scope: 'broker' },
  ),
})

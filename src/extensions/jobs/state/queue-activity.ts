import { groupBy } from '../../../base/collections.ts'
import { compareStrings } from '../../../base/page-collector.ts'
import type { ScrapeTime } from '../../../state-machine/service/status/service-metric.ts'
import type { NameActivity, QueueActivity, WorkerActivity } from './job-commands.ts'
import type { Waiter } from './leases/waiting-workers.ts'
import { hasHandler } from './leases/worker-lanes.ts'
import type { Queue } from './queue-store.ts'

export const LISTED_WORKERS_MAX = 200
export const MISSING_HANDLERS_MAX = 5

/** Returns the workers, job names and history of a queue. `unhandled` has the waiting names that no worker takes. */
export function describeActivity(
  queue: Queue,
  waiters: readonly Waiter[],
  unhandled: ReadonlySet<number>,
  time: ScrapeTime,
): QueueActivity {
  const { jobs } = queue
  const used = Array.from(jobs.names.entries(), ([id, { text }]) => ({
    id,
    name: text ?? '',
    counts: jobs.countsByState(id),
  }))
    .filter(({ counts }) => Object.values(counts).some(Boolean))
    .sort((a, b) => compareStrings(a.name, b.name))
  const polls = groupBy(waiters, ({ take }) => take.owner)
  const leases = groupBy(queue.leases.values(), ({ owner }) => owner)
  const owners = [...new Set([...polls.keys(), ...leases.keys()])].sort(compareStrings)
  // Only a waiting request has the complete list of a worker's handlers.
  const knowsAllHandlers = polls.size > 0 && polls.size === owners.length
  const names = used.map(({ id, name, counts }): NameActivity => {
    if (unhandled.has(id)) return { name, counts, handler: 'missing' }
    const isPresent = counts.running > 0 || waiters.some((waiter) => hasHandler(queue, waiter, id))
    return { name, counts, handler: isPresent ? 'present' : knowsAllHandlers ? 'missing' : 'unknown' }
  })
  const workers = owners.slice(0, LISTED_WORKERS_MAX).map((owner): WorkerActivity => {
    const [held = [], poll] = [leases.get(owner), polls.get(owner)?.at(-1)]
    const unknown = new Set(held[0] && queue.workers.get(held[0])?.unknownNameIds)
    const missing = used.filter(({ id }) => (poll ? !hasHandler(queue, poll, id) : unknown.has(id)))
    const firstStartMs = held.reduce(
      (first, { startedMs = first }) => Math.min(first, startedMs),
      time.wallMs,
    )
    return {
      owner,
      runningCount: held.length,
      longestRunningMs: held.length === 0 ? null : Math.round(time.wallMs - firstStartMs),
      isPolling: poll !== undefined,
      missingHandlers: missing.slice(0, MISSING_HANDLERS_MAX).map(({ name }) => name),
    }
  })
  return { workers, names, minutes: queue.stats.history.minutes(time) }
}

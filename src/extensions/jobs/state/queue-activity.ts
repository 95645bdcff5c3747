import { groupBy } from '../../../base/collections.ts'
import { compareStrings } from '../../../base/page-collector.ts'
import type { ScrapeTime } from '../../../state-machine/service/status/service-metric.ts'
import type { NameActivity, QueueActivity, WorkerActivity } from './job-commands.ts'
import { type Handlers, namesOf } from './leases/handler-lists.ts'
import type { Waiter } from './leases/waiting-workers.ts'
import type { Queue } from './queue-store.ts'

export const LISTED_WORKERS_MAX = 200
export const MISSING_HANDLERS_MAX = 5

/** Returns the workers, job names and history of a queue. `lists` has the handlers of all its workers. */
export function describeActivity(
  queue: Queue,
  waiters: readonly Waiter[],
  lists: ReadonlySet<Handlers>,
  time: ScrapeTime,
): QueueActivity {
  const { jobs } = queue
  const used = Array.from(jobs.names.entries(), ([id, { text }]) => ({
    name: text ?? '',
    counts: jobs.countsByState(id),
  }))
    .filter(({ counts }) => Object.values(counts).some(Boolean))
    .sort((a, b) => compareStrings(a.name, b.name))
  const polls = groupBy(waiters, ({ take }) => take.owner)
  const leases = groupBy(queue.leases.values(), ({ owner }) => owner)
  const owners = [...new Set([...polls.keys(), ...leases.keys()])].sort(compareStrings)
  const handled = namesOf(lists)
  const knowsAllHandlers = lists.size > 0 && !lists.has(undefined)
  const names = used.map(({ name, counts }): NameActivity => {
    const isPresent = counts.running > 0 || lists.has(null) || handled.has(name)
    return { name, counts, handler: isPresent ? 'present' : knowsAllHandlers ? 'missing' : 'unknown' }
  })
  const expected = [...used.map(({ name }) => name), ...handled]
  const workers = owners.slice(0, LISTED_WORKERS_MAX).map((owner): WorkerActivity => {
    const held = leases.get(owner) ?? []
    const poll = polls.get(owner)?.at(-1)
    const { handlers } = poll ?? queue.workers.get(held[0]!)!
    const started = held.filter(({ isPrefetched }) => !isPrefetched)
    const firstStartMs = started.reduce(
      (first, { startedMs = first }) => Math.min(first, startedMs),
      time.wallMs,
    )
    return {
      owner,
      runningCount: held.length,
      longestRunningMs: started.length === 0 ? null : Math.round(time.wallMs - firstStartMs),
      isPolling: poll !== undefined,
      missingHandlers: handlers ? firstMissing(expected, handlers.names) : [],
    }
  })
  return { workers, names, minutes: queue.stats.history.minutes(time) }
}

function firstMissing(expected: readonly string[], names: ReadonlySet<string>): string[] {
  const missing = new Set<string>()
  for (const name of expected) if (!names.has(name) && missing.add(name).size === MISSING_HANDLERS_MAX) break
  return [...missing]
}

import { type RetentionSettings, retentionOf } from '../../model/broker/queue-retention.ts'

type FinishedState = 'completed' | 'failed' | 'cancelled'

/** The number of pages that an estimate reads for each state. It assumes that all other jobs are deleted. */
const PAGES_MAX = 20

/** Says how many jobs a queue deletes at once if it gets new `settings`. Returns null if it deletes none. */
export async function describeJobLoss(
  queue: RetentionSettings & { readonly name: string; readonly counts: Record<FinishedState, number> },
  settings: RetentionSettings,
  nowMs: number,
  list: (query: { state: FinishedState; cursor: string; limit: number }) => Promise<{
    data: { jobs: readonly { ended_at: string | null }[]; next: string | null }
  }>,
): Promise<string | null> {
  const losses: string[] = []
  for (const state of ['completed', 'failed', 'cancelled'] as const) {
    const before = retentionOf(queue, state)
    const after = retentionOf(settings, state)
    let keptCount = after.retentionMs < before.retentionMs ? 0 : queue.counts[state]
    let cursor = keptCount < queue.counts[state] ? '' : null
    for (let pages = 0; cursor !== null && pages < PAGES_MAX; pages++) {
      // A user who can change a queue may lack the permission to list its jobs.
      const page = await list({ state, cursor, limit: 1_000 }).catch(() => null)
      keptCount +=
        page?.data.jobs.filter((job) => Date.parse(job.ended_at!) > nowMs - after.retentionMs).length ?? 0
      cursor = page?.data.next ?? null
    }
    const count =
      queue.counts[state] - Math.min(keptCount, after.countMax < before.countMax ? after.countMax : keptCount)
    if (count > 0) losses.push(`${count} ${state} job${count === 1 ? '' : 's'}`)
  }
  return losses.length === 0
    ? null
    : `the new retention deletes up to ${losses.join(' and ')} of queue ${queue.name}`
}

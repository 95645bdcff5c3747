import { groupBy } from '../../base/collections.ts'
import type { HttpRequest } from '../../endpoint/http-route.ts'
import { isRejected } from '../../state-machine/pending-requests.ts'
import type { ServicePort } from '../../state-machine/service/service-port.ts'
import type { JobReply, QueueLookup } from '../jobs/state/job-commands.ts'
import type { ScheduleTarget } from './definition.ts'
import { targetLabel } from './state/schedules/target-status.ts'

type Port = Pick<ServicePort<never, never, never>, 'peerOf'>
/** The targets that cannot be used, by `targetLabel`. */
type TargetProblems = Map<string, 'missing' | 'unavailable'>

/** Looks up the queues and webhooks among `targets` in their services. */
export async function lookUpTargets(
  port: Port,
  targets: readonly ScheduleTarget[],
  request: HttpRequest | null,
): Promise<TargetProblems> {
  const problems: TargetProblems = new Map()
  const jobs = port.peerOf<JobReply, QueueLookup>('jobs')
  const webhooks = port.peerOf<{ kind: string }, { kind: 'show'; id: string }>('webhooks')
  /** Each lookup yields the names that exist in one partition, and then null if the partition is unavailable. */
  const lookups = {
    async *queue(partition: number, names: readonly string[]) {
      const reply = await jobs!.query(partition, { kind: 'find-queues', names }, request)
      yield* 'names' in reply ? reply.names : [null]
    },
    async *webhook(partition: number, names: readonly string[]): AsyncGenerator<string | null, void, void> {
      for (const id of names) {
        const reply = await webhooks!.query(partition, { kind: 'show', id }, request)
        if (isRejected(reply)) return yield null
        if (reply.kind === 'webhook') yield id
      }
    },
  }
  const check = async (kind: 'queue' | 'webhook', peer: typeof jobs | typeof webhooks) => {
    const label = (name: string) => targetLabel({ [kind]: name })
    const all = new Set(targets.flatMap((target) => target[kind] ?? []))
    for (const name of all) problems.set(label(name), 'missing')
    if (all.size === 0 || peer === undefined || (await peer.isUnused())) return
    const partitions = groupBy(all, (name) => peer.partitionOf(name))
    await Promise.all(
      Array.from(partitions, async ([partition, names]) => {
        for await (const found of lookups[kind](partition, names))
          if (found !== null) problems.delete(label(found))
          else
            for (const name of names) if (problems.has(label(name))) problems.set(label(name), 'unavailable')
      }),
    )
  }
  await Promise.all([check('queue', jobs), check('webhook', webhooks)])
  return problems
}

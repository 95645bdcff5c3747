import type { Environment } from '../../base/environment.ts'
import type { SourceStart } from '../../machine/system/shell-command.ts'
import type { OpenSystem } from '../../machine/system/system.ts'
import { WEBHOOK_CALLS_TOPIC } from '../../protocol/webhook-calls.ts'
import { isInternalTopic } from '../metadata/internal-topics.ts'
import type { Partition } from '../partition/partition.ts'
import type { Owners } from './owners.ts'

/** Records wait for workers for as long as they are kept anyway, and then once more. */
const TIMES_KEPT = 2
/** After a pause has ended, the time that workers get to catch up before `TIMES_KEPT` applies again. */
const CATCH_UP_MS = 24 * 3_600_000

/**
 * The records that the workers of a system have not come to. Retention leaves them for a while: up to twice the time and the bytes for which the
 * topic keeps what it has. What is gone then the workers miss, and say so. If a definition is paused for lack of a permission, the only
 * bound is disk space (ADR 45).
 */
export class AwaitedRecords {
  readonly #system: Pick<OpenSystem, 'neededByAny' | 'partitionCount'>
  readonly #environment: Environment
  readonly #owners: Pick<Owners, 'canPause'>
  /** When a paused definition was last found to need a partition's records, on the monotonic clock. */
  readonly #pausedAtMs = new WeakMap<Partition, number>()

  constructor(
    system: Pick<OpenSystem, 'neededByAny' | 'partitionCount'>,
    environment: Environment,
    owners: Pick<Owners, 'canPause'> = { canPause: false },
  ) {
    this.#owners = owners
    this.#system = system
    this.#environment = environment
  }

  /** The first offset of a partition that is left; null: retention alone says. What a follower has begins where its leader does. */
  from(partition: Partition): Promise<number> | null {
    const { log, replica, topic, topicId, index } = partition
    const isRead = topic === WEBHOOK_CALLS_TOPIC || !isInternalTopic(topic)
    if (this.#system.partitionCount === 0 || !isRead) return null
    const nowMs = this.#environment.wallMs()
    const wantedStart = log.retainedFrom(nowMs)
    if (wantedStart === log.startOffset) return null
    if (!replica.isLed) return Promise.resolve(0)
    const leastStart = log.retainedFrom(nowMs, TIMES_KEPT)
    const source = { topicId, partition: index }
    const start = { source, startOffset: log.startOffset, wantedStart, isFormer: true }
    return this.#system.neededByAny(start).then(async (answer) => {
      const neededFrom = answer ?? 0
      const isHeld = neededFrom < wantedStart && (await this.#isHeld(partition, start))
      return isHeld ? neededFrom : Math.max(neededFrom, leastStart)
    })
  }

  /** Resolves to whether a definition that is paused, or was recently, may need records that retention would delete. */
  async #isHeld(partition: Partition, start: SourceStart): Promise<boolean> {
    if (!this.#owners.canPause || partition.log.isShort) return false
    const pausedFrom = await this.#system.neededByAny({ ...start, isPausedOnly: true })
    if (pausedFrom === null) return true
    const nowMs = this.#environment.monotonicMs()
    if (pausedFrom < start.wantedStart) this.#pausedAtMs.set(partition, nowMs)
    return nowMs - (this.#pausedAtMs.get(partition) ?? Number.NEGATIVE_INFINITY) < CATCH_UP_MS
  }
}

import { boundedString, integerInRange, isUuid, listOf, objectOf } from '../../../base/peer-schemas.ts'
import type { Route } from '../../partition-of-key.ts'
import { isRejected, type Rejected } from '../../pending-requests.ts'
import type { LimitsReply, PositionReply, RetentionReply, SourceStart } from '../adapter/adapter-command.ts'
import type { ServicePartitions } from '../host/service-instance.ts'
import type { PartitionId } from '../service-machine.ts'
import type { SourceLimit, SourcePosition, SourceSlice } from './inbox.ts'
import type { ConsumeResult, SourceConsumers } from './source-reader.ts'

const isStoredEntry = objectOf<Omit<SourceLimit, 'ifVersion'>>({
  source: objectOf<PartitionId>({ topicId: isUuid, partition: integerInRange(0) }),
  untilOffset: (value) => value === null || typeof value === 'number',
})
const isLimitsReply = objectOf<LimitsReply>({
  limits: listOf(isStoredEntry, Number.POSITIVE_INFINITY),
  version: boundedString(200),
})

/**
 * Sends the requests of source readers and retention to a service's state machines, on whichever brokers lead
 * them.
 */
export class InputClient implements SourceConsumers {
  readonly #host: ServicePartitions

  constructor(host: ServicePartitions) {
    this.#host = host
  }

  get partitionCount(): number {
    return this.#host.partitionCount
  }

  /** Returns the partition that owns `key`, or null if the service's topic does not exist yet. */
  partitionOf(key: Route): number | null {
    return this.#host.partitionOf(key)
  }

  async positionOf(partition: number, source: PartitionId): Promise<SourcePosition | null | Rejected> {
    const reply = await this.#host.query(partition, { kind: 'position', source })
    return isRejected(reply) ? reply : (reply as PositionReply).position
  }

  async consume(partition: number, slice: SourceSlice): Promise<ConsumeResult | Rejected> {
    const reply = await this.#host.submit(partition, { kind: 'consume', slice })
    if (isRejected(reply)) return reply
    const { position, isTooCoarse } = reply as PositionReply
    return isTooCoarse === true ? 'too-coarse' : position
  }

  /**
   * Stores the offset up to which an input partition must be consumed. Resolves to whether the update is
   * committed.
   */
  async storeLimit(limit: SourceLimit): Promise<boolean> {
    const partition = limit.source.partition % this.partitionCount
    return !isRejected(await this.#host.submit(partition, { kind: 'limit', ...limit }))
  }

  /**
   * Resolves to true if the service has finished with an input partition (it has no stored `SourceLimit`), or
   * to null if the state machine is unavailable.
   */
  async isDrained(source: PartitionId): Promise<boolean | null> {
    const reply = await this.#host.query(source.partition % this.partitionCount, {
      kind: 'limits',
      source,
    })
    return isLimitsReply(reply) ? reply.limits.length === 0 : null
  }

  /**
   * Resolves to the read limits of all input partitions that are not drained, or to null if any state machine
   * is unavailable.
   */
  async storedLimits(): Promise<readonly SourceLimit[] | null> {
    const replies = await this.limitsByMachine()
    return replies.includes(null) ? null : replies.flatMap((reply) => reply!.limits)
  }

  /**
   * Resolves, for each state machine, to the offsets up to which it must consume its input partitions, or to
   * null for a machine that is unavailable.
   */
  async limitsByMachine(): Promise<readonly (LimitsReply | null)[]> {
    const queries = Array.from({ length: this.partitionCount }, (_, partition) =>
      this.#host.query(partition, { kind: 'limits' }),
    )
    return (await Promise.all(queries)).map((reply) => (isLimitsReply(reply) ? reply : null))
  }

  /**
   * Reports an input partition's log start offset to the state machine that owns `key`. Resolves to the first
   * offset that retention must preserve, or to null if the machine is unavailable.
   */
  neededFrom(key: Route, start: SourceStart): Promise<number | null> {
    return this.#neededFrom(this.#host.partitionOf(key), start)
  }

  /**
   * Reports an input partition's log start offset to all state machines. Resolves to the lowest offset that
   * any of them needs, or to null if one is unavailable.
   */
  async neededByAny(start: SourceStart): Promise<number | null> {
    const requests = Array.from({ length: this.partitionCount }, (_, partition) =>
      this.#neededFrom(partition, start),
    )
    const offsets = await Promise.all(requests)
    return offsets.includes(null) ? null : Math.min(...(offsets as number[]))
  }

  async #neededFrom(partition: number | null, start: SourceStart): Promise<number | null> {
    for (;;) {
      const reply = await this.#host.submit(partition, { kind: 'source-start', ...start })
      if (isRejected(reply)) return null
      const { neededFrom, isPartial = false } = reply as RetentionReply
      if (!isPartial) return neededFrom
    }
  }
}

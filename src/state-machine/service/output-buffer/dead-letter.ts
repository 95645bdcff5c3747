import type { Owner } from '../../../model/security/owner.ts'
import type { Effect, EffectRecord, PartitionId, ServiceContext } from '../service-machine.ts'

/**
 * A record to write to a dead-letter topic on behalf of `owner`. `origin` is the partition that it came from.
 */
export interface DeadLetter {
  readonly topic: string
  readonly record: EffectRecord
  readonly origin: PartitionId
  readonly owner?: Owner | undefined
}

/**
 * Returns the effect (output record) that writes a dead letter, or why it cannot be written. If the topic is
 * compacted, a record without a key gets one from `createKey`.
 */
export function routeDeadLetter(
  { topic, record, origin, owner }: DeadLetter,
  context: ServiceContext,
  createKey = context.uniqueId,
): Effect | 'no-topic' | 'denied' {
  const target = context.routeOf(topic, record, owner, origin)
  if (typeof target === 'object') return { target, records: [record], user: owner?.name }
  if (target !== 'needs-key') return target
  const keyed = { ...record, key: Buffer.from(createKey()) }
  return routeDeadLetter({ topic, record: keyed, origin, owner }, context)
}

import type { MemoryPool } from '../../base/memory-pool.ts'
import { ANONYMOUS } from '../../model/security/access-control.ts'
import type { EventCodec } from '../../state-machine/state-machine.ts'

const USER_HEADER = 'user'

/** An event that names the user who is charged for its group or transactional ID. */
export interface Charged {
  readonly user?: string
}

/**
 * Adds the charged user to an event, unless the cluster has no users. Every record needs it, because compaction
 * can remove any of the others.
 */
export function withUser<Event extends Charged>(
  event: Event,
  user: string | undefined,
  pool: MemoryPool,
): Event {
  if (user === undefined || (user === ANONYMOUS.name && pool.limits.userPercent(user) === 100)) return event
  return { ...event, user }
}

/** Extends a codec of Kafka's records to store the charged user in a header, which Kafka ignores. */
export function withUserHeader<Event extends Charged>(codec: EventCodec<Event>): EventCodec<Event> {
  return {
    encode(event) {
      const record = codec.encode(event)
      if (event.user === undefined || record.value === null) return record
      return {
        ...record,
        headers: [...(record.headers ?? []), { key: USER_HEADER, value: Buffer.from(event.user) }],
      }
    },
    decode(key, value, headers) {
      const event = codec.decode(key, value, headers)
      const user = headers?.find((header) => header.key === USER_HEADER)?.value?.toString()
      return event === null || user === undefined ? event : { ...event, user }
    },
  }
}

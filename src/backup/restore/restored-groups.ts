import { groupCodec } from '../../broker/coordinator/groups/group-codec.ts'
import type { GroupEvent } from '../../broker/coordinator/groups/group-types.ts'
import { EventBatcher } from '../../state-machine/event-batcher.ts'
import { visitEventBatch } from '../../state-machine/log-replay.ts'

const BATCH_BYTES_MAX = 1024 * 1024
const GENERATION_MAX = 2 ** 31 - 1

/**
 * The group members in one partition of __consumer_offsets. They belong to the old cluster. If they stayed, a
 * restarted consumer would wait for the session timeout of its former self. Call `loadAllGroupTypes` first.
 */
export class RestoredGroups {
  /** By record key, the event that removes the record's members. */
  readonly #removals = new Map<string, GroupEvent>()
  readonly #wallMs: number

  constructor(wallMs: number) {
    this.#wallMs = wallMs
  }

  /** Updates the members from the next batch of a __consumer_offsets partition. */
  apply(batch: Buffer): void {
    const apply = (event: GroupEvent): void => {
      if (event.kind === 'offset') return
      const key = JSON.stringify([
        event.groupId,
        ...(event.kind === 'record' ? [event.type, event.subkey] : []),
      ])
      const removal = this.#removalOf(event)
      if (removal === null) this.#removals.delete(key)
      else this.#removals.set(key, removal)
    }
    visitEventBatch(batch, groupCodec, { apply })
  }

  #removalOf(event: Exclude<GroupEvent, { kind: 'offset' }>): GroupEvent | null {
    // A record with a subkey describes a member, or a regular expression to which members subscribe.
    if (event.kind === 'record')
      return event.subkey === null || event.value === null ? null : { ...event, value: null }
    const { record } = event
    if (record === null || record.members.length === 0) return null
    const generation = (record.generation % GENERATION_MAX) + 1
    const empty = { generation, protocol: null, leader: null, members: [], stateTimestampMs: this.#wallMs }
    return { ...event, record: { ...record, ...empty } }
  }

  /** Returns the batches that make every group empty. Its offsets, epoch and topology stay. */
  encodeRemovals(): readonly Buffer[] {
    const batches = new EventBatcher(groupCodec, BATCH_BYTES_MAX)
    for (const removal of this.#removals.values()) batches.add([removal], this.#wallMs)
    return batches.drain()
  }
}

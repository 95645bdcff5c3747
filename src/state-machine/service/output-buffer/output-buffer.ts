import { getOrCreate, groupBy, partitionPoint, sumBy } from '../../../base/collections.ts'
import { MemoryPool } from '../../../base/memory-pool.ts'
import { SlabCopier } from '../../../base/slab-copier.ts'
import type { Uuid } from '../../../base/uuid.ts'
import { StateMap } from '../../state-map.ts'
import type { EffectsEvent, InternalEvent, OutputTargetEvent } from '../adapter/adapter-event.ts'
import type { Effect, EffectRecord, PartitionId } from '../service-machine.ts'

/**
 * The delivery state of one target partition. Its sequences are output sequences, which never wrap or reset.
 */
interface TargetState {
  readonly id: PartitionId
  epoch: number
  /** The output sequence that maps to producer sequence 0 in the current epoch. */
  epochStart: number
  nextSequence: number
  /** The last sequence that is known to be delivered, or one less than the first sequence if none is. */
  deliveredSequence: number
  /** The records that are not yet known to be delivered, in sequence order. */
  readonly pending: EffectsEvent[]
  /** Holds the bytes of the records that wait behind a backlog. Null if there is none. */
  backlogCopier: SlabCopier | null
  byteLength: number
}

/**
 * The undelivered sequences of a target partition: those after `deliveredSequence` and before `nextSequence`.
 */
export interface PendingSequenceRange {
  readonly deliveredSequence: number
  readonly nextSequence: number
}

/** A record in the output buffer whose delivery to its target partition is not confirmed yet. */
export interface OutputRecord {
  readonly target: PartitionId
  readonly sequence: number
  readonly record: EffectRecord
}

/** An output record with its timestamp, in ms since the Unix epoch. */
type OutgoingRecord = EffectRecord & { readonly timestamp: number }

/**
 * A batch of records to produce, with the producer epoch and sequence that the target uses for deduplication.
 */
interface OutgoingRecords {
  readonly firstSequence: number
  readonly records: readonly OutgoingRecord[]
  readonly epoch: number
  /**
   * The Kafka producer sequence of the first record. It starts at 0 in each epoch and wraps after 2^31 - 1.
   */
  readonly wireSequence: number
}

const WIRE_SEQUENCE_MODULUS = 2 ** 31
const RECORD_OVERHEAD_BYTES = 100
/** A target has a backlog if its oldest pending record is this much older than a new one. */
const BACKLOG_MS_MIN = 1_000
const BACKLOG_SLAB_BYTES = 8_192

/** Returns a string that identifies a partition, for use as a map key. */
export function partitionKey({ topicId, partition }: PartitionId): string {
  return `${topicId}${partition}`
}

/**
 * The records that a state machine has yet to write to other partitions, stored in
 * the machine's own log.
 *
 * Each record is permanently assigned a partition and a sequence number when it is added. The target can
 * therefore detect a duplicate from any broker, however late. This gives exactly-once delivery without
 * transactions, leases or fencing.
 */
export class OutputBuffer {
  /** The producer ID for all outgoing records, or null if none is assigned yet. */
  producerId: number | null = null
  /** Set for a service that copies records. A record for which it returns true is not added. */
  isErasedCopy: ((record: EffectRecord) => boolean) | undefined
  readonly #targets = new StateMap<string, TargetState>()
  readonly #memory: MemoryPool

  constructor(memory = new MemoryPool()) {
    this.#memory = memory
  }

  /** The size of all pending records. */
  get byteLength(): number {
    return this.#memory.usedBytes
  }

  /** Returns the size of the pending records for one target partition. */
  bytesOf(id: PartitionId): number {
    return this.#targets.get(partitionKey(id))?.byteLength ?? 0
  }

  /**
   * Returns the events that add the effects' records to the output buffer, one per target partition. The memory is
   * charged to the user of each target's first effect.
   */
  eventsFor(effects: readonly Effect[], timestamp: number): EffectsEvent[] {
    const { isErasedCopy } = this
    const kept = (effect: Effect) =>
      isErasedCopy && effect.records.some(isErasedCopy)
        ? { ...effect, records: effect.records.filter((record) => !isErasedCopy(record)) }
        : effect
    const nonEmpty = effects.map(kept).filter(({ records }) => records.length > 0)
    const byTarget = groupBy(nonEmpty, ({ target }) => partitionKey(target))
    return Array.from(byTarget, ([key, group]) => {
      const { target, user } = group[0]!
      const firstSequence = this.#targets.get(key)?.nextSequence ?? 0
      const records = group.flatMap((effect) => effect.records)
      return {
        kind: 'effects',
        target,
        firstSequence,
        timestamp,
        records,
        ...(user !== undefined && { user }),
      }
    })
  }

  apply(event: InternalEvent): void {
    switch (event.kind) {
      case 'effects': {
        const target = this.#getOrCreateTarget(event.target, event.firstSequence)
        target.nextSequence = Math.max(target.nextSequence, event.firstSequence + event.records.length)
        this.#insert(target, event)
        return
      }
      case 'delivered': {
        const target = this.#targets.get(partitionKey(event.target))
        if (target !== undefined && event.sequence > target.deliveredSequence)
          this.#markDelivered(target, event.sequence)
        return
      }
      case 'target': {
        const target = this.#getOrCreateTarget(event.target, event.deliveredSequence + 1)
        target.epoch = event.epoch
        target.epochStart = event.epochStart
        target.nextSequence = event.nextSequence
        this.#markDelivered(target, event.deliveredSequence)
        return
      }
      case 'topic-deleted':
        for (const [key, target] of this.#targets.entries())
          if (target.id.topicId === event.topicId) {
            for (const effects of target.pending) this.#charge(target, effects, -1)
            // A checkpoint in progress may still be iterating over this array.
            target.pending.length = 0
            this.#targets.delete(key)
          }
        return
      case 'producer':
        this.producerId = event.producerId
    }
  }

  /** Yields the events that rebuild the output buffer's current state. */
  *checkpoint(): Generator<InternalEvent, void, undefined> {
    if (this.producerId !== null) yield { kind: 'producer', producerId: this.producerId }
    for (const [, target] of this.#targets.checkpointEntries()) {
      yield toTargetEvent(target)
      // Entries are removed and appended between yields. A new entry is skipped, because its own event is in
      // the log.
      const { nextSequence } = target
      let sequence = 0
      for (;;) {
        const effects = target.pending[indexOf(target.pending, sequence)]
        if (effects === undefined || effects.firstSequence >= nextSequence) break
        sequence = effects.firstSequence + effects.records.length
        yield effects
      }
    }
  }

  /** Returns whether a record that the output buffer still stores satisfies `predicate`. */
  some(predicate: (record: EffectRecord) => boolean): boolean {
    for (const record of this.records()) if (predicate(record)) return true
    return false
  }

  /** Yields the records that the output buffer still stores. */
  *records(): Iterable<EffectRecord> {
    for (const [, { pending }] of this.#targets.entries()) for (const { records } of pending) yield* records
  }

  /** Yields the target partitions that have undelivered records. */
  *pendingTargets(): Iterable<PartitionId> {
    for (const [, { id, pending }] of this.#targets.entries()) if (pending.length > 0) yield id
  }

  /**
   * Returns a live view of a target's undelivered sequences, or null if the target is unknown. The object
   * keeps its identity until the target is removed.
   */
  rangeOf(id: PartitionId): PendingSequenceRange | null {
    return this.#targets.get(partitionKey(id)) ?? null
  }

  /**
   * Yields the topic ID of every known target partition, including those with no pending records. An ID can
   * appear more than once.
   */
  *topicIds(): Iterable<Uuid> {
    for (const [, { id }] of this.#targets.entries()) yield id.topicId
  }

  /**
   * Returns up to `countMax` undelivered records for a topic, in sequence order. In each partition, stops
   * before the first record for which `isHeld` is true.
   */
  pendingRecords(
    topicId: Uuid,
    countMax: number,
    isHeld: (record: OutputRecord) => boolean = () => false,
  ): OutputRecord[] {
    const result: OutputRecord[] = []
    for (const [, { id, pending, deliveredSequence }] of this.#targets.entries()) {
      if (id.topicId !== topicId) continue
      partition: for (const { records, firstSequence } of pending)
        for (
          let index = Math.max(0, deliveredSequence + 1 - firstSequence);
          index < records.length;
          index++
        ) {
          if (result.length === countMax) return result
          const record = { target: id, sequence: firstSequence + index, record: records[index]! }
          if (isHeld(record)) break partition
          result.push(record)
        }
    }
    return result
  }

  /**
   * Returns the next records to send from the range (afterSequence, lastSequence], or null if there are none.
   * The batch stays within `bytesMax`, but always includes the first record.
   */
  nextBatch(
    id: PartitionId,
    afterSequence: number,
    lastSequence: number,
    bytesMax: number,
  ): OutgoingRecords | null {
    const target = this.#targets.get(partitionKey(id))
    if (target === undefined) return null
    const records: OutgoingRecord[] = []
    let bytes = 0
    const from = afterSequence + 1
    for (let entry = indexOf(target.pending, from); entry < target.pending.length; entry++) {
      const { firstSequence, timestamp, records: entryRecords } = target.pending[entry]!
      for (let index = Math.max(0, from - firstSequence); index < entryRecords.length; index++) {
        const record = entryRecords[index]!
        bytes += effectRecordBytes(record)
        if (firstSequence + index > lastSequence || (records.length > 0 && bytes > bytesMax))
          return outgoingOf(target, from, records)
        records.push({ ...record, timestamp })
      }
    }
    return outgoingOf(target, from, records)
  }

  /**
   * Converts a Kafka producer sequence to an output sequence. Producer sequences wrap, so the candidate
   * closest to `near` is returned.
   */
  sequenceOf(id: PartitionId, wireSequence: number, near: number): number {
    const { epochStart } = this.#targets.get(partitionKey(id))!
    const distance =
      (wireSequence - wireSequenceOf(near, epochStart) + WIRE_SEQUENCE_MODULUS) % WIRE_SEQUENCE_MODULUS
    return near + (distance >= WIRE_SEQUENCE_MODULUS / 2 ? distance - WIRE_SEQUENCE_MODULUS : distance)
  }

  /**
   * Returns the event that bumps the producer epoch for a target that lost its producer state. Sending
   * resumes after `deliveredSequence`, and the new epoch fences earlier batches. Returns null if that bump
   * has already happened or the target is unknown.
   */
  epochBumpEvent(id: PartitionId, deliveredSequence: number): InternalEvent | null {
    const target = this.#targets.get(partitionKey(id))
    if (target === undefined || (target.epoch > 0 && target.epochStart === deliveredSequence + 1)) return null
    const epochStart = deliveredSequence + 1
    return { ...toTargetEvent(target), epoch: target.epoch + 1, epochStart, deliveredSequence }
  }

  #getOrCreateTarget(id: PartitionId, firstSequence: number): TargetState {
    return getOrCreate(this.#targets, partitionKey(id), () => ({
      id,
      epoch: 0,
      epochStart: 0,
      nextSequence: firstSequence,
      deliveredSequence: firstSequence - 1,
      pending: [],
      backlogCopier: null,
      byteLength: 0,
    }))
  }

  /**
   * Inserts an entry in sequence order and ignores duplicates. A checkpoint repeats existing entries, and a
   * replay can reach them after newer ones.
   */
  #insert(target: TargetState, event: EffectsEvent): void {
    const { pending } = target
    const index = indexOf(pending, event.firstSequence)
    if (pending[index]?.firstSequence === event.firstSequence) return
    if (pending.length > 0 && Math.abs(event.timestamp - pending[0]!.timestamp) >= BACKLOG_MS_MIN)
      target.backlogCopier ??= new SlabCopier(BACKLOG_SLAB_BYTES)
    pending.splice(index, 0, target.backlogCopier === null ? event : copyEffects(event, target.backlogCopier))
    this.#charge(target, event, 1)
  }

  #charge(target: TargetState, effects: EffectsEvent, sign: 1 | -1): void {
    const bytes = sign * sumBy(effects.records, effectRecordBytes)
    target.byteLength += bytes
    this.#memory.of(effects.user).add(bytes)
  }

  #markDelivered(target: TargetState, sequence: number): void {
    target.deliveredSequence = sequence
    const delivered = target.pending.splice(0, indexOf(target.pending, sequence + 1))
    for (const effects of delivered) this.#charge(target, effects, -1)
    if (target.pending.length === 0) target.backlogCopier = null
  }
}

/** Copies records that may wait for long. Each original keeps a larger allocation alive than it is charged for. */
function copyEffects(event: EffectsEvent, copier: SlabCopier): EffectsEvent {
  const copy = (bytes: Buffer | null): Buffer | null => bytes && copier.copy(bytes)
  const records = event.records.map((record) => ({
    ...record,
    key: copy(record.key),
    value: copy(record.value),
    ...(record.headers && { headers: record.headers.map(({ key, value }) => ({ key, value: copy(value) })) }),
  }))
  return { ...event, records }
}

/** Returns the index of the entry that contains `sequence`, or of the first later entry. */
function indexOf(pending: readonly EffectsEvent[], sequence: number): number {
  return partitionPoint(pending, ({ firstSequence, records }) => firstSequence + records.length <= sequence)
}

function toTargetEvent(state: TargetState): OutputTargetEvent {
  const { id, epoch, epochStart, nextSequence, deliveredSequence } = state
  return { kind: 'target', target: id, epoch, epochStart, nextSequence, deliveredSequence }
}

function outgoingOf(
  { epoch, epochStart }: TargetState,
  firstSequence: number,
  records: readonly OutgoingRecord[],
): OutgoingRecords | null {
  if (records.length === 0) return null
  return { firstSequence, records, epoch, wireSequence: wireSequenceOf(firstSequence, epochStart) }
}

function wireSequenceOf(sequence: number, epochStart: number): number {
  return (sequence - epochStart) % WIRE_SEQUENCE_MODULUS
}

/** Returns an upper bound on the size of an output record, both in a batch and in memory. */
export function effectRecordBytes({ key, value, headers }: EffectRecord): number {
  let bytes = RECORD_OVERHEAD_BYTES + (key?.length ?? 0) + (value?.length ?? 0)
  if (headers !== undefined)
    for (const header of headers)
      bytes += RECORD_OVERHEAD_BYTES + 3 * header.key.length + (header.value?.length ?? 0)
  return bytes
}

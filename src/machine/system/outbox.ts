import type { Uuid } from '../../base/uuid.ts'
import { StateMap } from '../state-map.ts'
import { MemoryPool } from './memory-account.ts'
import type { EffectsEvent, OwnEvent, TargetEvent } from './own-event.ts'
import type { Effect, EffectRecord, PartitionId } from './system-machine.ts'

/** The state of one target partition. Sequences are the machine's own, which never begin again. */
interface Target {
  readonly id: PartitionId
  epoch: number
  /** The sequence that is 0 in this epoch. */
  epochStart: number
  nextSequence: number
  /** The last that is known to be there; one less than the first where none is. */
  doneSequence: number
  /** The effects that are not known to be there yet, in order of their sequences. */
  readonly pending: EffectsEvent[]
  byteLength: number
}

/** Everything up to and with `doneSequence` is known to be there, everything from `nextSequence` on was never decided. */
export interface OwedRange {
  readonly doneSequence: number
  readonly nextSequence: number
}

/** A record that is not known to be where it is to be. */
export interface OwedRecord {
  readonly target: PartitionId
  readonly sequence: number
  readonly record: EffectRecord
}

/** `timestamp`: ms since 1970. */
type OutgoingRecord = EffectRecord & { readonly timestamp: number }

/** Records to be produced, and how the target knows them. */
interface OutgoingRecords {
  readonly firstSequence: number
  readonly records: readonly OutgoingRecord[]
  readonly epoch: number
  /** The sequence of the first record, as the wire has it: from 0 on in each epoch, and from 0 on again after 2^31 - 1. */
  readonly wireSequence: number
}

const WIRE_SEQUENCES = 2 ** 31
const RECORD_OVERHEAD_BYTES = 100

/** The key of a partition in a map. */
export function partitionKey({ topicId, partition }: PartitionId): string {
  return `${topicId}${partition}`
}

/**
 * A transactional outbox: the records that a machine owes to other partitions. It is state, and a part of the machine's
 * log. A record has its place (partition and sequence) from the decision on and keeps it, so that a partition which is
 * told of it again, by whomever and however late, knows that it is there. That alone makes it appear once: no
 * transaction, lease or fence is needed.
 */
export class Outbox {
  /** null: there is none yet. */
  producerId: number | null = null
  readonly #targets = new StateMap<string, Target>()
  readonly #memory: MemoryPool

  constructor(memory = new MemoryPool()) {
    this.#memory = memory
  }

  /** The size of all pending records. */
  get byteLength(): number {
    return this.#memory.usedBytes
  }

  /** The size of one target's pending records. */
  bytesOf(id: PartitionId): number {
    return this.#targets.get(partitionKey(id))?.byteLength ?? 0
  }

  /** The events that make records pending, one for each target. The user of a target's first effect is charged for it. */
  eventsFor(effects: readonly Effect[], timestamp: number): EffectsEvent[] {
    const byTarget = new Map<string, EffectRecord[]>()
    const firsts: Effect[] = []
    for (const effect of effects) {
      const { target, records } = effect
      const key = partitionKey(target)
      const known = byTarget.get(key)
      if (known !== undefined) known.push(...records)
      else if (records.length > 0) {
        byTarget.set(key, [...records])
        firsts.push(effect)
      }
    }
    return firsts.map(({ target, user }) => ({
      kind: 'effects',
      target,
      firstSequence: this.#targets.get(partitionKey(target))?.nextSequence ?? 0,
      timestamp,
      records: byTarget.get(partitionKey(target))!,
      ...(user !== undefined && { user }),
    }))
  }

  apply(event: OwnEvent): void {
    switch (event.kind) {
      case 'effects': {
        const target = this.#target(event.target, event.firstSequence)
        target.nextSequence = Math.max(target.nextSequence, event.firstSequence + event.records.length)
        this.#put(target, event)
        return
      }
      case 'done': {
        const target = this.#targets.get(partitionKey(event.target))
        if (target !== undefined && event.sequence > target.doneSequence) this.#done(target, event.sequence)
        return
      }
      case 'target': {
        const target = this.#target(event.target, event.doneSequence + 1)
        target.epoch = event.epoch
        target.epochStart = event.epochStart
        target.nextSequence = event.nextSequence
        this.#done(target, event.doneSequence)
        return
      }
      case 'gone':
        for (const [key, target] of this.#targets.entries())
          if (target.id.topicId === event.topicId) {
            for (const effects of target.pending) this.#charge(target, effects, -1)
            // A checkpoint may be saying them just now.
            target.pending.length = 0
            this.#targets.delete(key)
          }
        return
      case 'producer':
        this.producerId = event.producerId
        return
      default:
        return
    }
  }

  /** The state again, each key with its whole value. */
  *checkpoint(): Generator<OwnEvent, void, undefined> {
    if (this.producerId !== null) yield { kind: 'producer', producerId: this.producerId }
    for (const [, target] of this.#targets.entriesOfNow()) {
      yield wholeValueOf(target)
      // Entries go from the front and come at the back; one that comes meanwhile says itself.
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

  /** The targets that are owed something. */
  *openTargets(): Iterable<PartitionId> {
    for (const [, { id, pending }] of this.#targets.entries()) if (pending.length > 0) yield id
  }

  /** As it is at any time, and the same object for as long as the target is known. */
  rangeOf(id: PartitionId): OwedRange | null {
    return this.#targets.get(partitionKey(id)) ?? null
  }

  /** The topics that were ever owed something, each as often as it has partitions. */
  *topicIds(): Iterable<Uuid> {
    for (const [, { id }] of this.#targets.entries()) yield id.topicId
  }

  /** The first records that the topic is owed, in order of their sequences; of each partition those before the first one that is `held`. */
  owedTo(
    topicId: Uuid,
    countMax: number,
    isHeld: (record: OwedRecord) => boolean = () => false,
  ): OwedRecord[] {
    const owed: OwedRecord[] = []
    for (const [, { id, pending, doneSequence }] of this.#targets.entries()) {
      if (id.topicId !== topicId) continue
      partition: for (const { records, firstSequence } of pending)
        for (let index = Math.max(0, doneSequence + 1 - firstSequence); index < records.length; index++) {
          if (owed.length === countMax) return owed
          const record = { target: id, sequence: firstSequence + index, record: records[index]! }
          if (isHeld(record)) break partition
          owed.push(record)
        }
    }
    return owed
  }

  /**
   * The records that follow `afterSequence` up to and with `lastSequence`: at least one, and others while all have at
   * most `bytesMax`. null: nothing does.
   */
  outgoing(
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
      const { firstSequence, timestamp, records: owed } = target.pending[entry]!
      for (let index = Math.max(0, from - firstSequence); index < owed.length; index++) {
        const record = owed[index]!
        bytes += recordBytes(record)
        if (firstSequence + index > lastSequence || (records.length > 0 && bytes > bytesMax))
          return outgoingOf(target, from, records)
        records.push({ ...record, timestamp })
      }
    }
    return outgoingOf(target, from, records)
  }

  /** The machine's sequence that a target calls `wireSequence`; of those that could be meant the one next to `near`. */
  sequenceOf(id: PartitionId, wireSequence: number, near: number): number {
    const { epochStart } = this.#targets.get(partitionKey(id))!
    const distance = (wireSequence - wireSequenceOf(near, epochStart) + WIRE_SEQUENCES) % WIRE_SEQUENCES
    return near + (distance >= WIRE_SEQUENCES / 2 ? distance - WIRE_SEQUENCES : distance)
  }

  /**
   * Has a target that has lost what it knew of this machine begin anew behind `doneSequence`, under an epoch that keeps out what was
   * sent before; null: it has begun there already, or is owed nothing.
   */
  restartOf(id: PartitionId, doneSequence: number): OwnEvent | null {
    const target = this.#targets.get(partitionKey(id))
    if (target === undefined || (target.epoch > 0 && target.epochStart === doneSequence + 1)) return null
    return { ...wholeValueOf(target), epoch: target.epoch + 1, epochStart: doneSequence + 1, doneSequence }
  }

  #target(id: PartitionId, firstSequence: number): Target {
    const key = partitionKey(id)
    const known = this.#targets.get(key)
    if (known !== undefined) return known
    const target: Target = {
      id,
      epoch: 0,
      epochStart: 0,
      nextSequence: firstSequence,
      doneSequence: firstSequence - 1,
      pending: [],
      byteLength: 0,
    }
    this.#targets.set(key, target)
    return target
  }

  /** A checkpoint says again what is there, and in a replay from its start on also what comes before that. */
  #put(target: Target, event: EffectsEvent): void {
    const { pending } = target
    const at = indexOf(pending, event.firstSequence)
    if (pending[at]?.firstSequence === event.firstSequence) return
    pending.splice(at, 0, event)
    this.#charge(target, event, 1)
  }

  #charge(target: Target, effects: EffectsEvent, sign: 1 | -1): void {
    const bytes = sign * bytesOf(effects)
    target.byteLength += bytes
    this.#memory.of(effects.user).add(bytes)
  }

  #done(target: Target, sequence: number): void {
    target.doneSequence = sequence
    let count = 0
    for (const effects of target.pending) {
      if (effects.firstSequence + effects.records.length - 1 > sequence) break
      this.#charge(target, effects, -1)
      count++
    }
    target.pending.splice(0, count)
  }
}

/** The index of the entry that holds `sequence`, or of the first one behind it. */
function indexOf(pending: readonly EffectsEvent[], sequence: number): number {
  let low = 0
  let high = pending.length
  while (low < high) {
    const middle = (low + high) >>> 1
    const { firstSequence, records } = pending[middle]!
    if (firstSequence + records.length > sequence) high = middle
    else low = middle + 1
  }
  return low
}

function wholeValueOf({ id, epoch, epochStart, nextSequence, doneSequence }: Target): TargetEvent {
  return { kind: 'target', target: id, epoch, epochStart, nextSequence, doneSequence }
}

function outgoingOf(
  { epoch, epochStart }: Target,
  firstSequence: number,
  records: readonly OutgoingRecord[],
): OutgoingRecords | null {
  if (records.length === 0) return null
  return { firstSequence, records, epoch, wireSequence: wireSequenceOf(firstSequence, epochStart) }
}

function wireSequenceOf(sequence: number, epochStart: number): number {
  return (sequence - epochStart) % WIRE_SEQUENCES
}

function bytesOf({ records }: EffectsEvent): number {
  let bytes = 0
  for (const record of records) bytes += recordBytes(record)
  return bytes
}

/** No less than it comes to in a batch, and in memory. */
export function recordBytes({ key, value, headers }: EffectRecord): number {
  let bytes = RECORD_OVERHEAD_BYTES + (key?.length ?? 0) + (value?.length ?? 0)
  if (headers !== undefined)
    for (const header of headers)
      bytes += RECORD_OVERHEAD_BYTES + 3 * header.key.length + (header.value?.length ?? 0)
  return bytes
}

import { silentLogger } from '../../../src/base/logger.ts'
import { batchProducerId } from '../../../src/protocol/record-batch.ts'
import { decodeRecords } from '../../../src/protocol/records.ts'
import { decodeEvents } from '../../../src/state-machine/log-replay.ts'
import { partitionOfKey } from '../../../src/state-machine/partition-of-key.ts'
import {
  type AdapterEvent,
  adapterCodec,
  type InternalEvent,
} from '../../../src/state-machine/service/adapter/adapter-event.ts'
import { PoisonPills } from '../../../src/state-machine/service/adapter/poison-pills.ts'
import { ServiceAdapter } from '../../../src/state-machine/service/adapter/service-adapter.ts'
import type { PartitionId } from '../../../src/state-machine/service/service-machine.ts'
import { type WordEvent, wordCodec } from '../../support/fakes/word-count.ts'
import { EffectHistory, keyOf } from './effect-history.ts'
import { OUTPUT, ResendingWordCount } from './resending-word-count.ts'
import type { SourcePartition } from './source-partition.ts'
import type { MachineObserver, MachinePartition } from './state-machine-partition.ts'
import { Violation } from './violation.ts'

export const codec = adapterCodec(wordCodec)

/** The value of a record that is written in advance, to set a producer's initial sequence number. */
export const FILLER = 'filler'

/** The state derived from the committed log of one state machine. */
interface CommittedState {
  readonly effects: EffectHistory
  readonly missed: Map<string, number>
  readonly positions: Map<string, number>
  /** The first position of the state machine in each source. */
  readonly startOffsets: Map<string, number>
  readonly waiting: Set<number>
  producerId: number | null
}

/** Checks the exactly-once invariants against every commit in state machine and target partitions. */
export class Oracle implements MachineObserver {
  readonly #machines: readonly MachinePartition[]
  readonly #sources: readonly SourcePartition[]
  readonly #states: readonly CommittedState[]
  readonly #losesProducerState: boolean
  #violation: Error | null = null
  /** Acknowledged commands, by state machine partition. */
  readonly #acknowledged: Set<string>[]

  constructor(options: {
    machines: readonly MachinePartition[]
    machineCount: number
    sources: readonly SourcePartition[]
    isDeleted: (topicId: string) => boolean
    losesProducerState: boolean
  }) {
    const { machines, sources, isDeleted, losesProducerState } = options
    this.#losesProducerState = losesProducerState
    const count = options.machineCount
    this.#machines = machines
    this.#sources = sources
    this.#acknowledged = Array.from({ length: count }, () => new Set())
    this.#states = Array.from({ length: count }, () => ({
      effects: new EffectHistory(isDeleted, losesProducerState),
      missed: new Map(),
      positions: new Map(),
      startOffsets: new Map(),
      waiting: new Set(),
      producerId: null,
    }))
  }

  /** Throws the first recorded violation, if any. */
  check(): void {
    if (this.#violation !== null) throw this.#violation
  }

  /** Stores a violation for `check` to throw, because the code under test might catch it here. */
  #catchViolation(work: () => void): void {
    try {
      work()
    } catch (error) {
      this.#violation ??= error as Error
    }
  }

  committed(partition: number, batch: Buffer): void {
    this.#catchViolation(() => this.#committed(partition, batch))
  }

  /** Called when a target commits a batch. */
  delivered(target: PartitionId, batch: Buffer): void {
    this.#catchViolation(() => this.#delivered(target, batch))
  }

  /** Checks that replaying the retained log gives the same state as replaying the full history. */
  startMoved(partition: number): void {
    this.#catchViolation(() => this.#checkReplay(partition))
  }

  #committed(partition: number, batch: Buffer): void {
    for (const { internal, event } of eventsOf(batch))
      if (internal !== null) this.#applyInternalEvent(partition, internal)
      else if (event.kind === 'waiting') this.#states[partition]!.waiting.add(event.id)
  }

  #applyInternalEvent(partition: number, event: InternalEvent): void {
    const state = this.#states[partition]!
    switch (event.kind) {
      case 'effects':
        event.records.forEach(({ key, value }, index) => {
          const isNew = state.effects.decided(event.target, event.firstSequence + index, String(value))
          if (isNew) this.#checkCounted(partition, String(key), String(value))
        })
        return
      case 'delivered':
        state.effects.markedDone(event.target, event.sequence)
        return
      case 'target':
        if (event.epoch > 0 && !this.#losesProducerState)
          throw new Violation('the producer epoch was bumped although the target did not lose its state')
        state.effects.begin(event.target, event.nextSequence)
        return
      case 'topic-deleted':
        state.effects.topicDeleted(event.topicId)
        return
      case 'producer':
        if (state.producerId !== null && state.producerId !== event.producerId)
          throw new Violation('a state machine changed its producer ID')
        state.producerId = event.producerId
        return
      case 'position':
        state.missed.set(keyOf(event.source), event.missed)
        state.positions.set(keyOf(event.source), event.offset)
        if (!state.startOffsets.has(keyOf(event.source)))
          state.startOffsets.set(keyOf(event.source), event.offset)
    }
  }

  /** The offset up to which all state machines have consumed the source. */
  consumedOffsetOf({ id }: SourcePartition): number {
    return Math.min(...this.#states.map(({ positions }) => positions.get(keyOf(id)) ?? 0))
  }

  /** Checks that a counted source record is committed and belongs to this state machine. */
  #checkCounted(partition: number, word: string, value: string): void {
    if (!value.startsWith('record ')) return
    if (partitionOfKey(word, this.#machines.length) !== partition)
      throw new Violation(`'${value}' was counted by the wrong state machine`)
    for (const source of this.#sources) {
      const offset = source.entries.findIndex((entry) => entry.kind === 'record' && entry.name === value)
      if (offset < 0) continue
      if (offset >= source.committedEnd || source.fateOf(source.entries[offset]!) !== 'committed')
        throw new Violation(`'${value}' was counted but is not committed`)
      return
    }
    throw new Violation(`'${value}' was counted but is not in any source`)
  }

  #delivered(target: PartitionId, batch: Buffer): void {
    const producerId = batchProducerId(batch, 0)
    for (const { value } of decodeRecords(batch)) {
      if (String(value) === FILLER) continue
      const state = this.#states.find((one) => one.producerId === producerId)
      if (state === undefined) throw new Violation(`unknown producer ID ${producerId}`)
      state.effects.delivered(target, String(value))
    }
  }

  acknowledged(partition: number, value: string): void {
    this.#acknowledged[partition]!.add(value)
  }

  #checkReplay(partition: number): void {
    const { committed, startOffset } = this.#machines[partition]!
    if (startOffset === 0) return
    const fullReplay = describe(committed)
    const truncatedReplay = describe(this.#machines[partition]!.batchesFrom(startOffset))
    if (fullReplay !== truncatedReplay)
      throw new Violation(
        `replay from offset ${startOffset} gives\n${truncatedReplay} instead of\n${fullReplay}`,
      )
  }

  /** Runs the final checks, after faults have stopped and the simulation is idle. */
  checkEnd(): void {
    this.#states.forEach(({ effects, waiting }, partition) => {
      this.#checkReplay(partition)
      effects.checkAllDelivered()
      for (const value of this.#acknowledged[partition]!)
        if (!effects.values.has(value)) throw new Violation(`'${value}' was acknowledged but is lost`)
      for (const id of waiting)
        if (!effects.values.has(`due ${id}`)) throw new Violation(`timer ${id} never fired`)
      this.#checkTotal(partition)
      for (const source of this.#sources) this.#checkSource(partition, source)
    })
  }

  #checkSource(partition: number, source: SourcePartition): void {
    const { effects, missed, startOffsets } = this.#states[partition]!
    const startOffset = startOffsets.get(keyOf(source.id)) ?? 0
    let lost = 0
    source.entries.forEach((entry, offset) => {
      if (offset < startOffset || entry.kind !== 'record' || source.fateOf(entry) !== 'committed') return
      if (partitionOfKey(entry.word, this.#machines.length) !== partition || effects.values.has(entry.name))
        return
      if (offset >= source.startOffset) throw new Violation(`'${entry.name}' was never counted`)
      lost++
    })
    const reported = missed.get(keyOf(source.id)) ?? 0
    if (lost > reported)
      throw new Violation(`${lost} records were missed, but only ${reported} were reported`)
  }

  /** Checks that the total includes each change exactly once. */
  #checkTotal(partition: number): void {
    const { effects } = this.#states[partition]!
    const machine = replay(this.#machines[partition]!.committed).machine
    let expected = 0
    for (const value of effects.values)
      if (!value.startsWith('again ')) expected += value.endsWith('-') ? -1 : 1
    let total = 0
    for (const [, count] of machine.counts.entries()) total += count
    if (total !== expected) throw new Violation(`the counts sum to ${total}, expected ${expected}`)
  }
}

/** Decoded events by batch. Most batches are replayed many times. */
const eventCache = new WeakMap<Buffer, readonly AdapterEvent<WordEvent>[]>()

function eventsOf(batch: Buffer): readonly AdapterEvent<WordEvent>[] {
  const cached = eventCache.get(batch)
  if (cached !== undefined) return cached
  const events = decodeEvents(batch, codec)
  eventCache.set(batch, events)
  return events
}

function replay(batches: readonly Buffer[]) {
  const machine = new ResendingWordCount({ add: () => {} }, OUTPUT)
  const adapter = new ServiceAdapter(machine, () => 'no-topic', new PoisonPills(silentLogger, 0), 1)
  for (const batch of batches) for (const event of eventsOf(batch)) adapter.apply(event)
  return { machine, adapter }
}

/** Serializes the state after a replay of `batches`, as sorted checkpoint events. */
function describe(batches: readonly Buffer[]): string {
  const { adapter } = replay(batches)
  const events = [...adapter.checkpoint()].map((event) => JSON.stringify(event))
  return `${adapter.outputBuffer.byteLength} bytes pending, ${events.sort().join('\n')}`
}

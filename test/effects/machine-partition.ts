import type { Refusal } from '../../src/machine/machine.ts'
import type { MachineLog } from '../../src/machine/machine-log.ts'
import { batchNextOffset, stampBatch } from '../../src/protocol/record-batch.ts'
import type { Chance } from '../fuzz/chance.ts'
import type { Network } from './network.ts'

/** An observer that looks at what a partition of the machines' topic has committed, before anybody else hears of it. */
export interface MachineObserver {
  committed(partition: number, batch: Buffer): void
  startMoved(partition: number): void
}

/** One partition of the machines' topic: what all its leaders have in common. */
export class MachinePartition {
  readonly index: number
  /** Everything that was ever committed. */
  readonly committed: Buffer[] = []
  startOffset = 0
  leader: LedLog | null = null
  readonly isAlone: boolean
  readonly chance: Chance
  readonly network: Network
  readonly observer: MachineObserver

  constructor(
    index: number,
    options: { isAlone: boolean; chance: Chance; network: Network; observer: MachineObserver },
  ) {
    this.index = index
    this.isAlone = options.isAlone
    this.chance = options.chance
    this.network = options.network
    this.observer = options.observer
  }

  get committedEnd(): number {
    const last = this.committed.at(-1)
    return last === undefined ? 0 : batchNextOffset(last, 0)
  }

  /** Another leads, with a part of what was not committed. The one before goes on, until it is told. */
  lead(): LedLog {
    const tail = this.leader?.batches.slice(this.committed.length) ?? []
    const kept = tail.slice(0, this.isAlone ? tail.length : this.chance.below(tail.length + 1))
    this.leader = new LedLog(this, kept)
    return this.leader
  }

  /** Commits some more batches. */
  commit(countMax: number): void {
    const { leader } = this
    if (leader === null) return
    const more = leader.batches.slice(this.committed.length, this.committed.length + countMax)
    this.add(more)
    leader.heard()
  }

  add(batches: readonly Buffer[]): void {
    for (const batch of batches) {
      this.committed.push(batch)
      this.observer.committed(this.index, batch)
    }
    if (this.leader !== null) this.leader.highWatermark = this.committedEnd
  }

  /** From the batch on in which the log begins. */
  batchesFrom(startOffset: number): readonly Buffer[] {
    return this.committed.filter((batch) => batchNextOffset(batch, 0) > startOffset)
  }
}

/** The log as one leader has it. */
export class LedLog implements MachineLog {
  readonly leaderEpoch = 0
  readonly batches: Buffer[]
  highWatermark: number
  endOffset: number
  readonly #partition: MachinePartition
  startOffset: number
  #refusal: Refusal | null = null
  #isFailing = false
  #callback: () => void = () => {}

  constructor(partition: MachinePartition, tail: readonly Buffer[]) {
    this.#partition = partition
    this.batches = [...partition.committed, ...tail]
    this.startOffset = partition.startOffset
    this.highWatermark = partition.committedEnd
    const last = this.batches.at(-1)
    this.endOffset = last === undefined ? 0 : batchNextOffset(last, 0)
  }

  get #isLeader(): boolean {
    return this.#partition.leader === this
  }

  refusal(): Refusal | null {
    return this.#refusal
  }

  /** Refuses from now on, or no longer. */
  refuse(refusal: Refusal | null): void {
    this.#refusal = refusal
    this.heard()
  }

  /** The next append throws, and nobody knows whether the batch is there. */
  fail(): void {
    this.#isFailing = true
  }

  heard(): void {
    this.#callback()
  }

  append(batch: Buffer): number {
    if (this.#refusal === 'not-leader') throw new Error('somebody else leads')
    const isFailing = this.#isFailing
    this.#isFailing = false
    if (isFailing && this.#partition.chance.is(0.5)) throw new Error('the disk refuses')
    stampBatch(batch, 0, this.endOffset, 0)
    this.batches.push(batch)
    this.endOffset = batchNextOffset(batch, 0)
    if (this.#isLeader && this.#partition.isAlone) this.#partition.add([batch])
    if (isFailing) throw new Error('the disk refuses, afterwards')
    return this.endOffset
  }

  confirmLeadership(): Promise<boolean> | null {
    if (this.#partition.isAlone) return null
    const isLeader = this.#isLeader
    return this.#partition.network.call(async () => isLeader, false)
  }

  advanceStart(offset: number): void {
    this.startOffset = offset
    if (!this.#isLeader) return
    this.#partition.startOffset = offset
    this.#partition.observer.startMoved(this.#partition.index)
  }

  onCommit(callback: () => void): void {
    this.#callback = callback
  }

  /** Takes its time, and takes back what it has lent. */
  async replay(each: (batch: Buffer) => void): Promise<void> {
    if (this.#partition.chance.is(0.3)) await this.#partition.network.call(async () => null, null)
    for (const batch of this.batches) {
      if (batchNextOffset(batch, 0) <= this.startOffset) continue
      const lent = Buffer.from(batch)
      each(lent)
      lent.fill(0)
    }
  }
}

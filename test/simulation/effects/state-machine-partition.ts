import { RELEASE_LEVEL_MAX } from '../../../src/base/format-version.ts'
import { batchNextOffset, stampBatch } from '../../../src/protocol/record-batch.ts'
import type { MachineLog } from '../../../src/state-machine/machine-log.ts'
import type { Rejection } from '../../../src/state-machine/state-machine.ts'
import type { Random } from '../../fuzz/random.ts'
import type { Network } from './network.ts'

/** Observes the commits of a state machine partition before its leader is notified. */
export interface MachineObserver {
  committed(partition: number, batch: Buffer): void
  startMoved(partition: number): void
}

/** The replicated state of one state machine partition, shared by its successive leaders. */
export class MachinePartition {
  readonly index: number
  /** Every batch that was ever committed. */
  readonly committed: Buffer[] = []
  startOffset = 0
  leader: LeaderLog | null = null
  readonly isSingleReplica: boolean
  readonly random: Random
  readonly network: Network
  readonly observer: MachineObserver

  constructor(
    index: number,
    options: { isSingleReplica: boolean; random: Random; network: Network; observer: MachineObserver },
  ) {
    this.index = index
    this.isSingleReplica = options.isSingleReplica
    this.random = options.random
    this.network = options.network
    this.observer = options.observer
  }

  get committedEnd(): number {
    const last = this.committed.at(-1)
    return last === undefined ? 0 : batchNextOffset(last, 0)
  }

  /** Elects a new leader that keeps a prefix of the uncommitted batches. The old leader is not notified. */
  changeLeader(): LeaderLog {
    const tail = this.leader?.batches.slice(this.committed.length) ?? []
    const kept = tail.slice(0, this.isSingleReplica ? tail.length : this.random.below(tail.length + 1))
    this.leader = new LeaderLog(this, kept)
    return this.leader
  }

  /** Commits up to `countMax` more batches. */
  commit(countMax: number): void {
    const { leader } = this
    if (leader === null) return
    const more = leader.batches.slice(this.committed.length, this.committed.length + countMax)
    this.add(more)
    leader.notifyCommit()
  }

  add(batches: readonly Buffer[]): void {
    for (const batch of batches) {
      this.committed.push(batch)
      this.observer.committed(this.index, batch)
    }
    if (this.leader !== null) this.leader.highWatermark = this.committedEnd
  }

  /** Returns the committed batches, starting with the one that contains `startOffset`. */
  batchesFrom(startOffset: number): readonly Buffer[] {
    return this.committed.filter((batch) => batchNextOffset(batch, 0) > startOffset)
  }
}

/** One leader's view of a state machine partition. */
export class LeaderLog implements MachineLog {
  featureLevel = RELEASE_LEVEL_MAX
  readonly leaderEpoch = 0
  isLowOnSpace = false
  readonly batches: Buffer[]
  highWatermark: number
  endOffset: number
  readonly #partition: MachinePartition
  startOffset: number
  #rejection: Rejection | null = null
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

  rejection(): Rejection | null {
    return this.#rejection
  }

  /** Sets the reason for which the log rejects writes. null clears it. */
  setRejection(rejection: Rejection | null): void {
    this.#rejection = rejection
    this.notifyCommit()
  }

  /** Makes the next append throw. The batch may or may not be written. */
  failNextAppend(): void {
    this.#isFailing = true
  }

  notifyCommit(): void {
    this.#callback()
  }

  append(batch: Buffer): number {
    if (this.#rejection === 'not-leader') throw new Error('not the leader')
    const isFailing = this.#isFailing
    this.#isFailing = false
    if (isFailing && this.#partition.random.chance(0.5)) throw new Error('disk error before the write')
    stampBatch(batch, 0, this.endOffset, 0)
    this.batches.push(batch)
    this.endOffset = batchNextOffset(batch, 0)
    if (this.#isLeader && this.#partition.isSingleReplica) this.#partition.add([batch])
    if (isFailing) throw new Error('disk error after the write')
    return this.endOffset
  }

  confirmLeadership(): Promise<boolean> | null {
    if (this.#partition.isSingleReplica) return null
    const isLeader = this.#isLeader
    return this.#partition.network.call(async () => isLeader, false)
  }

  async read(offset: number): Promise<readonly Buffer[]> {
    const batch = this.batches.find((candidate) => batchNextOffset(candidate, 0) > offset)
    return batch === undefined || offset < this.startOffset ? [] : [batch]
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

  /**
   * Replays the log, sometimes after a delay. Zeroes each buffer afterwards to expose retained references.
   */
  async replay(onBatch: (batch: Buffer) => void): Promise<void> {
    if (this.#partition.random.chance(0.3)) await this.#partition.network.call(async () => null, null)
    for (const batch of this.batches) {
      if (batchNextOffset(batch, 0) <= this.startOffset) continue
      const borrowed = Buffer.from(batch)
      onBatch(borrowed)
      borrowed.fill(0)
    }
  }
}

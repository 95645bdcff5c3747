import { uuidToString } from '../../../src/base/uuid.ts'
import { Consensus } from '../../../src/broker/partition/consensus.ts'
import { Replica } from '../../../src/broker/partition/replica.ts'
import { batchBaseOffset, batchLeaderEpoch, batchNextOffset } from '../../../src/protocol/record-batch.ts'
import type { ClusterClient } from './cluster-client.ts'
import type { ClusterSimulation } from './cluster-simulation.ts'
import { produceAtMostOnce } from './producers.ts'
import { Violation } from './violation.ts'

const PAUSE_MS = 4_000
/** The maximum extra delay with which one broker receives a snapshot request. */
const LATE_MS_MAX = 60
const BURST_MS_MAX = 400
const TOPICS = ['data']

/** The first write of a batch in its leader's term. */
interface WrittenBatch {
  readonly endOffset: number
  readonly leaderEpoch: number
  readonly atMs: number
}

/** Records when the batches of one partition were written, and when they were first seen as committed. */
class PartitionTimes {
  readonly #written: WrittenBatch[] = []
  readonly #commits: { readonly endOffset: number; readonly atMs: number }[] = []

  get committedEnd(): number {
    return this.#commits.at(-1)?.endOffset ?? 0
  }

  /** Records a write. Ignores replicated copies, and lets a newer leader overwrite offsets. */
  wrote(baseOffset: number, endOffset: number, leaderEpoch: number, atMs: number): void {
    const written = this.#written
    const last = written.at(-1)
    if (last !== undefined && leaderEpoch < last.leaderEpoch) return
    if (last !== undefined && leaderEpoch === last.leaderEpoch && endOffset <= last.endOffset) return
    while (written.length > 0 && written.at(-1)!.endOffset > baseOffset) written.pop()
    written.push({ endOffset, leaderEpoch, atMs })
  }

  committed(endOffset: number, atMs: number): void {
    if (endOffset > this.committedEnd) this.#commits.push({ endOffset, atMs })
  }

  /** The time at which the last batch before `endOffset` was written. */
  writtenMs(endOffset: number): number {
    return this.#written.findLast((batch) => batch.endOffset <= endOffset)?.atMs ?? 0
  }

  /** The earliest time at which a client could have seen the record at `endOffset`. */
  committedMs(endOffset: number): number {
    return this.#commits.find((commit) => commit.endOffset > endOffset)?.atMs ?? Number.POSITIVE_INFINITY
  }
}

interface SnapshotOffsets {
  readonly ends: ReadonlyMap<string, number>
  readonly names: ReadonlyMap<string, string>
}

/**
 * Takes cluster snapshots during faults and checks their causal consistency: no included record was written
 * after an excluded record became visible. This covers internal topics, and therefore transactions and
 * service state.
 */
export class SnapshotChecker {
  readonly #simulation: ClusterSimulation
  readonly #partitions = new Map<string, PartitionTimes>()
  readonly #timesByReplica = new WeakMap<Consensus, PartitionTimes>()
  readonly #snapshots: SnapshotOffsets[] = []
  readonly #undo: () => void
  #writers: readonly ClusterClient[] = []
  #burstCount = 0

  constructor(simulation: ClusterSimulation) {
    this.#simulation = simulation
    const checker = this
    const { withGroup } = Consensus.prototype
    const { append } = Replica.prototype
    Consensus.prototype.withGroup = function (this: Consensus, ...work) {
      withGroup.apply(this, work)
      checker.#timesOf(this).committed(this.commit.offset, simulation.clock.nowMs)
    }
    Replica.prototype.append = function (this: Replica, batch) {
      const times = checker.#timesOf(this.consensus)
      append.call(this, batch)
      const base = batchBaseOffset(batch, 0)
      const end = batchNextOffset(batch, 0)
      times.wrote(base, end, batchLeaderEpoch(batch, 0), simulation.clock.nowMs)
    }
    this.#undo = () => {
      Consensus.prototype.withGroup = withGroup
      Replica.prototype.append = append
    }
  }

  close(): void {
    this.#undo()
  }

  #timesOf(replica: Consensus): PartitionTimes {
    let times = this.#timesByReplica.get(replica)
    if (times !== undefined) return times
    const key = keyOf(uuidToString(replica.topicId), replica.partition)
    times = this.#partitions.get(key) ?? new PartitionTimes()
    this.#partitions.set(key, times)
    this.#timesByReplica.set(replica, times)
    return times
  }

  start(isFinished: () => boolean): void {
    const { process } = this.#simulation.newClient('cuts')
    this.#writers = this.#simulation.targets.map((_, index) => this.#simulation.newClient(`c${index}`))
    const run = async (): Promise<void> => {
      while (!isFinished()) {
        await process.sleep(PAUSE_MS * process.random())
        await this.#takeSnapshot()
      }
    }
    this.#simulation.spawn(run())
  }

  /**
   * Starts rapid writes to every partition, and delays one broker's traffic. Returns a function that ends
   * both.
   */
  #startBurst(): () => void {
    const simulation = this.#simulation
    let isFinished = false
    const endMs = simulation.clock.nowMs + BURST_MS_MAX
    const options = {
      name: `cut${this.#burstCount++}`,
      pauseMs: 1,
      isFinished: () => isFinished || simulation.clock.nowMs > endMs,
    }
    for (const [index, target] of simulation.targets.entries())
      simulation.spawn(produceAtMostOnce(this.#writers[index]!, target, options))
    const [late] = simulation.randomHosts(1)
    const delay = (ms: number): void => {
      for (const { name } of simulation.hosts)
        if (name !== late!.name)
          for (const [from, to] of [
            [name, late!.name],
            [late!.name, name],
          ])
            simulation.network.setDelay(from!, to!, ms)
    }
    delay(simulation.random() * LATE_MS_MAX)
    return () => {
      isFinished = true
      delay(simulation.delayMs)
    }
  }

  async #takeSnapshot(): Promise<void> {
    const stopBurst = this.#startBurst()
    const before = new Map([...this.#partitions].map(([key, { committedEnd }]) => [key, committedEnd]))
    const isPartial = this.#burstCount % 2 === 0
    const snapshot = await this.#simulation.callRandomBroker((host) =>
      host.broker!.clusterSnapshots.take({ isPartial }),
    )
    stopBurst()
    if (snapshot === null) return
    if ('rejected' in snapshot) return this.#simulation.countEvent('a snapshot is rejected')
    this.#simulation.countEvent(
      snapshot.skippedPartitions.length > 0 ? 'a partial snapshot is taken' : 'a snapshot is taken',
    )
    const ends = new Map<string, number>()
    const names = new Map<string, string>()
    for (const { topic, topicId, partition, endOffset } of snapshot.partitions) {
      const key = keyOf(topicId, partition)
      names.set(key, `${topic}-${partition}`)
      ends.set(key, endOffset)
      if (endOffset < (before.get(key) ?? 0))
        throw new Violation(
          `a snapshot ends ${names.get(key)} at ${endOffset}, but ${before.get(key)} was committed`,
        )
    }
    const all = [...names.values(), ...snapshot.skippedPartitions.map(({ topic }) => topic)]
    for (const topic of TOPICS)
      if (!all.some((name) => name.startsWith(topic))) throw new Violation(`a snapshot omits topic ${topic}`)
    this.#snapshots.push({ ends, names })
  }

  /** @throws Violation if a snapshot is not causally consistent */
  finish(): void {
    for (const { ends, names } of this.#snapshots) {
      let last = { key: '', ms: 0 }
      let first = { key: '', ms: Number.POSITIVE_INFINITY }
      for (const [key, endOffset] of ends) {
        const times = this.#partitions.get(key)!
        const writtenMs = times.writtenMs(endOffset)
        const committedMs = times.committedMs(endOffset)
        if (writtenMs > last.ms) last = { key, ms: writtenMs }
        if (committedMs < first.ms) first = { key, ms: committedMs }
      }
      if (first.ms < last.ms)
        throw new Violation(
          `a snapshot omits a record of ${names.get(first.key)} committed at ${first.ms}, but has one of ${names.get(last.key)} written at ${last.ms}`,
        )
    }
  }
}

function keyOf(topicId: string, partition: number): string {
  return `${topicId}-${partition}`
}

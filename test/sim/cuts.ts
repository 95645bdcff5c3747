import { uuidToString } from '../../src/base/uuid.ts'
import { Consensus } from '../../src/broker/partition/consensus.ts'
import { Replica } from '../../src/broker/partition/replica.ts'
import { batchBaseOffset, batchLeaderEpoch, batchNextOffset } from '../../src/protocol/record-batch.ts'
import type { ClusterClient } from './cluster-client.ts'
import { produceLoosely } from './producers.ts'
import { Violation } from './violation.ts'
import type { World } from './world.ts'

const PAUSE_MS = 4_000
/** The time by which one broker hears later of a cut than others. */
const LATE_MS_MAX = 60
const STIRRED_MS_MAX = 400
const TOPICS = ['data']

/** A batch, as it was first written anywhere in the term of its leader. */
interface Written {
  readonly endOffset: number
  readonly leaderEpoch: number
  readonly atMs: number
}

/** The times of one partition: when its batches were written, and when a replica first knew how much to be committed. */
class PartitionTimes {
  readonly #written: Written[] = []
  readonly #known: { readonly endOffset: number; readonly atMs: number }[] = []

  get knownEnd(): number {
    return this.#known.at(-1)?.endOffset ?? 0
  }

  /** Followers write what their leader has, and a newer leader may have something else at an offset. */
  wrote(baseOffset: number, endOffset: number, leaderEpoch: number, atMs: number): void {
    const written = this.#written
    const last = written.at(-1)
    if (last !== undefined && leaderEpoch < last.leaderEpoch) return
    if (last !== undefined && leaderEpoch === last.leaderEpoch && endOffset <= last.endOffset) return
    while (written.length > 0 && written.at(-1)!.endOffset > baseOffset) written.pop()
    written.push({ endOffset, leaderEpoch, atMs })
  }

  knows(endOffset: number, atMs: number): void {
    if (endOffset > this.knownEnd) this.#known.push({ endOffset, atMs })
  }

  /** The time at which the last batch before `endOffset` was written. */
  writtenMs(endOffset: number): number {
    return this.#written.findLast((batch) => batch.endOffset <= endOffset)?.atMs ?? 0
  }

  /** The time since which somebody may have known of a record at `endOffset`. */
  knownMs(endOffset: number): number {
    return this.#known.find((known) => known.endOffset > endOffset)?.atMs ?? Number.POSITIVE_INFINITY
  }
}

interface TakenCut {
  readonly ends: ReadonlyMap<string, number>
  readonly names: ReadonlyMap<string, string>
}

/**
 * Takes cuts while everything fails, and looks whether each is a moment that there was: no record in it was written after anybody could know
 * of one that is not. That is so for partitions of clients and machines alike, and so for transactions, and for what a system counts.
 */
export class CutWatch {
  readonly #world: World
  readonly #partitions = new Map<string, PartitionTimes>()
  readonly #timesByReplica = new WeakMap<Consensus, PartitionTimes>()
  readonly #taken: TakenCut[] = []
  readonly #undo: () => void
  #writers: readonly ClusterClient[] = []
  #stirred = 0

  constructor(world: World) {
    this.#world = world
    const watch = this
    const { call } = Consensus.prototype
    const { append } = Replica.prototype
    Consensus.prototype.call = function (this: Consensus, ...work) {
      call.apply(this, work)
      watch.#timesOf(this).knows(this.commit.offset, world.clock.nowMs)
    }
    Replica.prototype.append = function (this: Replica, batch) {
      const times = watch.#timesOf(this.consensus)
      append.call(this, batch)
      const [base, end] = [batchBaseOffset(batch, 0), batchNextOffset(batch, 0)]
      times.wrote(base, end, batchLeaderEpoch(batch, 0), world.clock.nowMs)
    }
    this.#undo = () => {
      Consensus.prototype.call = call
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

  begin(isOver: () => boolean): void {
    const { process } = this.#world.newClient('cuts')
    this.#writers = this.#world.targets.map((_, index) => this.#world.newClient(`c${index}`))
    const live = async (): Promise<void> => {
      while (!isOver()) {
        await process.sleep(PAUSE_MS * process.random())
        await this.#take()
      }
    }
    this.#world.begin(live())
  }

  /** Has somebody write to each partition nearly without a pause, and one broker hear late of the cut. Returns the way to end that. */
  #stir(): () => void {
    const world = this.#world
    let isOver = false
    const endMs = world.clock.nowMs + STIRRED_MS_MAX
    const options = {
      name: `cut${this.#stirred++}`,
      pauseMs: 1,
      isOver: () => isOver || world.clock.nowMs > endMs,
    }
    for (const [index, target] of world.targets.entries())
      world.begin(produceLoosely(this.#writers[index]!, target, options))
    const [late] = world.someHosts(1)
    const delay = (ms: number): void => {
      for (const { name } of world.hosts)
        if (name !== late!.name)
          for (const [from, to] of [
            [name, late!.name],
            [late!.name, name],
          ])
            world.network.setDelay(from!, to!, ms)
    }
    delay(world.random() * LATE_MS_MAX)
    return () => {
      isOver = true
      delay(world.delayMs)
    }
  }

  async #take(): Promise<void> {
    const calm = this.#stir()
    const before = new Map([...this.#partitions].map(([key, { knownEnd }]) => [key, knownEnd]))
    const isPartial = this.#stirred % 2 === 0
    const cut = await this.#world.askSome((host) => host.broker!.takeCut({ isPartial }))
    calm()
    if (cut === null) return
    if ('refused' in cut) return this.#world.counted('a cut is refused')
    this.#world.counted(cut.leftOut.length > 0 ? 'a partial cut is taken' : 'a cut is taken')
    const ends = new Map<string, number>()
    const names = new Map<string, string>()
    for (const { topic, topicId, partition, endOffset } of cut.partitions) {
      const key = keyOf(topicId, partition)
      names.set(key, `${topic}-${partition}`)
      ends.set(key, endOffset)
      if (endOffset < (before.get(key) ?? 0))
        throw new Violation(
          `a cut ends ${names.get(key)} at ${endOffset}, and ${before.get(key)} was committed`,
        )
    }
    const all = [...names.values(), ...cut.leftOut.map(({ topic }) => topic)]
    for (const topic of TOPICS)
      if (!all.some((name) => name.startsWith(topic))) throw new Violation(`a cut has nothing of ${topic}`)
    this.#taken.push({ ends, names })
  }

  /** @throws Violation where a cut was no moment */
  finish(): void {
    for (const { ends, names } of this.#taken) {
      let last = { key: '', ms: 0 }
      let first = { key: '', ms: Number.POSITIVE_INFINITY }
      for (const [key, endOffset] of ends) {
        const times = this.#partitions.get(key)!
        const [writtenMs, knownMs] = [times.writtenMs(endOffset), times.knownMs(endOffset)]
        if (writtenMs > last.ms) last = { key, ms: writtenMs }
        if (knownMs < first.ms) first = { key, ms: knownMs }
      }
      if (first.ms < last.ms)
        throw new Violation(
          `a cut lacks a record of ${names.get(first.key)} known at ${first.ms}, and has one of ${names.get(last.key)} written at ${last.ms}`,
        )
    }
  }
}

function keyOf(topicId: string, partition: number): string {
  return `${topicId}-${partition}`
}

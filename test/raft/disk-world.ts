import { batchBaseOffset, batchBytes } from '../../src/protocol/record-batch.ts'
import { decodeRecords } from '../../src/protocol/records.ts'
import { JOURNAL_NAME } from '../../src/storage/files/file-names.ts'
import type { Log } from '../../src/storage/log/log.ts'
import { ReplicaGroup, type TestReplica } from '../support/replica-group.ts'
import { seededRandom } from '../support/seeded-random.ts'
import { readAll } from '../support/storage.ts'
import { nextTurn } from '../support/turns.ts'

const VOTERS = ['1', '2', '3']
const LOG_CONFIG = { segmentBytesMax: 700, indexIntervalBytes: 200, fileDeleteDelayMs: 0 }
const MESSAGES_MAX = 60
/** Records of one batch: what is deleted may end in the middle of it. */
const RECORDS_MAX = 3
const HEALING_ROUNDS_MAX = 50
/** In one of so many worlds a lone replica gets others. */
const GROWING_EACH = 4
/** Turns of the event loop that a sync takes in a slow world. */
const SYNC_TURNS_MAX = 8

/**
 * A life of three replicas with real logs on disks that lose what was not synced, or all that a page held, and a network that
 * loses, doubles and reorders. Whatever was acknowledged is there in the end, at its offset, on all of them.
 */
export class DiskWorld {
  readonly #random: () => number
  readonly #group: ReplicaGroup
  /** Whether one replica votes at first, and others now and then. */
  readonly #isGrowing: boolean
  readonly #acknowledged = new Map<number, string>()
  #valueCount = 0

  private constructor(seed: number, group: ReplicaGroup, isGrowing: boolean) {
    this.#isGrowing = isGrowing
    this.#random = seededRandom(seed)
    this.#group = group
    // Where one file is synced later than the other, a crash leaves what belongs together apart.
    const isSlow = [
      null,
      (path: string) => path.endsWith(JOURNAL_NAME),
      (path: string) => !path.endsWith(JOURNAL_NAME),
    ][seed % 3]
    if (isSlow)
      group.slowDisks(async ({ kind, path }) => {
        for (
          let turns = kind === 'sync' && isSlow(path) ? this.#below(SYNC_TURNS_MAX) : 0;
          turns > 0;
          turns--
        )
          await nextTurn()
      })
  }

  /** Lives for `stepCount` steps, then mends everything. @throws Error where something is not as promised */
  static async live(seed: number, stepCount: number): Promise<{ readonly acknowledged: number }> {
    const [first, ...others] = VOTERS
    const isGrowing = seed % GROWING_EACH === 0
    const group = isGrowing
      ? await ReplicaGroup.open([first!], others, LOG_CONFIG)
      : await ReplicaGroup.open(VOTERS, [], LOG_CONFIG)
    const world = new DiskWorld(seed, group, isGrowing)
    for (let step = 0; step < stepCount; step++) await world.#step()
    await world.#heal()
    await world.#check()
    return { acknowledged: world.#acknowledged.size }
  }

  #below(bound: number): number {
    return Math.floor(this.#random() * bound)
  }

  #pick<T>(list: readonly T[]): T {
    return list[this.#below(list.length)]!
  }

  async #step(): Promise<void> {
    if (this.#isGrowing && this.#below(30) === 0) this.#changeVoters()
    const choice = this.#below(1000)
    const replica = this.#pick(this.#group.replicas)
    if (choice < 620) this.#deliver()
    else if (choice < 700) await nextTurn()
    else if (choice < 850) this.#produce()
    else if (choice < 900) replica.partition?.replica.consensus.beat()
    else if (choice < 930) replica.partition?.replica.consensus.stand()
    else if (choice < 950) this.#unanswered(replica)
    else if (choice < 965) this.#retain(replica)
    else if (choice < 980) {
      const isCommon = this.#random() < 0.3
      const isPowerCut = this.#random() < 0.6
      for (const one of this.#group.replicas)
        if ((isCommon || one === replica) && one.partition !== null)
          this.#group.stop(one, isPowerCut, this.#random() < 0.5 ? this.#random : undefined)
    } else if (replica.partition === null) await this.#group.start(replica)
  }

  #deliver(): void {
    const { messages } = this.#group
    while (messages.length > MESSAGES_MAX) messages.splice(this.#below(messages.length), 1)
    if (messages.length === 0) return
    const index = this.#random() < 0.7 ? 0 : this.#below(messages.length)
    const message = messages[index]!
    if (this.#random() > 0.05) messages.splice(index, 1)
    if (this.#random() > 0.05) this.#group.deliver(message)
  }

  #produce(): void {
    for (const replica of this.#group.replicas) {
      const { partition } = replica
      if (partition === null || partition.refusal('written') !== null) continue
      const value = `${this.#valueCount++}`
      const offset = this.#group.produce(replica, value, 1 + this.#below(RECORDS_MAX))
      partition.replica.whenReached('committed', partition.log.endOffset, 1e9, {
        reached: (errorCode) => {
          // What a process says that has ended meanwhile reaches nobody.
          if (errorCode === 0 && replica.partition === partition) this.#acknowledge(offset, value)
        },
      })
    }
  }

  #acknowledge(offset: number, value: string): void {
    const other = this.#acknowledged.get(offset)
    if (other !== undefined) throw new Error(`offset ${offset} was acknowledged for ${other} and ${value}`)
    this.#acknowledged.set(offset, value)
  }

  /** All are sent the log; who votes is another matter. */
  #changeVoters(): void {
    for (const { partition } of this.#group.replicas) {
      if (partition === null || !partition.replica.consensus.isLeading) continue
      const { consensus } = partition.replica
      consensus.feed(VOTERS)
      const voters = VOTERS.filter(() => this.#random() < 0.6)
      if (voters.length > 0 && this.#random() < 0.3) consensus.changeVoters(voters)
    }
  }

  #unanswered({ partition, id }: TestReplica): void {
    for (const other of VOTERS) if (other !== id) partition?.replica.consensus.unanswered(other)
  }

  #retain({ partition }: TestReplica): void {
    if (partition === null || !partition.replica.consensus.isLeading) return
    const { startOffset, highWatermark } = partition.log
    const offset = startOffset + this.#below(highWatermark - startOffset + 1)
    partition.replica.deleteBefore(offset).catch(() => {})
  }

  async #heal(): Promise<void> {
    const { replicas } = this.#group
    for (const replica of replicas) if (replica.partition === null) await this.#group.start(replica)
    for (let round = 0; round < HEALING_ROUNDS_MAX; round++) {
      await this.#group.settle()
      const leader = replicas.find(({ partition }) => partition!.replica.consensus.isLeading)
      if (leader === undefined) {
        const standing = replicas[round % replicas.length]!
        await this.#group.elect(standing)
        standing.partition!.replica.consensus.beat()
        continue
      }
      leader.partition!.replica.consensus.feed(VOTERS)
      this.#unanswered(leader)
      await this.#group.settle()
      const end = leader.partition!.log.endOffset
      if (replicas.every(({ partition }) => partition!.log.durableEndOffset === end)) return
    }
    throw new Error(`not whole after ${HEALING_ROUNDS_MAX} rounds: ${replicas.map(stateOf).join('; ')}`)
  }

  async #check(): Promise<void> {
    const values = new Map<number, string>()
    for (const { id, partition, lines } of this.#group.replicas) {
      const contradiction = lines.find((line) => line.includes('committed records differ'))
      if (contradiction !== undefined) throw new Error(`${id} says: ${contradiction}`)
      const found = await valuesOf(partition!.log)
      for (const [offset, value] of found) {
        const other = values.get(offset) ?? value
        if (other !== value) throw new Error(`${id} has ${value} at ${offset}, another one ${other}`)
        values.set(offset, value)
      }
      for (const [offset, value] of this.#acknowledged)
        if (offset >= partition!.log.startOffset && found.get(offset) !== value)
          throw new Error(`${id} has ${found.get(offset)} at ${offset}, where ${value} was acknowledged`)
    }
  }
}

/** The state of a replica in one line, for whoever looks for a fault. */
function stateOf({ id, partition }: TestReplica): string {
  if (partition === null) return `${id} is down`
  const { replica, log } = partition
  const held = log.replica.held()
  const marks = log.marks.list().map(({ term, minor, startOffset }) => `${term}.${minor}@${startOffset}`)
  const { role, term } = replica.consensus
  return `${id} ${role} in ${term}, ${log.startOffset}-${log.endOffset}, committed ${replica.highWatermark}, held ${held.term}.${held.minor}-${held.offset}, ${marks.join(' ')}${log.replica.isCutting ? ', cutting' : ''}${log.refusal() ?? ''}`
}

async function valuesOf(log: Log): Promise<Map<number, string>> {
  const values = new Map<number, string>()
  const bytes = await readAll(log)
  for (let at = 0; at < bytes.length; at += batchBytes(bytes, at)) {
    const [record] = decodeRecords(bytes, at)
    values.set(batchBaseOffset(bytes, at), record!.value!.toString())
  }
  return values
}

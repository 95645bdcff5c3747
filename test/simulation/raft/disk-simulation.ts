import { batchBaseOffset, batchBytes } from '../../../src/protocol/record-batch.ts'
import { decodeRecords } from '../../../src/protocol/records.ts'
import { JOURNAL_NAME } from '../../../src/storage/files/file-names.ts'
import type { Log } from '../../../src/storage/log/log.ts'
import { seededRandom } from '../../support/data/seeded-random.ts'
import { ReplicaGroup, type TestReplica } from '../../support/fixtures/replica-group.ts'
import { readAll } from '../../support/fixtures/storage.ts'
import { nextTurn } from '../../support/runtime/wait.ts'

const VOTERS = ['1', '2', '3']
const LOG_CONFIG = { segmentBytesMax: 700, indexIntervalBytes: 200, fileDeleteDelayMs: 0 }
const MESSAGES_MAX = 60
/**
 * The most records per test batch. Batches have several, so that the log start offset can fall inside one.
 */
const RECORDS_MAX = 3
const RECOVERY_ROUNDS_MAX = 50
/** One in this many runs starts with a single voter and adds others. */
const GROWING_ONE_IN = 4
/** The most event loop iterations that a slow sync takes. */
const SYNC_ITERATIONS_MAX = 8

/**
 * Simulates three replicas with real logs. Disks lose unsynced data or entire pages, and the network drops,
 * duplicates and reorders messages. Every acknowledged record must end up at its offset on all replicas.
 */
export class DiskSimulation {
  readonly #random: () => number
  readonly #group: ReplicaGroup
  /** Whether the run starts with one voter and changes the voters at random. */
  readonly #isGrowing: boolean
  readonly #acknowledged = new Map<number, string>()
  #valueCount = 0

  private constructor(seed: number, group: ReplicaGroup, isGrowing: boolean) {
    this.#isGrowing = isGrowing
    this.#random = seededRandom(seed)
    this.#group = group
    // If one file syncs more slowly, a crash leaves the journal and the segments inconsistent.
    const isSlow = [
      null,
      (path: string) => path.endsWith(JOURNAL_NAME),
      (path: string) => !path.endsWith(JOURNAL_NAME),
    ][seed % 3]
    if (isSlow)
      group.slowDisks(async ({ kind, path }) => {
        for (
          let iterations = kind === 'sync' && isSlow(path) ? this.#randomInt(SYNC_ITERATIONS_MAX) : 0;
          iterations > 0;
          iterations--
        )
          await nextTurn()
      })
  }

  /**
   * Runs `stepCount` steps, then ends all faults and checks the logs.
   * @throws Error if an invariant is violated
   */
  static async run(seed: number, stepCount: number): Promise<{ readonly acknowledged: number }> {
    const [first, ...others] = VOTERS
    const isGrowing = seed % GROWING_ONE_IN === 0
    const group = isGrowing
      ? await ReplicaGroup.open([first!], others, LOG_CONFIG)
      : await ReplicaGroup.open(VOTERS, [], LOG_CONFIG)
    const simulation = new DiskSimulation(seed, group, isGrowing)
    for (let step = 0; step < stepCount; step++) await simulation.#step()
    await simulation.#recover()
    await simulation.#check()
    return { acknowledged: simulation.#acknowledged.size }
  }

  #randomInt(bound: number): number {
    return Math.floor(this.#random() * bound)
  }

  #pick<T>(list: readonly T[]): T {
    return list[this.#randomInt(list.length)]!
  }

  async #step(): Promise<void> {
    if (this.#isGrowing && this.#randomInt(30) === 0) this.#changeVoters()
    const choice = this.#randomInt(1000)
    const replica = this.#pick(this.#group.replicas)
    if (choice < 620) this.#deliver()
    else if (choice < 700) await nextTurn()
    else if (choice < 850) this.#produce()
    else if (choice < 900) replica.partition?.replica.consensus.tick()
    else if (choice < 930) replica.partition?.replica.consensus.campaign()
    else if (choice < 950) this.#timeOutRequests(replica)
    else if (choice < 965) this.#applyRetention(replica)
    else if (choice < 980) {
      const affectsAll = this.#random() < 0.3
      const isPowerLoss = this.#random() < 0.6
      for (const one of this.#group.replicas)
        if ((affectsAll || one === replica) && one.partition !== null)
          this.#group.stop(one, isPowerLoss, this.#random() < 0.5 ? this.#random : undefined)
    } else if (replica.partition === null) await this.#group.start(replica)
  }

  #deliver(): void {
    const { messages } = this.#group
    while (messages.length > MESSAGES_MAX) messages.splice(this.#randomInt(messages.length), 1)
    if (messages.length === 0) return
    const index = this.#random() < 0.7 ? 0 : this.#randomInt(messages.length)
    const message = messages[index]!
    if (this.#random() > 0.05) messages.splice(index, 1)
    if (this.#random() > 0.05) this.#group.deliver(message)
  }

  #produce(): void {
    for (const replica of this.#group.replicas) {
      const { partition } = replica
      if (partition === null || partition.appendRejection('written') !== null) continue
      const value = `${this.#valueCount++}`
      const offset = this.#group.produce(replica, value, 1 + this.#randomInt(RECORDS_MAX))
      partition.replica.whenReached('committed', partition.log.endOffset, 1e9, {
        onComplete: (errorCode) => {
          // An acknowledgement from a process that has since crashed never reaches the client.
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

  /** Replicates to all replicas, and sometimes makes a random subset the voters. */
  #changeVoters(): void {
    for (const { partition } of this.#group.replicas) {
      if (partition === null || !partition.replica.consensus.isRaftLeader) continue
      const { consensus } = partition.replica
      consensus.setLearners(VOTERS)
      const voters = VOTERS.filter(() => this.#random() < 0.6)
      if (voters.length > 0 && this.#random() < 0.3) consensus.changeVoters(voters)
    }
  }

  #timeOutRequests({ partition, id }: TestReplica): void {
    for (const other of VOTERS) if (other !== id) partition?.replica.consensus.reportUnreachable(other)
  }

  #applyRetention({ partition }: TestReplica): void {
    if (partition === null || !partition.replica.consensus.isRaftLeader) return
    const { startOffset, highWatermark } = partition.log
    const offset = startOffset + this.#randomInt(highWatermark - startOffset + 1)
    partition.replica.deleteBefore(offset).catch(() => {})
  }

  async #recover(): Promise<void> {
    const { replicas } = this.#group
    for (const replica of replicas) if (replica.partition === null) await this.#group.start(replica)
    for (let round = 0; round < RECOVERY_ROUNDS_MAX; round++) {
      await this.#group.settle()
      const leader = replicas.find(({ partition }) => partition!.replica.consensus.isRaftLeader)
      if (leader === undefined) {
        const candidate = replicas[round % replicas.length]!
        await this.#group.elect(candidate)
        candidate.partition!.replica.consensus.tick()
        continue
      }
      leader.partition!.replica.consensus.setLearners(VOTERS)
      this.#timeOutRequests(leader)
      await this.#group.settle()
      const end = leader.partition!.log.endOffset
      if (replicas.every(({ partition }) => partition!.log.durableEndOffset === end)) return
    }
    throw new Error(`not recovered after ${RECOVERY_ROUNDS_MAX} rounds: ${replicas.map(stateOf).join('; ')}`)
  }

  async #check(): Promise<void> {
    const values = new Map<number, string>()
    for (const { id, partition, lines } of this.#group.replicas) {
      const contradiction = lines.find((line) => line.includes('committed records differ'))
      if (contradiction !== undefined) throw new Error(`${id} logged: ${contradiction}`)
      const found = await valuesOf(partition!.log)
      for (const [offset, value] of found) {
        const other = values.get(offset) ?? value
        if (other !== value)
          throw new Error(`${id} has ${value} at ${offset}, but another replica has ${other}`)
        values.set(offset, value)
      }
      for (const [offset, value] of this.#acknowledged)
        if (offset >= partition!.log.startOffset && found.get(offset) !== value)
          throw new Error(`${id} has ${found.get(offset)} at ${offset}, but ${value} was acknowledged`)
    }
  }
}

/** Formats the state of a replica as one line, for debugging. */
function stateOf({ id, partition }: TestReplica): string {
  if (partition === null) return `${id} is down`
  const { replica, log } = partition
  const durable = log.replica.durablePosition()
  const marks = log.marks.list().map(({ term, minor, startOffset }) => `${term}.${minor}@${startOffset}`)
  const { role, term } = replica.consensus
  return `${id} ${role} in ${term}, ${log.startOffset}-${log.endOffset}, committed ${replica.highWatermark}, durable ${durable.term}.${durable.minor}-${durable.offset}, ${marks.join(' ')}${log.replica.isTruncating ? ', truncating' : ''}${log.appendRejection() ?? ''}`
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

import { SerialQueue } from '../../../../src/base/serial-queue.ts'
import type { Partition } from '../../../../src/broker/partition/partition.ts'
import { logRepair } from '../../../../src/cli/log/log-commands.ts'
import {
  batchBaseOffset,
  batchIsControl,
  batchProducerId,
  batchRecordCount,
} from '../../../../src/protocol/record-batch.ts'
import type { MemoryFileSystem } from '../../../../src/storage/files/memory-file-system.ts'
import { FakeIo } from '../../../support/fakes/fake-cli-io.ts'
import { batchesOf } from '../../../support/fixtures/mirror-control.ts'
import type { PartitionAddress } from '../../cluster/cluster-client.ts'
import { Violation } from '../../cluster/violation.ts'
import type { Clients } from './clients.ts'
import { awaitsRequest } from './erasure.ts'
import { type Difference, type Entry, localRecordsOf, nameOf, readRecords } from './model.ts'
import { configure, endOf, setPaused } from './operations.ts'
import { LINK, type Pair } from './pair.ts'

/** Shorter than any step of retention, compaction or erasure, which could remove or add a cause. */
const WATCH_MS = 250
/** The time in which every broker applies a repair. */
const REPAIR_MS = 200
const PURGE_ROUNDS = 6

/** Both leaders of a partition, with the records that their consumers get. */
interface Sides {
  readonly address: PartitionAddress
  readonly source: Partition
  readonly mirror: Partition
  readonly theirs: readonly Entry[]
  readonly ours: readonly Entry[]
}

/** Resolves to null if a side cannot be read now. */
export async function readSides(pair: Pair, address: PartitionAddress): Promise<Sides | null> {
  const source = pair.source.leader(address.topic, address.partition)
  const mirror = pair.mirror.leader(address.topic, address.partition)
  if (source === undefined || mirror === undefined) return null
  const ours = await readRecords(mirror)
  const theirs = await readRecords(source)
  return ours && theirs && { address, source, mirror, theirs, ours }
}

/** Returns what a consumer of the mirror misses or wrongly gets, compared with all that was written up to its end. */
function differencesOf(pair: Pair, { address, source, mirror, theirs, ours }: Sides): Difference[] {
  const model = pair.modelOf(address)
  const startOffset = Math.max(mirror.startOffset, model.knownStart)
  const isCompared = ({ id, offset, isAborted }: Entry) =>
    offset >= startOffset && offset < mirror.replica.lastStableOffset && !isAborted && !pair.erasable.has(id)
  const written = [...model.written.values()].filter(isCompared).sort((a, b) => a.offset - b.offset)
  const copied = ours.filter(isCompared)
  const differences: Difference[] = []
  for (const key of new Set([...written, ...copied].map((entry) => entry.key))) {
    const expected = written.findLast((entry) => entry.key === key)
    const found = copied.findLast((entry) => entry.key === key)
    if ((expected?.value ?? null) !== (found?.value ?? null))
      differences.push({ key, text: `it has ${found?.id} in place of ${expected?.id}` })
  }
  if (source.config.isCompacted && mirror.config.isCompacted) return differences
  const copiedIds = new Set(copied.map(({ id }) => id))
  // A source that compacts again can remove a record just after the mirror has stopped because it lacks that.
  const isStable = pair.topics.get(address.topic)!.wasCompacted && !source.config.isCompacted
  const available = isStable ? theirs.filter(isCompared) : written
  for (const { id, key } of available)
    if (!copiedIds.has(id)) differences.push({ key, text: `it lacks ${id}` })
  return differences
}

/** Returns why the two logs may have different records at one offset, or why the link cannot tell. Otherwise null. */
export function divergenceCause(pair: Pair, { address, mirror, theirs, ours }: Sides): string | null {
  const { forkOffset, wasDamaged, attachedEnd, written } = pair.modelOf(address)
  if (mirror.log.endOffset > forkOffset) return `the histories fork at offset ${forkOffset}`
  if (wasDamaged) return 'a log repair has rewritten batches'
  if (mirror.log.endOffset !== attachedEnd) return null
  // link-failover.md: "once the new source has compacted away the last common batch, the topic counts as diverged"
  const last = ours.at(-1)
  const isLastKept = last?.offset === attachedEnd - 1 && theirs.some(({ id }) => id === last.id)
  if (pair.topics.get(address.topic)!.wasCompacted && !isLastKept) return 'the last common batch is compacted'
  // erasure-copies.md: "A topic counts as diverged if only the old cluster has erased its last batch"
  const isErasedHere = ({ id, offset }: Entry) =>
    pair.erasable.has(id) && offset > (last?.offset ?? -1) && offset < attachedEnd
  return [...written.values()].some(isErasedHere) ? 'only the mirror has erased its last batch' : null
}

/** Resolves to what the source has removed before the mirror got it, or what the mirror has lost. Otherwise null. */
async function gapCause(pair: Pair, sides: Sides): Promise<string | null> {
  const { address, source, mirror, theirs, ours } = sides
  const { backlogEnd, accepted } = pair.modelOf(address)
  const { endOffset } = mirror.log
  // A first copy must skip such records.
  if (source.startOffset > endOffset && endOffset >= backlogEnd)
    return `the source starts at ${source.startOffset}`
  const difference = differencesOf(pair, sides).find(({ text }) => !accepted.has(text))
  if (difference !== undefined) return difference.text
  const latest = [...new Map(ours.map((entry) => [entry.key, entry])).values()]
  const erased = latest.filter(
    ({ id, value }) => value !== null && pair.erasable.has(id) && !theirs.some((other) => other.id === id),
  )
  // erasure-copies.md: such a stop ends when the mirror has completed the request.
  if (erased.some(({ key }) => awaitsRequest(pair, key))) return 'an erasure request is still on its way'
  if (!pair.topics.get(address.topic)!.wasCompacted) return null
  // The tombstones that an erasure writes are not among the clients' records.
  if (erased.length > 0) return `it lacks the tombstone that has erased ${erased[0]!.id}`
  return (await isOutcomeRemoved(pair, sides))
    ? 'the source has compacted a transaction that is open here'
    : null
}

/** A cleaner can purge the marker of a transaction once it has removed its records. Each replica has its own cleaner. */
async function isOutcomeRemoved(pair: Pair, { address, mirror }: Sides): Promise<boolean> {
  const copied = await batchesOf(mirror.log)
  const hasData = (batch: Buffer) => !batchIsControl(batch, 0) && batchRecordCount(batch, 0) > 0
  const lastByProducer = new Map(
    copied.map((batch) => [batchProducerId(batch, 0), batchBaseOffset(batch, 0)]),
  )
  const open = [...lastByProducer].filter(([producerId]) => mirror.producers.hasOpenTransaction(producerId))
  for (const { log } of pair.source.replicas(address.topic, address.partition)) {
    const offsets = (await batchesOf(log)).filter(hasData).map((batch) => batchBaseOffset(batch, 0))
    if (open.some(([, offset]) => !offsets.includes(offset))) return true
  }
  return false
}

/** Returns whether the old cluster of a failback has deleted records that the new one still has. */
export function hasStartGap(pair: Pair, { topic, partition }: PartitionAddress): boolean {
  const [ours, theirs] = [pair.mirror, pair.source].map(
    (region) => region.leader(topic, partition)?.startOffset,
  )
  return ours! > theirs!
}

/** Checks that every stop of a mirror partition has a cause in the model, and applies the guide's remedies. */
export class Stops {
  readonly #pair: Pair
  readonly #acceptsGaps: boolean
  /** By partition, the stop whose cause was found. */
  readonly #justified = new Map<string, string>()
  readonly #checks = new SerialQueue()

  constructor(pair: Pair, acceptsGaps: boolean) {
    this.#pair = pair
    this.#acceptsGaps = acceptsGaps
  }

  async watch(): Promise<never> {
    for (; ; await this.#pair.sleep(WATCH_MS))
      for (const address of this.#pair.addresses) await this.isStopped(address)
  }

  /** Resolves to whether the partition is stopped, and the cause is known. @throws Violation if there is none */
  async #check(address: PartitionAddress): Promise<boolean> {
    const pair = this.#pair
    const name = nameOf(address)
    const status = this.#stoppedStatus(address)
    if (status === undefined) return false
    const { state, endOffset, leaderEpoch, error } = status
    const stop = `${state} ${endOffset} ${leaderEpoch}`
    if (this.#justified.get(name) === stop) return true
    const sides = await readSides(pair, address)
    if (sides === null) return false
    const isForked = sides.mirror.log.endOffset > pair.modelOf(address).forkOffset
    const cause =
      state === 'diverged' || isForked ? divergenceCause(pair, sides) : await gapCause(pair, sides)
    // A repair or a switch can have changed the model while the archive was read.
    if (this.#stoppedStatus(address)?.leaderEpoch !== leaderEpoch) return false
    if (cause === null) throw new Violation(`${name} is ${state} without a cause: ${error}`)
    pair.log(`${name} is ${state}, because ${cause}`)
    pair.count(state)
    this.#justified.set(name, stop)
    return true
  }

  #stoppedStatus({ topic, partition }: PartitionAddress) {
    const { mirror, isLinked } = this.#pair
    const leader = mirror.leader(topic, partition)
    if (leader === undefined || !isLinked) return undefined
    return mirror.hosts
      .flatMap(({ broker }) => broker?.mirrors.loaded?.localStatus([leader.topicId]) ?? [])
      .filter((status) => status.partition === partition && status.leaderEpoch === leader.replica.leaderEpoch)
      .find(({ state }) => state === 'overtaken' || state === 'diverged')
  }

  /** Resolves to whether a partition is stopped for a real cause. @throws Violation if it is stopped without one */
  isStopped(address: PartitionAddress): Promise<boolean> {
    return this.#checks.run(() => this.#check(address))
  }

  /** Repairs the partitions of a topic that start later than their source, as a promotion asks. */
  async repairStartGaps(topic: string): Promise<void> {
    const pair = this.#pair
    for (const address of pair.addresses.filter((one) => one.topic === topic && hasStartGap(pair, one))) {
      const leader = pair.mirror.leader(topic, address.partition)
      if (leader === undefined || !this.#acceptsGaps) await copyAgain(pair, address)
      else {
        pair.modelOf(address).acceptedStart = leader.startOffset
        await repair(pair, address, 'accept_gap')
      }
    }
  }

  /** Accepts the gap of each stopped partition, or copies it again. */
  async repairAll(): Promise<void> {
    const pair = this.#pair
    for (const address of pair.addresses) {
      if (!(await this.isStopped(address))) continue
      const accepts = this.#acceptsGaps && pair.isHealthy && pair.chance(0.8)
      if (!(accepts && (await acceptGap(pair, address)))) await copyAgain(pair, address)
      this.#justified.delete(nameOf(address))
    }
  }
}

/** Runs `link repair`. Resolves to whether it has changed the partition. */
async function repair(pair: Pair, address: PartitionAddress, action: 'accept_gap' | 'copy_again') {
  const selection = { topics: [address.topic], partitions: [address.partition] }
  const { isHealthy } = pair
  pair.log(`repair ${nameOf(address)}: ${action}`)
  const result = await pair.attempt(
    pair.onLinks((client) =>
      client.call('repair', { name: LINK, action, ...selection, isErasedAtSource: false }),
    ),
  )
  if (!(result instanceof Error)) return pair.sleep(REPAIR_MS).then(() => result.length > 0)
  if (isHealthy && result.message.includes('cannot read the source'))
    throw new Violation(`a repair does not reconnect to a running source: ${result.message}`)
  pair.log(`the command failed: ${result.message}`)
  return false
}

export async function copyAgain(pair: Pair, address: PartitionAddress): Promise<void> {
  const backlogEnd = endOf(pair.source, address)
  if (!(await repair(pair, address, 'copy_again'))) return
  pair.modelOf(address).onNewCopy()
  pair.modelOf(address).backlogEnd = backlogEnd
}

/** Resolves to whether the link has accepted the gap. It cannot accept a divergence or a missing marker. */
async function acceptGap(pair: Pair, address: PartitionAddress): Promise<boolean> {
  const sides = await readSides(pair, address)
  if (sides === null) return false
  const model = pair.modelOf(address)
  const differences = differencesOf(pair, sides)
  // A command that fails can still have taken effect.
  model.giveUp(differences, sides.mirror.log.endOffset)
  if (!(await repair(pair, address, 'accept_gap'))) return false
  for (const { text } of differences) model.accepted.add(text)
  pair.count('accepted gap')
  return true
}

/** Lets the source compact records away while the link is paused. Without a tombstone among them, the gap is harmless. */
export async function missRecords(
  pair: Pair,
  clients: Clients,
  address: PartitionAddress,
  hasTombstone: boolean,
): Promise<void> {
  const topic = pair.topics.get(address.topic)!
  if (topic.wasTiered) return
  await configure(pair, topic, ['cleanup.policy', 'compact'])
  await configure(pair, topic, ['delete.retention.ms', '500'])
  await setPaused(pair, true)
  pair.log(`source: write to ${nameOf(address)}, and let the cleaner run`)
  if (hasTombstone) await clients.write(address, { ...clients.newRecord(), value: null })
  for (let round = 0; round < PURGE_ROUNDS; round++) {
    await clients.write(address)
    await pair.sleep(1_200)
  }
}

/** Corrupts a record in the only replica of a mirror, and discards it as docs/operations/corruption.md says. */
export async function damageMirror(pair: Pair, address: PartitionAddress): Promise<void> {
  const [host, ...others] = pair.mirror.hosts
  await pair.endFaults()
  const replica = pair.mirror.leader(address.topic, address.partition)
  if (others.length > 0 || replica === undefined) return
  const record = pair.pick((await localRecordsOf(replica)).filter(({ value }) => value !== null))
  if (record === undefined) return
  const { path: directory } = replica.log
  host!.stop()
  await pair.eventually(async () => (host!.state === 'down' ? null : `${host!.name} does not stop`))
  pair.log(`mirror: damage ${record.id}, and repair the log with --accept-loss`)
  if (await pair.simulation.clock.freezeDuring(discardRecord(host!.disk, directory, record.value!))) {
    pair.modelOf(address).wasDamaged = true
    pair.topics.get(address.topic)!.wasDamaged = true
    pair.count('damaged record')
  }
  await pair.endFaults()
}

/** Resolves to false if the partition's directory no longer has the value. */
async function discardRecord(disk: MemoryFileSystem, directory: string, value: string): Promise<boolean> {
  const paths = async () => (await disk.list(directory)).map((name) => `${directory}/${name}`)
  const segment = (await paths()).find((path) => path.endsWith('.log') && disk.peek(path).includes(value))
  if (segment === undefined) return false
  disk.poke(segment, disk.peek(segment).indexOf(value), Buffer.from('X'))
  const io = new FakeIo()
  const exitCode = await logRepair({ io, json: true, fileSystem: disk }, directory, {
    acceptLoss: true,
    yes: true,
  })
  if (exitCode !== 0) throw new Violation(`log repair fails: ${io.outText}`)
  // erasure.md: a request waits until the operator has deleted the copies that a repair has saved.
  for (const path of await paths()) if (/\.(torn|aborted)$/.test(path)) await disk.unlink(path)
  await disk.syncDirectory(directory)
  return true
}

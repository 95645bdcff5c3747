import assert from 'node:assert/strict'
import { ManualEnvironment } from '../../../../src/base/environment.ts'
import { createProducerHooks } from '../../../../src/broker/partition/producer-state-log-hooks.ts'
import { eraseSegment } from '../../../../src/storage/erasure/erase-records.ts'
import { MemoryFileSystem } from '../../../../src/storage/files/memory-file-system.ts'
import { ignoreResourceExhaustion } from '../../../../src/storage/files/storage-error.ts'
import { TailCache } from '../../../../src/storage/log/tail-cache.ts'
import { SegmentPatcher } from '../../../../src/storage/recovery/segment-patcher.ts'
import { type ReplicaBatchSource, SegmentRepair } from '../../../../src/storage/recovery/segment-repair.ts'
import { KeyStreamMonitor } from '../../../support/fakes/key-stream-monitor.ts'
import { appendKeyed, compact, readCommitted } from '../../../support/fixtures/compaction.ts'
import { openAsLeader, openDirectory } from '../../../support/fixtures/storage.ts'
import { sized } from '../../../support/runtime/test-size.ts'
import { settled } from '../../../support/runtime/wait.ts'
import { FAULTS, sweep } from '../disk-fault-sweep.ts'
import { ExpectedState } from '../durability-checker.ts'
import { type Step, withTime } from '../workload.ts'
import { type Trial, variation } from './fault-scenario.ts'

const RUNS = sized(6, 100)
const STEPS = 25
/** More than the key streams of one file. */
const MANY = 70
const HEADER_BYTES = 4096
const MAGIC_POSITION = 16
const FIRST_SEGMENT = '/data/t-0/00000000000000000000.log'
const SWEPT: readonly Step[] = [
  { kind: 'term' },
  { kind: 'append', count: 1 },
  { kind: 'truncate', count: 1 },
  { kind: 'append', count: 1 },
]

/** Checks that encrypted segments keep acknowledged records, and that no key stream is used twice. */
export const encryptedSegments: Trial = {
  name: 'encrypted segments',
  async run(random) {
    for (let run = 0; run < RUNS; run++) await variation(`random faults ${run}`, () => randomFaults(random))
    const scenarios = { crashLoop, fullDiskRetries, lostHeader, manyPatches, preallocatedPlain }
    for (const [name, scenario] of Object.entries(scenarios))
      await variation(name, async () => {
        const replica = new Replica(1 << 20, random)
        await replica.start()
        await scenario(replica)
        await replica.restart('crash')
        await replica.check()
      })
    let count = RUNS + Object.keys(scenarios).length
    for (const fault of FAULTS) count += await sweep(SWEPT, fault, 'crash', true)
    return count
  },
}

/** An encrypted log with one record per batch, and a model of its acknowledged batches. */
class Replica {
  disk = new MemoryFileSystem()
  readonly keyStreams = new KeyStreamMonitor()
  readonly acknowledged = new Map<number, Buffer>()
  readonly #environment = new ManualEnvironment()
  readonly #segmentBytesMax: number
  readonly #random: () => number
  #opened!: Awaited<ReturnType<Replica['open']>>
  #valueCount = 0

  constructor(segmentBytesMax: number, random: () => number) {
    this.#segmentBytesMax = segmentBytesMax
    this.#random = random
  }

  get log() {
    return this.#opened.directory.get('t', 0)!
  }

  readonly source: ReplicaBatchSource = async (from) => this.acknowledged.get(from) ?? null

  wait<T>(promise: Promise<T>): Promise<T> {
    const run = { fileSystem: this.disk, environment: this.#environment, expected: new ExpectedState() }
    return withTime(run, promise)
  }

  async open() {
    const { producers, hooks } = createProducerHooks()
    const directory = await openDirectory(this.keyStreams.encrypt(this.disk), {
      environment: this.#environment,
      tailCache: new TailCache(0),
      hooksOf: () => hooks,
      config: { segmentBytesMax: this.#segmentBytesMax, indexIntervalBytes: 200, fileDeleteDelayMs: 10 },
    })
    return { directory, producers }
  }

  async start(): Promise<void> {
    this.#opened = await this.open()
    assert.equal(this.log?.damage ?? null, null)
    await openAsLeader(this.#opened.directory)
    this.log.highWatermark = this.log.endOffset
  }

  async restart(mode: 'kill' | 'crash'): Promise<void> {
    if (mode === 'crash') this.disk.writeBack(this.#random)
    this.disk = mode === 'kill' ? this.disk.kill() : this.disk.crash(this.#random)
    await this.start()
  }

  /** Appends batches that all differ, also at the same offset. */
  append(count: number, valueBytes = 40): [number, Buffer][] {
    return Array.from({ length: count }, () => {
      const offset = this.log.endOffset
      const record = { key: `k${offset % 5}`, value: `${this.#valueCount++}`.padEnd(valueBytes, '.') }
      return [offset, appendKeyed(this.log, this.#opened.producers, [record])]
    })
  }

  async write(count: number, valueBytes?: number): Promise<void> {
    const batches = this.append(count, valueBytes)
    await this.wait(this.log.flushAll())
    for (const [offset, batch] of batches) this.acknowledged.set(offset, batch)
    this.log.highWatermark = this.log.endOffset
  }

  async truncate(): Promise<void> {
    const { log } = this
    const offset = log.endOffset
    this.append(3)
    await log.flushAll()
    const { term, minor } = log.marks.last()
    const next = { term: term + 1, minor: 0, startOffset: offset, voters: ['1'], oldVoters: null }
    log.replica.setHardState({ term: next.term, votedFor: '1' })
    await this.wait(log.replica.truncateTo({ term, minor, offset }, [next]))
  }

  /** Stops, damages the first segment, and patches it as a broker without a leader does. */
  async patch(damage: () => void): Promise<void> {
    await this.wait(this.#opened.directory.close())
    damage()
    this.#opened = await this.open()
    assert.notEqual(this.log.damage, null)
    const patcher = SegmentPatcher.forLog(this.log, () => false)!
    await this.#opened.directory.reopenPartition(this.log, () => patcher.apply([this.source]))
  }

  /** Corrupts the magic byte of the batches 0, 2, 4 and so on, which must all have the same length. */
  damageBatches(count: number): void {
    for (let index = 0; index < count; index++) {
      const at = HEADER_BYTES + 2 * index * this.acknowledged.get(0)!.length + MAGIC_POSITION
      this.disk.poke(FIRST_SEGMENT, at, Buffer.of(this.disk.peek(FIRST_SEGMENT)[at]! ^ 0x40))
    }
  }

  /** Erases the key `k1` and compacts the log. The latest record of each other key must remain. */
  async eraseAndCompact(): Promise<void> {
    const { log } = this
    const erased = {
      endOffset: log.endOffset,
      cost: 1,
      isErased: ({ offset }: { offset: number }) => offset % 5 === 1,
    }
    const options = { bytesPerSecondMax: Infinity, isStopped: () => false }
    for (let offset = 0; offset < erased.endOffset; )
      offset = (await this.wait(eraseSegment(log, offset, erased, options))).endOffset
    assert.notEqual(await this.wait(compact(log, this.#opened.producers)), null)
    for (const offset of this.acknowledged.keys())
      if (offset % 5 === 1 || offset < log.endOffset - 5) this.acknowledged.delete(offset)
  }

  async check(): Promise<void> {
    this.keyStreams.check()
    assert(this.keyStreams.streamCount > 0)
    assert.equal(this.#opened.directory.failure, null)
    const values = new Map((await readCommitted(this.log)).map(({ offset, value }) => [offset, value!]))
    for (const [offset, batch] of this.acknowledged)
      assert(values.has(offset) && batch.includes(values.get(offset)!), `offset ${offset} is lost`)
  }
}

async function randomFaults(random: () => number): Promise<void> {
  const replica = new Replica(6000, random)
  await replica.start()
  await replica.write(5)
  await replica.restart('kill')
  await replica.patch(() => replica.damageBatches(2))
  await replica.restart('crash')
  for (let step = 0; step < STEPS; step++) {
    const choice = random()
    if (choice < 0.2) await replica.truncate()
    else {
      const fault = random() < 0.5 ? 'short' : 'no-space'
      replica.disk.onOperation = ({ kind, path }) =>
        kind === 'write' && path.endsWith('.log') && random() < 0.3 ? fault : null
      if (choice < 0.6) await replica.write(1 + Math.floor(random() * 5), Math.floor(random() * 900))
      else await interruptWrite(replica, random)
      replica.disk.onOperation = null
    }
  }
  await replica.write(60)
  await replica.check()
  await replica.restart('kill')
  const repair = new SegmentRepair(replica.log, replica.log.batches.segments.list[0]!, {
    sources: [replica.source],
    isStopped: () => false,
  })
  replica.damageBatches(2)
  assert.equal(await replica.wait(repair.run()), 'repaired')
  await replica.check()
  await replica.eraseAndCompact()
  await replica.restart('crash')
  await replica.check()
}

/** Stops the process after a random number of disk operations of a write. */
async function interruptWrite(replica: Replica, random: () => number): Promise<void> {
  let remaining = Math.floor(random() * 8)
  replica.disk.delay = () => (remaining-- > 0 ? Promise.resolve() : new Promise(() => {}))
  replica.append(1, Math.floor(random() * 5000))
  await settled()
  await replica.restart(random() < 0.3 ? 'kill' : 'crash')
}

async function crashLoop(replica: Replica): Promise<void> {
  for (let start = 0; start < MANY; start++) {
    await replica.write(1)
    await replica.restart('kill')
  }
}

/** Each write to one file fails once. The last retry has other bytes, and so needs another key stream. */
async function fullDiskRetries(replica: Replica): Promise<void> {
  await replica.write(1)
  const file = await replica.keyStreams.encrypt(replica.disk).open(`${FIRST_SEGMENT}.tmp`, 'create')
  await file.write([Buffer.of(0)], 0)
  for (let position = 1; position < MANY; position++) {
    replica.disk.capacityBytes = replica.disk.usedBytes()
    await assert.rejects(file.write([Buffer.of(position)], position))
    replica.disk.capacityBytes = Infinity
    await file.truncate(position)
    await file.write([Buffer.of(position)], position)
  }
  replica.disk.capacityBytes = replica.disk.usedBytes()
  await file.write([Buffer.of(1)], MANY).catch(ignoreResourceExhaustion)
  replica.disk.capacityBytes = Infinity
  await file.write([Buffer.of(2)], MANY)
}

/** The active segment was created without encryption, and has only zeros. */
async function preallocatedPlain(replica: Replica): Promise<void> {
  replica.disk.poke(FIRST_SEGMENT, 0, Buffer.alloc(3 * HEADER_BYTES))
  await replica.restart('kill')
  await replica.write(1)
}

async function lostHeader(replica: Replica): Promise<void> {
  await replica.write(5)
  await replica.patch(() => replica.disk.poke(FIRST_SEGMENT, 0, Buffer.alloc(HEADER_BYTES)))
}

/** More damaged ranges than key streams must not stop the broker. A leader then replaces the rest of the log. */
async function manyPatches(replica: Replica): Promise<void> {
  await replica.write(2 * MANY)
  await replica.patch(() => replica.damageBatches(MANY))
  const { log } = replica
  assert(log.damage !== null && log.endOffset > MANY)
  const { term, minor } = log.marks.last()
  const offset = log.endOffset
  await replica.wait(log.replica.truncateTo({ term, minor, offset }, []))
  for (let lost = offset; lost < 2 * MANY; lost++) log.append(replica.acknowledged.get(lost)!)
  await replica.wait(log.flushAll())
}

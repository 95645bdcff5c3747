import assert from 'node:assert/strict'
import { ManualEnvironment } from '../../../../src/base/environment.ts'
import { silentLogger } from '../../../../src/base/logger.ts'
import type { DataDirectoryOptions } from '../../../../src/storage/directory/data-directory.ts'
import { eraseSegment } from '../../../../src/storage/erasure/erase-records.ts'
import { MemoryFileSystem } from '../../../../src/storage/files/memory-file-system.ts'
import { UNLIMITED_FILE_SLOTS } from '../../../../src/storage/files/open-file-cache.ts'
import { checkLog } from '../../../../src/storage/inspection/log-check.ts'
import { recoverOffline } from '../../../../src/storage/inspection/offline-recovery.ts'
import { listWalFiles } from '../../../../src/storage/wal/wal-replay.ts'
import { KeyStreamMonitor } from '../../../support/fakes/key-stream-monitor.ts'
import { append, appendFlushed, openDirectory } from '../../../support/fixtures/storage.ts'
import { advanceUntilSettled, settled } from '../../../support/runtime/wait.ts'
import { lead, runPowerFailures } from '../power-failures.ts'
import { type Trial, variation } from './fault-scenario.ts'

const RUNS = 12
const PAGE_BYTES = 4096
const LARGE_BYTES = 66_000
const FILE_BYTES = 16 * PAGE_BYTES

/** Opens logs that have one synced record each. Each later round takes one page. */
async function start(
  logCount: number,
  options: Partial<DataDirectoryOptions> = {},
  keyStreams?: KeyStreamMonitor,
) {
  const disk = new MemoryFileSystem()
  const environment = new ManualEnvironment()
  const walLimits = { writeRateMin: 0, fileBytes: FILE_BYTES }
  const directory = await openDirectory(keyStreams?.encrypt(disk) ?? disk, {
    environment,
    walLimits,
    ...options,
  })
  const logs = await Promise.all(
    Array.from({ length: logCount }, (_, partition) => lead(directory, partition)),
  )
  const appendToAll = async (rounds = 1, valueBytes = 20) => {
    for (let round = 0; round < rounds; round++) {
      await Promise.all(logs.map((log) => appendFlushed(log, 1, { valueBytes })))
      await settled()
    }
  }
  await appendToAll(1, LARGE_BYTES)
  const syncs: string[] = []
  disk.onOperation = ({ kind, path }) => {
    if (kind === 'sync' && /\/wal\.|\.log$/.test(path)) syncs.push(path)
    return null
  }
  const walFiles = () => listWalFiles(disk, '/data')
  const walBytes = async () => Buffer.concat((await walFiles()).map((path) => disk.peek(path)))
  return { disk, environment, directory, logs, appendToAll, syncs, walFiles, walBytes }
}

async function recoveredEnds(disk: MemoryFileSystem): Promise<(number | 'damaged')[]> {
  const directory = await openDirectory(disk)
  const logs = [...directory.logs.values()].sort((a, b) => a.partition - b.partition)
  return logs.map((log) => (log.damage === null ? log.endOffset : 'damaged'))
}

/** Writes one round for each of `partitions`, and overwrites a byte in the rounds at `indexes`. */
async function damageRound(partitions: readonly number[], ...indexes: number[]): Promise<MemoryFileSystem> {
  const { disk, logs, walFiles } = await start(Math.max(...partitions) + 1)
  for (const partition of partitions) await appendFlushed(logs[partition]!)
  for (const index of indexes) disk.poke((await walFiles())[0]!, index * PAGE_BYTES + 100, Buffer.from('x'))
  return disk
}

const SCENARIOS: Record<string, () => Promise<void>> = {
  async 'one sync covers 100 partitions'() {
    const { disk, appendToAll, syncs } = await start(100)
    await appendToAll()
    assert.equal(syncs.length, 1)
    assert.deepEqual(await recoveredEnds(disk.crash()), Array(100).fill(2))
  },
  async 'one delayed sync covers all cached partitions'() {
    const { disk, environment, logs, syncs } = await start(3)
    for (const log of logs) {
      log.config = { ...log.config, durability: 'cached' }
      append(log)
      await settled()
    }
    assert.equal(syncs.length, 0)
    environment.advance(100)
    await settled()
    assert.equal(syncs.length, 1)
    assert.deepEqual(await recoveredEnds(disk.crash()), [2, 2, 2])
  },
  async 'the first round is durable before its marker'() {
    const { disk, appendToAll } = await start(1)
    disk.delay = ({ path }) => (path.includes('/.needs-wal.') ? new Promise(() => {}) : Promise.resolve())
    await appendToAll()
    assert.deepEqual(await recoveredEnds(disk.crash()), [2])
  },
  async 'a large append is written once'() {
    const { appendToAll, walFiles } = await start(1)
    await appendToAll(2, LARGE_BYTES)
    assert.deepEqual(await walFiles(), [])
  },
  async 'a small append is not durable before an earlier large one'() {
    const { disk, logs } = await start(1)
    const log = logs[0]!
    log.config = { ...log.config, durability: 'cached' }
    append(log, { valueBytes: LARGE_BYTES })
    await settled()
    append(log)
    await settled()
    await log.flushAll()
    assert.deepEqual(await recoveredEnds(disk.crash()), [3])
  },
  async 'the WAL exists only under load'() {
    const { disk, environment, appendToAll, walFiles } = await start(1, { walLimits: undefined })
    await appendToAll(40)
    assert.deepEqual(await walFiles(), [])
    await appendToAll(20)
    assert.equal((await walFiles()).length, 1)
    for (let check = 0; check < 3; check++) {
      environment.advance(10_000)
      await settled()
    }
    assert.deepEqual(await walFiles(), [])
    assert.deepEqual(await recoveredEnds(disk.crash()), [61])
  },
  async 'files are reused, and their old rounds are ignored'() {
    const { disk, appendToAll, walBytes } = await start(2)
    await appendToAll(150)
    // There are two files, and a small one grows by doubling.
    assert((await walBytes()).length <= 4 * FILE_BYTES)
    const messages: string[] = []
    const logger = { ...silentLogger, error: (message: string) => void messages.push(message) }
    assert.equal((await openDirectory(disk.crash(), { logger })).get('t', 1)!.endOffset, 151)
    assert.deepEqual(messages, [])
  },
  async 'replayed records survive another power failure'() {
    const { disk, directory, appendToAll } = await start(1)
    await appendToAll()
    // Log recovery does not sync the records that the journal claims.
    directory.journal.writeClaims()
    await settled()
    const next = disk.crash()
    await openDirectory(next)
    assert.deepEqual(await recoveredEnds(next.crash()), [2])
  },
  async 'a replay does not undo the erasure of a sealed segment'() {
    const { disk, logs } = await start(1)
    const log = logs[0]!
    const batch = append(log)
    await log.flushAll()
    await log.rollSegment()
    await log.flushAll()
    log.highWatermark = log.endOffset
    const erased = { endOffset: 2, cost: 1, isErased: ({ offset }: { offset: number }) => offset === 1 }
    await eraseSegment(log, 1, erased, { bytesPerSecondMax: Infinity, isStopped: () => false })
    const next = disk.crash()
    await openDirectory(next)
    assert(!next.peek(`${log.path}/${'0'.repeat(20)}.log`).includes(batch), 'the erased record is back')
  },
  async 'a torn last round is cut off'() {
    assert.deepEqual(await recoveredEnds((await damageRound([0, 1, 2], 2)).crash()), [2, 2, 1])
  },
  async 'a damaged round marks only its own log, which still claims the records'() {
    for (const damaged of [0, 1]) {
      const disk = (await damageRound([0, 1, 2, 2, 2, 2], damaged)).crash()
      assert.deepEqual(
        await recoveredEnds(disk),
        [2, 2, 5].map((end, at) => (at === damaged ? 'damaged' : end)),
      )
      assert.equal((await openDirectory(disk.crash())).get('t', damaged)!.replica.claim!.offset, 2)
    }
  },
  async 'a damaged round is harmless if its segment is intact'() {
    assert.deepEqual(await recoveredEnds((await damageRound([0, 1, 2, 2, 2, 2], 1)).kill()), [2, 2, 5])
  },
  async 'the next round shows the logs of any one damaged round'() {
    const partitions = [0, 1, 2, 3, 4]
    for (const damaged of partitions.slice(0, -1))
      assert.deepEqual(
        await recoveredEnds((await damageRound(partitions, damaged)).crash()),
        partitions.map((partition) => (partition === damaged ? 'damaged' : 2)),
      )
  },
  async 'a summary shows the logs of consecutive damaged rounds'() {
    const disk = (await damageRound([0, 1, 2, 3, 4, 4, 4], 2, 3)).crash()
    assert.deepEqual(await recoveredEnds(disk), [2, 2, 'damaged', 'damaged', 4])
  },
  async 'damage to unknown logs needs the operator'() {
    const disk = (await damageRound([0, 1, 2, 3, 4, 5, 6], 2, 3, 5)).crash()
    await assert.rejects(openDirectory(disk), /write-ahead log is corrupt.*--accept-loss/)
    await recoverOffline(disk, '/data', { acceptsLoss: true, includes: () => true })
    assert.deepEqual(await recoveredEnds(disk), [2, 2, 1, 'damaged', 2, 'damaged', 2])
  },
  async 'a purge removes the records from the current and the spare file'() {
    const { directory, logs, appendToAll, walBytes } = await start(1)
    const spare = append(logs[0]!)
    for (let round = 0; round < 20; round++) await appendFlushed(logs[0]!)
    const current = append(logs[0]!)
    await appendToAll()
    const findBoth = async () => [(await walBytes()).includes(spare), (await walBytes()).includes(current)]
    assert.deepEqual(await findBoth(), [true, true])
    await Promise.all([directory.wal.purge(), appendToAll()])
    assert.deepEqual(await findBoth(), [false, false])
  },
  async 'rounds are encrypted with distinct key streams'() {
    const { appendToAll, walBytes } = await start(1, {}, new KeyStreamMonitor())
    await appendToAll(12, 500)
    const bytes = await walBytes()
    // A value repeats one byte, so these differences depend only on the key stream.
    const streams = new Set<string>()
    for (let at = 200; at < bytes.length; at += PAGE_BYTES)
      streams.add(
        bytes
          .subarray(at, at + 32)
          .map((byte) => byte ^ bytes[at]!)
          .join(),
      )
    assert(streams.size >= 12, `12 rounds have ${streams.size} key streams`)
  },
  async 'a segment that cannot be synced neither grows the WAL nor blocks other logs'() {
    const { disk, environment, directory, logs, appendToAll, walBytes } = await start(2)
    await appendToAll()
    disk.delay = ({ kind, path }) =>
      kind === 'sync' && path.includes('/t-0/') ? new Promise(() => {}) : Promise.resolve()
    const writing = (async () => {
      for (let round = 0; round < 200; round++) await appendFlushed(logs[1]!)
    })()
    while (directory.wal.delayedCounts.get('checkpoint') === 0 && logs[1]!.durableEndOffset < 202)
      await settled()
    environment.advance(1000)
    await settled()
    assert(directory.wal.declinedCounts.get('file-full')! > 0)
    await writing
    assert((await walBytes()).length <= 7 * FILE_BYTES)
    assert.deepEqual(await recoveredEnds(disk.crash()), [2, 202])
  },
  async 'a backlog waits for its rounds, and syncs no segment'() {
    const walLimits = { writeRateMin: 0, fileBytes: 2 ** 24 }
    const { disk, directory, appendToAll, syncs } = await start(80, { walLimits })
    await appendToAll(1, 60_000)
    assert.deepEqual(
      syncs.map((path) => path.includes('/wal.')),
      [true, true],
    )
    assert(directory.wal.delayedCounts.get('round-full')! > 0)
    assert.deepEqual(await recoveredEnds(disk.crash()), Array(80).fill(2))
  },
  async 'no record stays for 60 s, whatever the load'() {
    for (const roundsPerSecond of [0.2, 1, 2, 5]) {
      const { environment, logs, appendToAll, walBytes } = await start(4)
      await appendToAll(15)
      // This round is the last of its file, and so long that later ones do not overwrite its end.
      const batches = logs.map((log) => append(log, { valueBytes: 60_000 }))
      await Promise.all(logs.map((log) => log.flushAll()))
      const end = batches[3]!.subarray(-200)
      assert((await walBytes()).includes(end))
      for (let second = 0; second < 59; second++) {
        await appendToAll(roundsPerSecond >= 1 || second % 5 === 0 ? roundsPerSecond : 0)
        await settled()
        environment.advance(1000)
      }
      await settled()
      assert(!(await walBytes()).includes(end), `${roundsPerSecond} rounds a second`)
    }
  },
  async 'logs sync themselves if the WAL has no disk space'() {
    const { disk, logs, appendToAll } = await start(2)
    await appendToAll()
    disk.onOperation = ({ kind, path }) => (kind === 'write' && path.includes('/wal.') ? 'no-space' : null)
    await appendToAll(3)
    disk.delay = ({ kind }) => settled(kind === 'sync' ? 5 : 0)
    await appendFlushed(logs[0]!)
    assert.deepEqual(await recoveredEnds(disk.crash()), [6, 5])
  },
  async 'a replay waits for disk space'() {
    const { disk, appendToAll } = await start(1)
    await appendToAll()
    const next = disk.crash()
    let failureCount = 3
    next.onOperation = ({ kind, path }) =>
      kind === 'write' && path.endsWith('.log') && failureCount-- > 0 ? 'no-space' : null
    const environment = new ManualEnvironment()
    const directory = await advanceUntilSettled(environment, openDirectory(next, { environment }))
    assert.deepEqual([directory.get('t', 0)!.endOffset, directory.health.isFull], [2, false])
  },
  async 'the WAL keeps at most half of the file descriptors open'() {
    const { directory, logs, appendToAll } = await start(10, {
      fileSlots: { ...UNLIMITED_FILE_SLOTS, cachedFilesMax: 6 },
    })
    await appendToAll(2)
    const covered = logs.filter((log) => directory.wal.covers(log.batches.appender))
    assert.deepEqual(
      covered.map((log) => log.isActiveFileOpen),
      [true, true, true],
    )
  },
  async 'a clean shutdown leaves complete segments and no WAL'() {
    const { disk, directory, appendToAll } = await start(2)
    await appendToAll(20)
    await directory.close()
    const next = disk.crash()
    assert.deepEqual(await listWalFiles(next, '/data'), [])
    const { records, findings } = await checkLog(next, '/data', { shouldDecodeRecords: true })
    assert.deepEqual([records, findings], [42, []])
  },
}

/** Checks each invariant of the write-ahead log, and then cuts the power under concurrent operations. */
export const writeAheadLog: Trial = {
  name: 'write-ahead log',
  async run(random) {
    for (const [name, scenario] of Object.entries(SCENARIOS)) await variation(name, scenario)
    for (let run = 0; run < RUNS; run++)
      await variation(`power failures ${run}`, () => runPowerFailures(random, 8, run % 2 === 1))
    return Object.keys(SCENARIOS).length + RUNS
  },
}

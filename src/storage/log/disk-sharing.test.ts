import { expect, it } from 'vitest'
import {
  append,
  appendFlushed,
  openDirectory,
  startTerm,
  TOPIC_ID,
} from '../../../test/support/fixtures/storage.ts'
import { advanceUntilSettled, deferred, nextTurn, settled } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { sleep } from '../../base/timing.ts'
import { MemoryFileSystem } from '../files/memory-file-system.ts'
import { listWalFiles } from '../wal/wal-replay.ts'
import type { LogConfig } from './log-config.ts'

/* Work that many logs need at the same moment must leave the disk to the other writes. */

async function setUp(logCount: number, config: Partial<LogConfig> = {}, fileBytes = 2 ** 24) {
  const disk = new MemoryFileSystem()
  const environment = new ManualEnvironment()
  const directory = await openDirectory(disk, {
    environment,
    config,
    walLimits: { writeRateMin: 0, fileBytes },
  })
  const create = async (topic: string, partition = 0) => {
    const log = await directory.createPartition({
      topic,
      topicId: TOPIC_ID,
      partition,
      replicaId: '1',
      voters: ['1'],
    })
    await directory.journal.durable(startTerm(log, 1))
    return log
  }
  const logs = await Promise.all(Array.from({ length: logCount }, (_, partition) => create('t', partition)))
  /** Blocks the syncs of matching files until `release`, and collects their paths. */
  const holdSyncs = (pattern: RegExp) => {
    const { promise, resolve: release } = deferred<void>()
    const paths: string[] = []
    disk.delay = async ({ kind, path }) => {
      if (kind === 'sync' && pattern.test(path) && paths.push(path)) await promise
    }
    return { paths, release }
  }
  const appendToAll = (options: Parameters<typeof append>[1] = {}) =>
    Promise.all(logs.map((log) => appendFlushed(log, 1, options)))
  return { disk, environment, directory, logs, create, holdSyncs, appendToAll }
}

it.each(['first writes', 'rolls', 'a checkpoint'])('syncs four segments at a time for %s', async (work) => {
  const { environment, directory, create, holdSyncs, appendToAll } = await setUp(20, {
    segmentBytesMax: 1000,
  })
  const other = await create('other')
  const internal = await create('__internal')
  await appendFlushed(other)
  if (work !== 'first writes') await appendToAll()
  const { paths, release } = holdSyncs(/\/t-.*\.log$/)
  const done = work === 'a checkpoint' ? directory.wal.purge() : appendToAll({ valueBytes: 900 })
  for (let step = 0; step < 50; step++) {
    await settled()
    environment.advance(10)
  }
  expect(paths).toHaveLength(4)
  await Promise.all([appendFlushed(other), appendFlushed(internal)])
  // Files that hang give up their turn.
  environment.advance(1000)
  await settled()
  expect(paths).toHaveLength(8)
  release()
  await done
})

it('spreads the rolls of logs that reach segment.ms together, and delays none', async () => {
  const { logs, appendToAll } = await setUp(100, { segmentMs: 600_000 })
  const rolledCounts = []
  for (const timestamp of [0, 590_000, 598_000, 599_000, 600_001]) {
    await appendToAll({ timestamp })
    rolledCounts.push(logs.filter((log) => log.batches.segments.list.length > 1).length)
  }
  expect(rolledCounts).toEqual([0, 0, 28, 48, 100])
})

it('spreads the removal of a large topic', async () => {
  const { disk, environment, directory, logs } = await setUp(100, { fileDeleteDelayMs: 1000 })
  await Promise.all(logs.map((log) => directory.deletePartition(log)))
  const leftCounts = []
  for (const ms of [1000, 200, 1000]) {
    environment.advance(ms)
    await settled()
    leftCounts.push((await disk.list('/data')).filter((name) => name.startsWith('t-')).length)
  }
  expect(leftCounts).toEqual([35, 25, 0])
})

it('delays producers, but no internal log, while a checkpoint is behind', async () => {
  const { directory, logs, create, holdSyncs, appendToAll } = await setUp(1, {}, 16 * 4096)
  const internal = await create('__internal')
  await Promise.all([appendFlushed(internal), appendToAll()])
  const { release } = holdSyncs(/\.log$/)
  const writing = appendFlushed(logs[0]!, 1).then(async () => {
    for (let count = 0; count < 100; count++) await appendToAll()
  })
  while (directory.wal.delayedCounts.get('checkpoint') === 0) await settled()
  await appendFlushed(internal)
  expect([...directory.wal.declinedCounts.values()].filter((count) => count > 0)).toEqual([])
  // When its extra share is used up too, it syncs its own segment.
  const internalWrites = (async () => {
    for (let count = 0; count < 20; count++) await appendFlushed(internal)
  })()
  while (directory.wal.declinedCounts.get('file-full') === 0) await settled()
  release()
  await Promise.all([writing, internalWrites])
})

it('returns a cached log to the WAL although it is written during each fsync', async () => {
  const { environment, directory, logs, holdSyncs, appendToAll } = await setUp(1, { durability: 'cached' })
  const log = logs[0]!
  await appendToAll()
  append(log, { valueBytes: 70_000 })
  for (let count = 0; count < 5; count++) {
    await settled()
    const { release } = holdSyncs(/\.log$/)
    environment.advance(100)
    await settled()
    append(log)
    await settled()
    release()
  }
  expect(directory.wal.declinedCounts.get('unsynced')).toBe(2)
})

it('spaces the rounds of many logs after a slow one, unless an internal log or a single writer waits', async () => {
  const { environment, directory, logs, create, holdSyncs, appendToAll } = await setUp(130)
  const internal = await create('__internal')
  await Promise.all([appendFlushed(internal), appendToAll()])
  await appendToAll()
  const { release } = holdSyncs(/\/wal\./)
  const slow = appendToAll()
  await settled()
  environment.advance(20)
  release()
  await slow
  await appendToAll()
  expect(directory.wal.delayedCounts.get('spacing')).toBe(0)

  const durableEnd = logs[0]!.durableEndOffset
  const spaced = appendToAll()
  await settled()
  expect(logs[0]!.durableEndOffset).toBe(durableEnd)
  environment.advance(4)
  await spaced
  await Promise.all([
    appendFlushed(logs[0]!),
    appendFlushed(logs[1]!),
    settled().then(() => appendFlushed(internal)),
  ])
  await appendFlushed(internal)
  for (let count = 0; count < 3; count++) await appendFlushed(logs[0]!)
})

it('writes the leader epoch files of a paced checkpoint in steps', async () => {
  const { disk, environment, directory, appendToAll } = await setUp(10)
  await appendToAll()
  let fileCount = 0
  disk.onOperation = ({ kind, path }) => {
    if (kind === 'rename' && path.includes('leader-epoch-checkpoint')) fileCount++
    return null
  }
  const done = directory.checkpoint(true)
  for (let step = 1; fileCount < 10; step++) {
    await settled()
    expect(fileCount).toBeLessThanOrEqual(step)
    environment.advance(20)
  }
  await advanceUntilSettled(environment, done)
})

/** Makes each segment sync take 900 ms, so that the syncs of 100 logs take 23 s. `run` calls `step` every 50 ms. */
function slowDown({ disk, environment }: Awaited<ReturnType<typeof setUp>>) {
  disk.delay = async ({ kind, path }) => {
    if (kind === 'sync' && path.endsWith('.log')) await sleep(environment, 900)
  }
  return async (ms: number, step: (elapsedMs: number) => unknown) => {
    for (let elapsedMs = 0; elapsedMs < ms; elapsedMs += 50) {
      await step(elapsedMs)
      await nextTurn()
      environment.advance(50)
    }
  }
}

it.each(['their first syncs', 'a checkpoint'])(
  'does not take logs that wait in line for %s for a hung disk',
  async (work) => {
    const opened = await setUp(100, {}, 4 * 4096)
    const { directory, logs, appendToAll, holdSyncs } = opened
    if (work === 'a checkpoint') await appendToAll()
    const run = slowDown(opened)
    await run(6000, (elapsedMs) => {
      expect(directory.health.isSlow).toBe(false)
      if (elapsedMs < 1000) for (const log of logs) append(log)
    })
    expect(logs.some((log) => log.durableEndOffset < log.endOffset)).toBe(true)
    holdSyncs(/./)
    await run(15_000, () => {})
    expect(directory.health.isStalled).toBe(true)
  },
)

it('keeps no record in the WAL for 60 s, although a checkpoint takes 23 s', async () => {
  const opened = await setUp(100, {}, 100 * 4096)
  const { disk, logs, appendToAll } = opened
  await appendToAll()
  const batches: Buffer[] = []
  await slowDown(opened)(150_000, async (elapsedMs) => {
    if (elapsedMs % 2000 !== 0) return
    batches.push(logs.map((log) => append(log, { timestamp: elapsedMs }))[0]!)
    const old = batches.at(-31)
    const paths = await listWalFiles(disk, '/data')
    expect(old !== undefined && paths.some((path) => disk.peek(path).includes(old))).toBe(false)
  })
})

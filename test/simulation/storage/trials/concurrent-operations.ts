import assert from 'node:assert/strict'
import { MemoryFileSystem } from '../../../../src/storage/files/memory-file-system.ts'
import { StorageError } from '../../../../src/storage/files/storage-error.ts'
import { settled } from '../../../support/runtime/wait.ts'
import { ExpectedState } from '../durability-checker.ts'
import { withTime } from '../workload.ts'
import { type Trial, variation } from './fault-scenario.ts'
import { LogModel, START_MS } from './log-model.ts'

const RUNS = 60
const LARGE_RUNS = 20
const MEGABYTE = 1_000_000
const RETENTION_MS = 1000

/**
 * Races appends, start offset changes, retention, checkpoints and deletion on one log with a slow disk. No
 * live record may be lost, and the directory must not fail.
 */
export const concurrentOperations: Trial = {
  name: 'concurrent operations on one log',
  async run(random) {
    for (let run = 0; run < RUNS; run++) {
      await variation(`retention during a start offset change ${run}`, () => raceRetention(random))
      await variation(`duplicate start offset change ${run}`, () => advanceStartTwice(random))
      await variation(`shutdown during a deletion ${run}`, () => deletedAndStopped(random))
    }
    for (let run = 0; run < LARGE_RUNS; run++)
      await variation(`segment roll during a checkpoint ${run}`, () => raceCheckpoint(random, run % 2 === 1))
    return 3 * RUNS + LARGE_RUNS
  },
}

/** Waits for a random number of event loop iterations. */
function randomDelay(random: () => number, countMax = 8): Promise<void> {
  return settled(Math.floor(random() * countMax))
}

async function raceRetention(random: () => number): Promise<void> {
  const model = new LogModel({
    config: { hasDeletePolicy: true, retentionMs: RETENTION_MS, segmentBytesMax: 400 },
  })
  const disk = new MemoryFileSystem()
  const { directory, log, producers } = await model.openAsLeader(disk)
  await model.write(log, producers, 5 + Math.floor(random() * 30))
  const expiredEnd = log.endOffset
  const requestedStart = Math.floor(random() * (expiredEnd + 1))
  disk.delay = () => randomDelay(random)
  const write = async (): Promise<void> => {
    for (let count = 0; count < 4; count++) {
      await randomDelay(random)
      await model.write(log, producers, 1 + Math.floor(random() * 12))
    }
  }
  await Promise.all([
    log.applyRetention(START_MS + (expiredEnd - 1) * 10 + RETENTION_MS + 1),
    randomDelay(random).then(() => log.advanceStartTo(requestedStart)),
    randomDelay(random).then(() => directory.checkpoint()),
    write(),
  ])
  assert.equal(directory.failure, null)
  assert.equal(log.startOffset, expiredEnd, 'the log does not start at the first unexpired offset')
  await model.checkReads(log, false)
}

/** Cuts power as soon as one of two identical requests is acknowledged. */
async function advanceStartTwice(random: () => number): Promise<void> {
  const model = new LogModel()
  const disk = new MemoryFileSystem()
  const { log, producers } = await model.openAsLeader(disk)
  await model.write(log, producers, 20)
  disk.delay = () => randomDelay(random)
  await Promise.race([log.advanceStartTo(5), randomDelay(random).then(() => log.advanceStartTo(5))])
  const reopened = await model.open(disk.crash())
  assert.equal(reopened.log!.startOffset, 5, 'an acknowledged start offset was lost')
}

/** Fails a deletion with ENOSPC, once or until shutdown. Afterwards the log must be intact or absent. */
async function deletedAndStopped(random: () => number): Promise<void> {
  const model = new LogModel()
  const disk = new MemoryFileSystem()
  const run = { fileSystem: disk, environment: model.environment, expected: new ExpectedState() }
  const { directory, log, producers } = await model.openAsLeader(disk)
  await model.write(log, producers, 20)
  disk.delay = ({ kind, path }) => randomDelay(random, kind === 'rename' && path === '/data/t-0' ? 200 : 4)
  let failuresLeft = random() < 0.5 ? 1 : Number.POSITIVE_INFINITY
  disk.onOperation = ({ kind, path }) =>
    kind === 'rename' && path === '/data/t-0' && failuresLeft-- > 0 ? 'no-space' : null
  const deletion = directory.deletePartition(log).catch((error: unknown) => {
    if (!(error instanceof StorageError)) throw error
  })
  await randomDelay(random, 60)
  await withTime(run, Promise.all([deletion, directory.close()]))
  assert.equal(directory.failure, null)
  const reopened = await model.open(disk.kill())
  assert(reopened.log === undefined || reopened.log.damage === null, 'the log was partially deleted')
}

/**
 * Races a checkpoint with a segment roll or a deletion. The batches are large enough to require a producer
 * snapshot.
 */
async function raceCheckpoint(random: () => number, isDeleted: boolean): Promise<void> {
  const model = new LogModel({ config: { segmentBytesMax: 6 * MEGABYTE } })
  const disk = new MemoryFileSystem()
  const { directory, log, producers } = await model.openAsLeader(disk)
  model.append(log, producers, 5, MEGABYTE)
  disk.delay = () => randomDelay(random)
  const checkpoint = directory.checkpoint()
  await randomDelay(random)
  if (isDeleted) await directory.deletePartition(log)
  else {
    model.append(log, producers, 3, MEGABYTE)
    await log.flushAll()
  }
  await checkpoint
  assert.equal(directory.failure, null)
}

import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { systemEnvironment } from '../../src/base/environment.ts'
import { silentLogger } from '../../src/base/logger.ts'
import { createProducerHooks } from '../../src/broker/partition/producer-state-log-hooks.ts'
import { batchBytes, stampBatch } from '../../src/protocol/record-batch.ts'
import { encodeBatch } from '../../src/protocol/records.ts'
import { LogCompactor } from '../../src/storage/compaction/log-compactor.ts'
import { DataDirectory } from '../../src/storage/directory/data-directory.ts'
import { nodeFileSystem } from '../../src/storage/files/node-file-system.ts'
import { statFileSystem } from '../../src/storage/files/statfs.ts'
import { DEFAULT_LOG_CONFIG } from '../../src/storage/log/log-config.ts'
import { TailCache } from '../../src/storage/log/tail-cache.ts'
import { defineHarness } from '../harness/define-harness.ts'
import { decimal, integer, text, type Values } from '../harness/options.ts'
import { startTerm } from '../support/fixtures/storage.ts'
import { until } from '../support/runtime/wait.ts'

const MIB = 1024 * 1024
const GB = 1e9
const RECORDS = 1000
const VALUE_BYTES = 900
const CHUNK_BYTES = 8 * MIB

const OPTIONS = {
  gigabytes: decimal('the data size', 10),
  directory: text('the parent directory of the data', tmpdir()),
  keys: integer('the number of distinct keys', 2_000_000),
  memory: decimal('the size of the key map in MiB', 16),
}

export const harness = defineHarness({
  details: `Needs disk space for twice --gigabytes.`,
  options: OPTIONS,
  run,
})

async function writeLog(options: Values<typeof OPTIONS>) {
  const bytes = options.gigabytes * GB
  const keyCount = options.keys
  const { bavail, bsize } = await statFileSystem(options.directory)
  if (bavail * bsize < 2.2 * bytes)
    throw new Error(`not enough disk space in ${options.directory}: twice the data size is required`)

  const path = await mkdtemp(join(options.directory, 'millrace-scale-'))
  const { producers, hooks } = createProducerHooks()
  const directory = await DataDirectory.open({
    path,
    fileSystem: nodeFileSystem,
    environment: systemEnvironment,
    logger: silentLogger,
    nodeId: 1,
    clusterId: null,
    tailCache: new TailCache(16 * MIB),
    configOf: () => ({
      ...DEFAULT_LOG_CONFIG,
      segmentBytesMax: Math.min(DEFAULT_LOG_CONFIG.segmentBytesMax, Math.floor(bytes / 4)),
      durability: 'cached',
      hasDeletePolicy: false,
      fileDeleteDelayMs: 0,
    }),
    hooksOf: () => hooks,
  })
  const log = await directory.createPartition({
    topic: 'large',
    topicId: '\0'.repeat(16) as never,
    partition: 0,
    replicaId: '1',
    voters: ['1'],
  })
  await directory.journal.durable(startTerm(log, 1))

  console.log(`writing ${options.gigabytes} GB of ${keyCount} keys to ${path}`)
  const value = Buffer.alloc(VALUE_BYTES, 'value ')
  let written = 0
  // A large stride visits all keys and gives adjacent records unrelated keys.
  let key = 0
  while (written < bytes) {
    const records = Array.from({ length: RECORDS }, () => {
      key = (key + 7_368_787) % keyCount
      return { timestamp: Date.now(), key: Buffer.from(`key-${key}`), value }
    })
    const batch = encodeBatch({ records })
    stampBatch(batch, 0, log.endOffset, 1)
    log.append(batch)
    written += batchBytes(batch, 0)
    await until(() => log.queuedBytes <= CHUNK_BYTES)
  }
  await log.flushAll()
  log.highWatermark = log.endOffset
  return { path, directory, log, producers }
}

async function run(options: Values<typeof OPTIONS>): Promise<void> {
  const { path, directory, log, producers } = await writeLog(options)
  const compaction = new LogCompactor(log)
  const candidate = await compaction.findCandidate({
    limitOffset: log.endOffset,
    nowMs: Date.now(),
    lagMsMin: 0,
    lagMsMax: Number.POSITIVE_INFINITY,
  })
  if (candidate === null) throw new Error('there is nothing to compact: a log needs more than one segment')
  const delays = monitorEventLoopDelay({ resolution: 1 })
  const before = process.memoryUsage()
  let residentMax = before.rss
  const watch = setInterval(() => {
    residentMax = Math.max(residentMax, process.memoryUsage().rss)
  }, 100)
  const sizeBefore = log.sizeBytes
  delays.enable()
  const startMs = performance.now()
  const result = await compaction.run({
    endOffset: candidate.endOffset,
    nowMs: Date.now(),
    deleteRetentionMs: 0,
    offsetMapBytesMax: options.memory * MIB,
    bytesPerSecondMax: Number.POSITIVE_INFINITY,
    isLastOfProducer: (buffer, position) => producers.isLastOfProducer(buffer, position),
    isStopped: () => false,
    persistCleanedEnd: () => directory.persistCleanedEnds(),
  })
  const seconds = (performance.now() - startMs) / 1000
  delays.disable()
  clearInterval(watch)
  const ms = (ns: number): string => (ns / 1e6).toFixed(1)
  console.log(`before: ${(sizeBefore / GB).toFixed(2)} GB; after: ${(log.sizeBytes / GB).toFixed(2)} GB`)
  console.log(
    `passes ${result?.passes}, read ${((result?.readBytes ?? 0) / GB).toFixed(1)} GB, ` +
      `written ${((result?.writtenBytes ?? 0) / GB).toFixed(1)} GB, ${seconds.toFixed(0)} s`,
  )
  console.log(
    `memory: ${Math.round(before.rss / MIB)} MiB before, at most ${Math.round(residentMax / MIB)} MiB`,
  )
  console.log(
    `event loop delay: p99 ${ms(delays.percentile(99))} ms, p99.9 ${ms(delays.percentile(99.9))} ms, at most ${ms(delays.max)} ms`,
  )
  await directory.close()
  await rm(path, { recursive: true, force: true })
}

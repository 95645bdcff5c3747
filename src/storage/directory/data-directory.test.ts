import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import {
  append,
  appendFlushed,
  baseOffsets,
  openAsLeader,
  openDirectory,
  openTestLog,
  readAll,
  readBytes,
  startTerm,
  TOPIC_ID,
  USES_WAL,
} from '../../../test/support/fixtures/storage.ts'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import { settled } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { uuidToString } from '../../base/uuid.ts'
import { replicaIdOf } from '../../raft/model/replica-id.ts'
import { MemoryFileSystem } from '../files/memory-file-system.ts'
import { nodeFileSystem } from '../files/node-file-system.ts'
import { parseLeaderEpochCheckpoint, parseMetaProperties, parseOffsetCheckpoint } from './checkpoint-files.ts'

function readText(fileSystem: MemoryFileSystem, path: string): string {
  return fileSystem.peek(path).toString('utf8')
}

describe('DataDirectory identity', () => {
  it('writes meta.properties once and keeps its IDs across restarts', async () => {
    const fileSystem = new MemoryFileSystem()
    const first = await openDirectory(fileSystem)
    const meta = parseMetaProperties(readText(fileSystem, '/data/meta.properties'))
    expect(meta).toEqual({
      clusterId: first.clusterId,
      nodeId: 1,
      directoryId: uuidToString(first.directoryId),
    })
    await first.close()
    const second = await openDirectory(fileSystem.crash(), { clusterId: first.clusterId })
    expect([second.clusterId, second.directoryId]).toEqual([first.clusterId, first.directoryId])
  })

  it('rejects a different node ID or cluster ID', async () => {
    const fileSystem = new MemoryFileSystem()
    await (await openDirectory(fileSystem, { clusterId: 'ours' })).close()
    await expect(openDirectory(fileSystem, { nodeId: 2 })).rejects.toMatchObject({ kind: 'mismatch' })
    await expect(openDirectory(fileSystem, { clusterId: 'theirs' })).rejects.toMatchObject({
      kind: 'mismatch',
    })
    await (await openDirectory(fileSystem, { clusterId: 'ours' })).close()
  })

  it('explains how to restore the lost meta.properties of a cluster member', async () => {
    const fileSystem = new MemoryFileSystem()
    const directory = await openDirectory(fileSystem, { clusterId: 'ours', nodeId: 3 })
    const directoryId = uuidToString(directory.directoryId)
    const replicaId = replicaIdOf(3, directory.directoryId, 1)
    const voters = [replicaId, '1']
    await directory.createPartition({ topic: 't', topicId: TOPIC_ID, partition: 0, replicaId, voters })
    await directory.close()
    await fileSystem.unlink('/data/meta.properties')
    const message = expect.stringMatching(`node.id=3, directory.id=${directoryId}, and the cluster.id`)
    for (const nodeId of [1, 3])
      await expect(openDirectory(fileSystem, { nodeId })).rejects.toMatchObject({
        kind: 'mismatch',
        message,
      })
  })

  it('rejects a second process and reports the PID of the lock holder', async () => {
    const fileSystem = new MemoryFileSystem()
    const directory = await openDirectory(fileSystem, { processId: 4711 })
    await expect(openDirectory(fileSystem)).rejects.toMatchObject({
      kind: 'locked',
      message: expect.stringMatching(/\/data.*4711/),
    })
    await directory.close()
    await (await openDirectory(fileSystem)).close()
  })

  it('reports a malformed meta.properties as corrupt instead of reinitializing', async () => {
    const fileSystem = new MemoryFileSystem()
    fileSystem.poke('/data/meta.properties', 0, Buffer.from('gibberish'))
    await expect(openDirectory(fileSystem)).rejects.toMatchObject({ kind: 'corrupt' })
  })
})

describe('DataDirectory partitions', () => {
  it('creates a partition durably and rejects duplicates', async () => {
    const fileSystem = new MemoryFileSystem()
    const directory = await openDirectory(fileSystem)
    const spec = { topic: 'a.b-c_1', topicId: TOPIC_ID, partition: 3, replicaId: '1', voters: ['1'] }
    const [log, again] = await Promise.allSettled([
      directory.createPartition(spec),
      directory.createPartition(spec),
    ])
    expect(log.status).toBe('fulfilled')
    expect(again).toMatchObject({ status: 'rejected', reason: { kind: 'exists' } })
    await expect(directory.createPartition(spec)).rejects.toMatchObject({ kind: 'exists' })
    const next = await openDirectory(fileSystem.crash())
    expect([...next.logs.keys()]).toEqual(['a.b-c_1-3'])
    expect(next.get('a.b-c_1', 3)).toMatchObject({ topicId: TOPIC_ID, startOffset: 0, endOffset: 0 })
    expect(next.get('a.b-c_1', 3)!.marks.list()).toEqual([
      { term: 0, minor: 0, startOffset: 0, voters: ['1'], oldVoters: null },
    ])
  })

  it('does not resurrect a deleted partition after a crash', async () => {
    const environment = new ManualEnvironment()
    const { fileSystem, directory, log } = await openTestLog({
      environment,
      config: { fileDeleteDelayMs: 100 },
    })
    await appendFlushed(log)
    await directory.deletePartition(log)
    expect([directory.logs.size, log.appendRejection()]).toEqual([0, 'closed'])
    expect(
      (await fileSystem.list('/data')).filter((name) => /^t-0\.[0-9a-f]{32}-delete$/.test(name)).length,
    ).toBe(1)
    environment.advance(100)
    await settled()
    expect((await fileSystem.list('/data')).filter((name) => name.startsWith('t-0')).length).toBe(0)
    const created = await directory.createPartition({
      topic: 't',
      topicId: TOPIC_ID,
      partition: 0,
      replicaId: '1',
      voters: ['1'],
    })
    expect(created.endOffset).toBe(0)
    const next = await openDirectory(fileSystem.crash())
    expect(next.get('t', 0)!.endOffset).toBe(0)
  })

  it.each([
    ['rename', 'no-space'],
    ['sync-directory', 'no-descriptors'],
    ['remove-directory', 'no-descriptors'],
  ] as const)('completes a deletion after %s fails from resource exhaustion', async (kind, fault) => {
    const environment = new ManualEnvironment()
    const { fileSystem, directory, log } = await openTestLog({
      environment,
      config: { fileDeleteDelayMs: 100 },
    })
    await appendFlushed(log)
    fileSystem.onOperation = (operation) => (operation.kind === kind ? fault : null)
    const deleted = directory.deletePartition(log)
    await settled()
    environment.advance(1000)
    await settled()
    expect(directory.failure).toBeNull()
    fileSystem.onOperation = null
    environment.advance(1000)
    await deleted
    await directory.close()
    expect((await openDirectory(fileSystem.crash())).logs.size).toBe(0)
  })

  it('completes a deletion that is in progress on close', async () => {
    const { fileSystem, directory, log } = await openTestLog()
    await appendFlushed(log)
    let rename: () => void = () => {}
    fileSystem.delay = ({ kind }) =>
      kind === 'rename'
        ? new Promise((resolve) => {
            rename = resolve
          })
        : Promise.resolve()
    const deletion = directory.deletePartition(log)
    await settled()
    const renameLog = rename
    fileSystem.delay = () => Promise.resolve()
    const closed = directory.close()
    await settled()
    renameLog()
    await Promise.all([deletion, closed])
    expect((await openDirectory(fileSystem.crash())).logs.size).toBe(0)
  })

  it('marks a partition as damaged if it is in the journal but its directory is missing', async () => {
    const { fileSystem, directory } = await openTestLog()
    await directory.close()
    const next = fileSystem.kill()
    await next.removeDirectory('/data/t-0')
    const log = (await openDirectory(next)).get('t', 0)!
    expect([log.appendRejection(), log.damage?.kind, await next.stat('/data/t-0')]).toEqual([
      'damaged',
      'missing',
      null,
    ])
  })

  it('waits on close for pending creations and deletions, and rejects new ones', async () => {
    const fileSystem = new MemoryFileSystem()
    const directory = await openDirectory(fileSystem)
    const create = (partition: number) =>
      directory.createPartition({ topic: 't', topicId: TOPIC_ID, partition, replicaId: '1', voters: ['1'] })
    const logs = [await create(0), await create(1)]
    let resume = () => {}
    const gate = new Promise<void>((resolve) => {
      resume = resolve
    })
    fileSystem.delay = ({ kind }) => (kind === 'rename' ? gate : Promise.resolve())
    const changes = [directory.deletePartition(logs[0]!), create(2)]
    await settled()
    const closed = directory.close()
    await settled()
    await expect(directory.deletePartition(logs[1]!)).rejects.toMatchObject({ kind: 'io' })
    await expect(create(3)).rejects.toMatchObject({ kind: 'io' })
    resume()
    await closed
    const [deleted, created] = await Promise.allSettled(changes)
    expect([deleted!.status, created!.status, directory.failure]).toEqual(['fulfilled', 'rejected', null])
    fileSystem.delay = () => Promise.resolve()
    const again = await openDirectory(fileSystem.kill())
    expect([...again.logs.keys()]).toEqual(['t-1', 't-2'])
    expect(again.journal.wasCleanShutdown).toBe(true)
  })

  it('creates and deletes a partition with a 249-character topic name', async () => {
    const fileSystem = new MemoryFileSystem()
    const directory = await openDirectory(fileSystem)
    const topic = 'x'.repeat(249)
    const log = await directory.createPartition({
      topic,
      topicId: TOPIC_ID,
      partition: 0,
      replicaId: '1',
      voters: ['1'],
    })
    const names = await fileSystem.list('/data')
    expect(names).toContain(`${topic}-0`)
    let renamed = false
    fileSystem.onOperation = ({ kind }) => {
      if (kind === 'rename') renamed = true
      return renamed && kind === 'write' ? 'io' : null
    }
    await expect(directory.deletePartition(log)).rejects.toMatchObject({ kind: 'io' })
    const next = await openDirectory(fileSystem.crash())
    expect(next.logs.size).toBe(0)
  })
})

describe('Kafka checkpoint files', () => {
  // While the write-ahead log has records, a checkpoint is spread over time.
  it.skipIf(USES_WAL)('are written at every checkpoint and on close', async () => {
    const environment = new ManualEnvironment()
    const { fileSystem, directory, log } = await openTestLog({ environment, checkpointMs: 1000 })
    await appendFlushed(log, 10)
    log.highWatermark = 10
    await log.advanceStartTo(4)
    await directory.journal.durable(startTerm(log, 6))
    environment.advance(1000)
    await settled()
    const offsets = (name: string): unknown => parseOffsetCheckpoint(readText(fileSystem, `/data/${name}`))
    const entry = (offset: number): unknown => [{ topic: 't', partition: 0, offset }]
    expect(offsets('recovery-point-offset-checkpoint')).toEqual(entry(10))
    expect(offsets('log-start-offset-checkpoint')).toEqual(entry(4))
    expect(offsets('replication-offset-checkpoint')).toEqual(entry(10))
    expect(parseLeaderEpochCheckpoint(readText(fileSystem, '/data/t-0/leader-epoch-checkpoint'))).toEqual([
      { epoch: 1, startOffset: 0 },
    ])
    append(log)
    await directory.close()
    expect(offsets('recovery-point-offset-checkpoint')).toEqual(entry(11))
  })
})

describe('DataDirectory on a real disk', () => {
  it('appends, reads, locks and reopens', async () => {
    const path = testDirectory()
    const config = { segmentBytesMax: 5000, indexIntervalBytes: 500 }
    let directory = await openDirectory(nodeFileSystem, { path, config })
    const log = await openAsLeader(directory)
    const batches: Buffer[] = []
    for (let index = 0; index < 200; index++) {
      batches.push(append(log, { valueBytes: (index * 31) % 400 }))
      if (index % 20 === 0) await log.flushAll()
    }
    await log.flushAll()
    expect((await readAll(log, 3000)).equals(Buffer.concat(batches))).toBe(true)
    const first = await readFile(join(path, 't-0', '00000000000000000000.log'))
    expect(first.equals(Buffer.concat(batches).subarray(0, first.length))).toBe(true)
    await expect(openDirectory(nodeFileSystem, { path, config })).rejects.toMatchObject({ kind: 'locked' })
    await directory.close()
    directory = await openDirectory(nodeFileSystem, { path, config })
    expect(directory.recoveryReports[0]!.outcome).toBe('clean')
    const again = directory.get('t', 0)!
    expect((await readAll(again, 3000)).equals(Buffer.concat(batches))).toBe(true)
    const { bytes, isFromFile } = await readBytes(again, 150, 1000)
    expect([baseOffsets(bytes)[0], isFromFile]).toEqual([150, true])
    await directory.close()
  })
})

it.each(['truncated', 'reset', 'truncated on a full disk'])(
  'deletes a log safely at any point while it is being %s',
  async (scenario) => {
    for (let iterations = 0, isDone = false; !isDone; iterations++) {
      const fileSystem = new MemoryFileSystem()
      const directory = await openDirectory(fileSystem)
      const spec = { topic: 't', topicId: TOPIC_ID, partition: 0, replicaId: '1', voters: ['1', '2', '3'] }
      const log = await directory.createPartition(spec)
      startTerm(log, 1, spec.voters)
      await appendFlushed(log, 1, { records: 3 })
      if (scenario === 'truncated on a full disk') fileSystem.capacityBytes = fileSystem.usedBytes()
      for (const _ of ['kept', 'truncated']) append(log, { records: 3 })
      const mark = log.marks.last()
      const change =
        scenario === 'reset'
          ? log.replica.resetTo(mark, 20)
          : log.replica.truncateTo({ term: 1, minor: 0, offset: 6 })
      const ended = change.catch(() => {})
      await settled(iterations)
      isDone = !log.replica.isTruncating || iterations === 30
      await directory.deletePartition(log)
      await ended
      expect(directory.failure, `after ${iterations} event loop iterations`).toBeNull()
      await directory.close()
    }
  },
)

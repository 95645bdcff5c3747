import assert from 'node:assert/strict'
import { ManualEnvironment } from '../../../../src/base/environment.ts'
import { type DiskOperation, MemoryFileSystem } from '../../../../src/storage/files/memory-file-system.ts'
import { MemoryBroker } from '../../../support/brokers/memory-broker.ts'
import { batchOf, fetchOne, produce } from '../../../support/clients/kafka-request-helpers.ts'
import { advanceUntilSettled, nextTurn } from '../../../support/runtime/wait.ts'
import { failOnUncaught, type Trial, variation } from './fault-scenario.ts'

function settled<T>(environment: ManualEnvironment, promise: Promise<T>): Promise<T> {
  return advanceUntilSettled(environment, promise, { stepMs: 20, turnsMax: 20_000 })
}

/** Checks that a broker with clients survives disk faults without an uncaught error. */
export const brokerFaults: Trial = {
  name: 'disk faults in a running broker',
  async run() {
    let count = 0
    for (const kind of ['read', 'open'] as const)
      for (const fault of ['io', 'no-descriptors'] as const) {
        await variation(`${kind}: ${fault}`, () => failOnUncaught(() => failedReads(kind, fault)))
        count++
      }
    for (const byte of [8, 16, 23]) {
      await variation(`byte ${byte} of a header`, () => failOnUncaught(() => corruptHeader(byte)))
      count++
    }
    await variation('half of a log is zeroed', () => failOnUncaught(halfZeroedLog))
    await variation('a metadata fsync takes 8 s', () => failOnUncaught(slowMetadata))
    await variation('no disk space for a new topic', () => failOnUncaught(noSpaceForTopic))
    await variation('killed before the files of a deleted topic are removed', () =>
      failOnUncaught(deletedAndKilled),
    )
    return count + 4
  },
}

async function startWithRecords(
  fileSystem: MemoryFileSystem,
  environment: ManualEnvironment,
): Promise<MemoryBroker> {
  const settings = { 'log.segment.bytes': '1048576', 'log.scrub.interval.ms': '-1' }
  const broker = await MemoryBroker.start(settings, { fileSystem, environment })
  const client = await broker.connect()
  for (const topic of ['t', 'u']) await settled(environment, broker.createTopic(client, topic))
  for (let index = 0; index < 20; index++) await produce(client, 't', batchOf(['v'.repeat(100_000)]))
  return broker
}

async function failedReads(kind: DiskOperation['kind'], fault: 'io' | 'no-descriptors'): Promise<void> {
  const environment = new ManualEnvironment({ wallMs: Date.now() })
  const fileSystem = new MemoryFileSystem()
  const broker = await startWithRecords(fileSystem, environment)
  await settled(environment, broker.restart())
  fileSystem.onOperation = (operation) =>
    operation.kind === kind && /t-0\/\d+\.log$/.test(operation.path) ? fault : null
  for (let round = 0; round < 3; round++) {
    const client = await broker.connect()
    await settled(environment, fetchOne(client, 't', { fetchOffset: 0 })).catch(() => {})
    const other = await broker.connect()
    assert.equal((await settled(environment, produce(other, 'u', batchOf(['x'])))).errorCode, 0)
  }
  fileSystem.onOperation = null
  const client = await broker.connect()
  assert.equal((await settled(environment, fetchOne(client, 't', { fetchOffset: 0 }))).errorCode, 0)
  await settled(environment, broker.stop())
}

async function corruptHeader(byte: number): Promise<void> {
  const environment = new ManualEnvironment({ wallMs: Date.now() })
  const fileSystem = new MemoryFileSystem()
  const broker = await startWithRecords(fileSystem, environment)
  await settled(environment, broker.stop())
  const path = '/data/t-0/00000000000000000000.log'
  const bytes = fileSystem.peek(path)
  let at = 0
  for (let index = 0; index < 4; index++) at += 12 + bytes.readInt32BE(at + 8)
  fileSystem.poke(path, at + byte, Buffer.from([bytes[at + byte]! ^ 0x40]))
  for (const snapshot of await fileSystem.list('/data/t-0'))
    if (snapshot.endsWith('.snapshot')) await fileSystem.unlink(`/data/t-0/${snapshot}`)
  for (let start = 0; start < 2; start++) {
    await settled(environment, broker.restart())
    const client = await broker.connect()
    const request = { fetchOffset: 4, partitionMaxBytes: 1 }
    const { errorCode } = await settled(environment, fetchOne(client, 't', request))
    assert.notEqual(errorCode, 0, 'a corrupt batch was silently skipped')
    assert.equal((await settled(environment, produce(client, 'u', batchOf(['x'])))).errorCode, 0)
    await settled(environment, broker.stop())
  }
}

async function halfZeroedLog(): Promise<void> {
  const environment = new ManualEnvironment({ wallMs: Date.now() })
  let fileSystem = new MemoryFileSystem()
  let broker = await startWithRecords(fileSystem, environment)
  for (let index = 0; index < 10; index++)
    await produce(await broker.connect(), 'u', batchOf(['acknowledged']))
  for (let turn = 0; turn < 50; turn++) {
    await nextTurn()
    environment.advance(100)
  }
  fileSystem = fileSystem.kill()
  const path = '/data/u-0/00000000000000000000.log'
  const bytes = fileSystem.peek(path)
  fileSystem.poke(path, bytes.length / 2, Buffer.alloc(bytes.length / 2))
  for (let start = 0; start < 3; start++) {
    broker = await settled(environment, MemoryBroker.start({}, { fileSystem, environment }))
    const response = await settled(
      environment,
      produce(await broker.connect(), 'u', batchOf(['of a new offset'])),
    )
    assert.notEqual(response.errorCode, 0, `offset ${response.baseOffset} was assigned twice`)
    fileSystem = fileSystem.kill()
  }
}

async function slowMetadata(): Promise<void> {
  const environment = new ManualEnvironment({ wallMs: Date.now() })
  const fileSystem = new MemoryFileSystem()
  const broker = await startWithRecords(fileSystem, environment)
  const blockedSyncs: (() => void)[] = []
  fileSystem.delay = ({ kind, path }) =>
    kind === 'sync' && path.includes('__millrace_metadata')
      ? new Promise((resolve) => blockedSyncs.push(resolve))
      : Promise.resolve()
  await settled(environment, broker.createTopic(await broker.connect(), 'slow')).catch(() => {})
  environment.advance(3000)
  fileSystem.delay = () => Promise.resolve()
  for (const resume of blockedSyncs) resume()
  await settled(environment, broker.createTopic(await broker.connect(), 'after'))
  await waitUntilWritable(environment, broker, 'slow')
  await settled(environment, broker.stop())
}

async function noSpaceForTopic(): Promise<void> {
  const environment = new ManualEnvironment({ wallMs: Date.now() })
  const fileSystem = new MemoryFileSystem()
  const broker = await startWithRecords(fileSystem, environment)
  fileSystem.onOperation = ({ kind, path }) =>
    kind === 'write' && path.includes('/new-') ? 'no-space' : null
  await settled(environment, broker.createTopic(await broker.connect(), 'new')).catch(() => {})
  fileSystem.onOperation = null
  await waitUntilWritable(environment, broker, 'new')
  await settled(environment, broker.stop())
}

/**
 * Kills the broker during a topic deletion. Startup must finish the deletion, even if the topic was
 * recreated.
 */
async function deletedAndKilled(): Promise<void> {
  const environment = new ManualEnvironment({ wallMs: Date.now() })
  const fileSystem = new MemoryFileSystem()
  const broker = await startWithRecords(fileSystem, environment)
  fileSystem.delay = ({ kind, path }) =>
    kind === 'rename' && path === '/data/t-0' ? new Promise(() => {}) : Promise.resolve()
  const request = { topics: [], topicNames: ['t'], timeoutMs: 1000 }
  await settled(environment, (await broker.connect()).call('DeleteTopics', 5, request))
  await settled(environment, broker.createTopic(await broker.connect(), 't')).catch(() => {})
  const restarted = await settled(
    environment,
    MemoryBroker.start({}, { fileSystem: fileSystem.kill(), environment }),
  )
  await waitUntilWritable(environment, restarted, 't')
  const { highWatermark } = await settled(
    environment,
    fetchOne(await restarted.connect(), 't', { fetchOffset: 0 }),
  )
  assert.equal(highWatermark, 1, 'the old records are in the new topic')
  await settled(environment, restarted.stop())
}

/** Retries a produce request while advancing the clock, and fails if none succeeds. */
async function waitUntilWritable(
  environment: ManualEnvironment,
  broker: MemoryBroker,
  topic: string,
): Promise<void> {
  const client = await broker.connect()
  for (let attempt = 0; attempt < 50; attempt++) {
    const { errorCode } = await settled(environment, produce(client, topic, batchOf(['x'])))
    if (errorCode === 0) return
    environment.advance(2000)
  }
  assert.fail(`${topic} never became writable`)
}

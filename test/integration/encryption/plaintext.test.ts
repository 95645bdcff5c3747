import { Redis } from 'ioredis'
import { expect, it, onTestFinished } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { SEGMENT_NAME } from '../../../src/storage/encryption/encrypted-file-system.ts'
import { baseName } from '../../../src/storage/files/file-names.ts'
import { wrapFile } from '../../../src/storage/files/file-system.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { requestErasure, untilErased } from '../../support/fixtures/erasure.ts'
import { startServiceCluster } from '../../support/fixtures/service-erasure.ts'
import { filesWithMarker } from '../../support/runtime/find-marker.ts'
import { IS_FULL_SIZE, sized } from '../../support/runtime/test-size.ts'

const MARKER = 'x-personal-data'
const SETTINGS = {
  'log.encryption.key.file': '/etc/key',
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': 'User:ANONYMOUS',
}

/** Returns a disk with a key file, and all bytes that are ever written to it, by path. */
function recordingDisk(): { disk: MemoryFileSystem; written: Map<string, string> } {
  const disk = new MemoryFileSystem()
  disk.poke('/etc/key', 0, Buffer.from(Buffer.alloc(32, 1).toString('hex')))
  const written = new Map<string, string>()
  const open = disk.open.bind(disk)
  disk.open = async (path, mode) => {
    const file = await open(path, mode)
    const recorded = (method: 'write' | 'writeSynced') => (buffers: readonly Buffer[], position: number) => {
      written.set(path, (written.get(path) ?? '') + Buffer.concat(buffers).toString('latin1'))
      return file[method](buffers, position)
    }
    return wrapFile(file, { write: recorded('write'), writeSynced: recorded('writeSynced') })
  }
  return { disk, written }
}

it('never writes user data to the disk in plain text', async () => {
  const { fixture, call } = await startServiceCluster(0)
  const { disk, written } = recordingDisk()
  const member = await fixture.join(SETTINGS, disk)
  const { broker } = member.broker
  const once = { 'idempotency-key': MARKER }
  const record = { key: MARKER, value: MARKER, headers: [{ key: MARKER, value: MARKER }] }
  await call('POST', 'topics', { name: 't' })
  await call('POST', 'topics', { name: 'later', configs: { 'delayed.target': 't' } })
  await call('POST', 'topics/t/records', record, once)
  await call('POST', 'topics/t/records', { key: 'erased', value: MARKER })
  await call('POST', 'topics/later/records', { ...record, headers: { 'deliver-after': '30d' } })
  const row = { id: '1', kind: 'record', target: 't', body: JSON.stringify(record) }
  await call('POST', `outboxes/outbox-${MARKER}/batches/0/close`, {})
  await call('POST', `outboxes/outbox-${MARKER}/batches/1`, { rows: [row] })
  await call('PUT', 'queues/q', {})
  await call('POST', 'queues/q/jobs', { payload: MARKER, deduplication_id: MARKER }, once)
  await call('POST', 'counters/web', { name: MARKER, by: 7 }, once)
  await call('PUT', 'limits/login', { limit: 3, window: '1d' })
  await call('PUT', `limits/login/overrides/${MARKER}`, { limit: 2 })
  await call('POST', 'limit-checks', { name: 'login', key: MARKER })
  await call('PUT', `locks/${MARKER}`, { owner: MARKER, ttl_ms: 600_000 })
  await call('PUT', `webhooks/${MARKER}`, { url: `http://127.0.0.1:1/${MARKER}`, topics: ['t'] })
  // A full run has more timers than one block of the spill file holds.
  for (let page = 0; page < sized(1, 6); page++) {
    const definition = { pattern: '0 0 29 2 *', target: { queue: 'q' } }
    const schedules = Array.from({ length: sized(2, 200) }, (_, index) => ({
      id: `${MARKER}-${page}-${index}`,
      ...definition,
    }))
    await call('POST', 'schedules', { schedules })
  }
  await call('POST', 'users', { name: MARKER, password: MARKER })
  const rule = {
    resourceType: 2,
    resourceName: MARKER,
    resourcePatternType: 3,
    operation: 3,
    permissionType: 3,
  }
  const creations = [{ ...rule, principal: `User:${MARKER}`, host: '*' }]
  const { results } = await fixture.cluster.done(member.client.call('CreateAcls', 3, { creations }))
  expect(results[0]!.errorCode).toBe(0)
  const redis = new Redis(broker.resp!.port, '127.0.0.1', { retryStrategy: () => null })
  onTestFinished(() => redis.disconnect())
  await fixture.eventually(() => redis.set(MARKER, MARKER).catch(String), 'OK')
  const partitions = [
    { partitionIndex: 0, committedOffset: 1, committedLeaderEpoch: -1, committedMetadata: MARKER },
  ]
  const commit = {
    groupId: MARKER,
    generationIdOrMemberEpoch: -1,
    memberId: '',
    groupInstanceId: null,
    retentionTimeMs: -1,
    topics: [{ name: 't', topicId: ZERO_UUID, partitions }],
  }
  await fixture.cluster.done(
    member.client.call('FindCoordinator', 2, { key: MARKER, keyType: 0, coordinatorKeys: [] }),
  )
  await fixture.eventually(
    async () => (await member.client.call('OffsetCommit', 8, commit)).topics[0]!.partitions[0]!.errorCode,
    0,
  )
  await untilErased(fixture, await requestErasure(fixture, ['erased']))
  if (IS_FULL_SIZE) await fixture.eventually(async () => written.has('/data/.timer-spill'), true)
  await fixture.stop(member)

  const decrypted = await filesWithMarker(broker.encryption!.fileSystem, '/data', MARKER)
  expect([...new Set(decrypted.map((path) => /([^/]+)-\d+\//.exec(path)![1]))].sort()).toMatchInlineSnapshot(`
    [
      "__audit",
      "__consumer_offsets",
      "__millrace_counters",
      "__millrace_jobs",
      "__millrace_keyspace",
      "__millrace_locks",
      "__millrace_metadata",
      "__millrace_rate_limiter",
      "__millrace_relay",
      "__millrace_scheduler",
      "__millrace_webhooks",
      "later",
      "t",
    ]
  `)
  expect(decrypted.filter((path) => !SEGMENT_NAME.test(baseName(path)))).toEqual([])
  expect([...written.keys()]).toContain('/data/t-0/00000000000000000000.log.cleaned')
  expect([...written].filter(([, bytes]) => bytes.includes(MARKER)).map(([path]) => path)).toEqual([])
})

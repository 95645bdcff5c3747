import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { Snapshot } from '../../../sdk/javascript/src/generated/paths.ts'
import { uuidToString } from '../../../src/base/uuid.ts'
import { METADATA_TOPIC, METADATA_TOPIC_ID } from '../../../src/broker/metadata/internal-topics.ts'
import { jobService } from '../../../src/extensions/jobs/service.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, createTopics, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import { openApiFetch } from '../../support/clients/openapi-fetch.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'

const brokers: MemoryBroker[] = []
let clients: WireClient[]
const validatedFetch = openApiFetch()

beforeAll(async () => {
  const settings = { 'peer.listener': '127.0.0.1:0', 'http.listener': '127.0.0.1:0' }
  const start = (more = {}) =>
    MemoryBroker.start({ ...settings, ...more }, { services: [jobService.clone()] })
  const first = await start()
  brokers.push(first)
  while (brokers.length < 3) brokers.push(await start({ 'peer.join': `127.0.0.1:${first.peerPort}` }))
  clients = await Promise.all(brokers.map((broker) => broker.connect()))
  expect(await createTopics(clients[0]!, ['chain'], {}, { partitions: 3, replicationFactor: 3 })).toBe(0)
})
afterAll(() => Promise.all(brokers.map((broker) => broker.stop())))

async function takeSnapshot(broker = brokers[0]!): Promise<Snapshot> {
  const response = await validatedFetch(`${broker.httpUrl}/v1/backups/snapshots`, { method: 'POST' })
  const body: unknown = await response.json()
  expect(response.status, JSON.stringify(body)).toBe(200)
  return body as Snapshot
}

/** Produces to each broker in turn until the leader accepts the record. Returns its offset. */
async function produceToLeader(index: number): Promise<number> {
  for (;;)
    for (const client of clients) {
      const { errorCode, baseOffset } = await produce(client, 'chain', batchOf(['x']), { index })
      if (errorCode === 0) return Number(baseOffset)
    }
}

const endOffsetsOf = ({ partitions }: Snapshot): number[] =>
  partitions
    .filter(({ topic }) => topic === 'chain')
    .sort((a, b) => a.partition - b.partition)
    .map((one) => one.end_offset)

describe('a cluster snapshot', () => {
  it('lists every partition and the metadata log, whichever broker takes it', async () => {
    for (const broker of brokers) {
      const snapshot = await takeSnapshot(broker)
      expect(snapshot.cluster_id).toBe(broker.broker.clusterId)
      expect(endOffsetsOf(snapshot)).toHaveLength(3)
      const metadata = snapshot.partitions.find(({ topic }) => topic === METADATA_TOPIC)
      expect(metadata).toMatchObject({ topic_id: uuidToString(METADATA_TOPIC_ID), partition: 0 })
      expect(metadata!.end_offset).toBeGreaterThan(0)
    }
  })

  it('stays readable under a hold while a busy job queue writes checkpoints', async () => {
    const send = async (method: string, path: string, body?: object) => {
      const json = body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
      return (await validatedFetch(`${brokers[1]!.httpUrl}/v1/${path}`, { method, ...json })).ok
    }
    const topic = '__millrace_jobs'
    const startOffset = async () =>
      (await takeSnapshot()).partitions.find((one) => one.topic === topic)!.start_offset
    const fetchErrors = () =>
      Promise.all(
        clients.map(async (client) => (await fetchOne(client, topic, { fetchOffset: 0 })).errorCode),
      )
    await expect.poll(() => send('PUT', 'queues/busy', {}), { timeout: 10_000 }).toBe(true)
    await send('PUT', 'backups/holds/slow')
    for (let count = 0; count < 20; count++)
      await send('POST', 'queues/busy/jobs', { payload: 'x'.repeat(250_000) })
    await send('DELETE', 'queues/busy')
    await expect.poll(startOffset, { timeout: 10_000 }).toBeGreaterThan(0)
    expect(await fetchErrors()).not.toContain(ERROR_CODES.OFFSET_OUT_OF_RANGE)
    await send('DELETE', 'backups/holds/slow')
    await expect.poll(fetchErrors).toContain(ERROR_CODES.OFFSET_OUT_OF_RANGE)
  })

  it('is causally consistent across partitions during concurrent writes', async () => {
    let isFinished = false
    const writing = (async () => {
      let count = 0
      for (; !isFinished; count++) await produceToLeader(count % 3)
      return count
    })()
    const snapshots: Snapshot[] = []
    while (snapshots.length < 20) snapshots.push(await takeSnapshot(brokers[snapshots.length % 3]))
    isFinished = true
    expect(await writing).toBeGreaterThan(20)
    for (const ends of snapshots.map(endOffsetsOf)) {
      expect(ends[0]! - ends[2]!).toBeLessThanOrEqual(1)
      expect([...ends].sort((a, b) => b - a)).toEqual(ends)
    }
  })
})

describe('the metadata log', () => {
  it('can be fetched by name and by ID from the leader listed in the snapshot', async () => {
    const snapshot = await takeSnapshot()
    const {
      leader,
      start_offset: startOffset,
      end_offset: endOffset,
    } = snapshot.partitions.find(({ topic }) => topic === METADATA_TOPIC)!
    const client = clients[brokers.findIndex(({ broker }) => broker.nodeId === leader)]!
    const byName = await fetchOne(client, METADATA_TOPIC, { fetchOffset: startOffset })
    expect(byName).toMatchObject({ errorCode: 0, highWatermark: endOffset })
    expect(byName.records!.byteLength).toBeGreaterThan(0)
    const byId = await fetchOne(
      client,
      '',
      { fetchOffset: startOffset },
      { version: 13, topicId: METADATA_TOPIC_ID },
    )
    expect(byId.records).toEqual(byName.records)
  })
})

it('a client without cluster permissions can neither take a snapshot nor read the metadata log', async () => {
  const broker = await MemoryBroker.start({
    'http.listener': '127.0.0.1:0',
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'allow.everyone.if.no.acl.found': 'true',
  })
  const client = await broker.connect()
  const post = () => validatedFetch(`${broker.httpUrl}/v1/backups/snapshots`, { method: 'POST' })
  expect((await fetchOne(client, METADATA_TOPIC, { fetchOffset: 0 })).errorCode).toBe(ERROR_CODES.NONE)
  expect((await post()).status).toBe(200)
  const rule = {
    resourceType: 4,
    resourceName: 'kafka-cluster',
    resourcePatternType: 3,
    principal: 'User:backup',
  }
  await client.call('CreateAcls', 3, { creations: [{ ...rule, host: '*', operation: 2, permissionType: 3 }] })
  const byName = await fetchOne(client, METADATA_TOPIC, { fetchOffset: 0 })
  expect(byName.errorCode).toBe(ERROR_CODES.TOPIC_AUTHORIZATION_FAILED)
  const byId = await fetchOne(client, '', { fetchOffset: 0 }, { version: 13, topicId: METADATA_TOPIC_ID })
  expect(byId.errorCode).toBe(ERROR_CODES.UNKNOWN_TOPIC_ID)
  expect((await post()).status).toBe(403)
  await broker.stop()
})

it('every broker returns the checksums of all leaders, but not for another leader epoch', async () => {
  const partitions = (await takeSnapshot()).partitions.filter(({ topic }) => topic !== METADATA_TOPIC)
  const ranges = partitions.map(({ topic_id, partition, leader, leader_epoch, start_offset, end_offset }) => {
    return { topic_id, partition, leader, leader_epoch, end_offset, from: start_offset, to: end_offset }
  })
  const body = JSON.stringify({ ranges: [...ranges, { ...ranges[0], leader_epoch: 999 }] })
  for (const broker of brokers) {
    const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body }
    const response = await validatedFetch(`${broker.httpUrl}/v1/backups/checksums`, request)
    expect(await response.json()).toEqual({
      checksums: [...ranges.map(() => expect.any(Number)), 'unavailable'],
    })
  }
})

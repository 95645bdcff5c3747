import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { uuidToString } from '../../src/base/uuid.ts'
import { METADATA_TOPIC, METADATA_TOPIC_ID } from '../../src/broker/metadata/internal-topics.ts'
import type { Snapshot } from '../../src/http-client/generated/paths.ts'
import { ERROR_CODES } from '../../src/protocol/error-codes.ts'
import { batchOf, createTopics, fetchOne, produce } from '../support/data-requests.ts'
import { describedFetch } from '../support/described-fetch.ts'
import { MemoryBroker } from '../support/memory-broker.ts'
import type { WireClient } from '../support/wire-client.ts'

const brokers: MemoryBroker[] = []
let clients: WireClient[]
const asked = describedFetch()

beforeAll(async () => {
  const settings = { 'peer.listener': '127.0.0.1:0', 'http.listener': '127.0.0.1:0' }
  const first = await MemoryBroker.start(settings)
  brokers.push(first)
  while (brokers.length < 3)
    brokers.push(await MemoryBroker.start({ ...settings, 'peer.join': `127.0.0.1:${first.peerPort}` }))
  clients = await Promise.all(brokers.map((broker) => broker.connect()))
  expect(await createTopics(clients[0]!, ['chain'], {}, { partitions: 3, replicationFactor: 3 })).toBe(0)
}, 20_000)
afterAll(() => Promise.all(brokers.map((broker) => broker.stop())))

async function takeCut(broker = brokers[0]!): Promise<Snapshot> {
  const response = await asked(`${broker.httpUrl}/v1/backups/snapshots`, { method: 'POST' })
  const body: unknown = await response.json()
  expect(response.status, JSON.stringify(body)).toBe(200)
  return body as Snapshot
}

/** Produces wherever the partition is led; resolves to the offset. */
async function written(index: number): Promise<number> {
  for (;;)
    for (const client of clients) {
      const { errorCode, baseOffset } = await produce(client, 'chain', batchOf(['x']), { index })
      if (errorCode === 0) return Number(baseOffset)
    }
}

const endsOf = ({ partitions }: Snapshot): number[] =>
  partitions
    .filter(({ topic }) => topic === 'chain')
    .sort((a, b) => a.partition - b.partition)
    .map((one) => one.end_offset)

describe('a cut of three brokers', () => {
  it('has every partition with its leader, the metadata log too, whoever is asked', async () => {
    for (const broker of brokers) {
      const cut = await takeCut(broker)
      expect(cut.cluster_id).toBe(broker.broker.clusterId)
      expect(endsOf(cut)).toHaveLength(3)
      const metadata = cut.partitions.find(({ topic }) => topic === METADATA_TOPIC)
      expect(metadata).toMatchObject({ topic_id: uuidToString(METADATA_TOPIC_ID), partition: 0 })
      expect(metadata!.end_offset).toBeGreaterThan(0)
    }
  })

  it('has the record before, wherever it has the one that was written when that was acknowledged', async () => {
    let isOver = false
    const writing = (async () => {
      let count = 0
      for (; !isOver; count++) await written(count % 3)
      return count
    })()
    const cuts: Snapshot[] = []
    while (cuts.length < 20) cuts.push(await takeCut(brokers[cuts.length % 3]))
    isOver = true
    expect(await writing).toBeGreaterThan(20)
    for (const ends of cuts.map(endsOf)) {
      expect(ends[0]! - ends[2]!).toBeLessThanOrEqual(1)
      expect([...ends].sort((a, b) => b - a)).toEqual(ends)
    }
  })
})

describe('the metadata log', () => {
  it('is read as any partition is where the cut says, by name and by id', async () => {
    const cut = await takeCut()
    const {
      leader,
      start_offset: startOffset,
      end_offset: endOffset,
    } = cut.partitions.find(({ topic }) => topic === METADATA_TOPIC)!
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

it('who may not do what brokers do takes no cut, and finds no metadata log', async () => {
  const broker = await MemoryBroker.start({
    'http.listener': '127.0.0.1:0',
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'allow.everyone.if.no.acl.found': 'true',
  })
  const client = await broker.connect()
  const post = () => asked(`${broker.httpUrl}/v1/backups/snapshots`, { method: 'POST' })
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

it('every broker says how far all leaders have compacted what is in a cut', async () => {
  const cut = await takeCut()
  for (const broker of brokers) {
    const response = await asked(`${broker.httpUrl}/v1/backups/compactions`)
    const { partitions } = (await response.json()) as {
      partitions: { topic_id: string; partition: number }[]
    }
    for (const { topic_id, partition, leader_epoch } of cut.partitions)
      expect(partitions).toContainEqual({ topic_id, partition, leader_epoch, compacted_to: 0 })
  }
})

import { afterEach, describe, expect, it } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { counterService } from '../../../src/extensions/counters/service.ts'
import { delayedService } from '../../../src/extensions/delayed/service.ts'
import { jobService } from '../../../src/extensions/jobs/service.ts'
import { keyspaceService } from '../../../src/extensions/keyspace/service.ts'
import { scheduler } from '../../../src/extensions/scheduler/service.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { defaultMetadataRequest } from '../../../src/protocol/generated/metadata.ts'
import {
  defaultOffsetCommitRequest,
  defaultOffsetFetchRequest,
} from '../../../src/protocol/generated/offsets.ts'
import type { BuiltInService } from '../../../src/state-machine/service/define-service.ts'
import { type Member, MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { batchOf, createTopics, produce } from '../../support/clients/kafka-request-helpers.ts'
import { RespSocket } from '../../support/clients/resp-socket.ts'

const { KAFKA_STORAGE_ERROR, NONE } = ERROR_CODES
const MIB = 1024 * 1024
const DISK_BYTES = 100 * MIB
/** Below 5% of the disk, but enough for the broker's internal writes. */
const CRITICAL_FREE_BYTES = 4 * MIB

let cluster: MemoryCluster
afterEach(() => cluster.stop())

/** Starts `count` brokers with several megabytes in topic `large` and one record in `t`. */
async function startCluster(
  count: number,
  settings: Readonly<Record<string, string>> = {},
  services: readonly BuiltInService[] = [],
): Promise<void> {
  cluster = await MemoryCluster.start(
    { 'connections.first.byte.timeout.ms': '0', ...settings },
    count,
    services,
  )
  for (const name of ['large', 't'])
    expect(
      await cluster.done(createTopics(cluster.members[0]!.client, [name], {}, { replicationFactor: count })),
    ).toBe(0)
  for (let written = 0; written < 8; written++) await cluster.produce('large', 'x'.repeat(900_000))
  await cluster.produce('t', 'before')
}

/** Leaves `freeBytes` free on the broker's 100 MiB disk. */
function setFreeBytes({ broker: { fileSystem } }: Member, freeBytes: number): void {
  const foreignBytes = DISK_BYTES - fileSystem.usedBytes() - freeBytes
  fileSystem.capacityBytes = DISK_BYTES
  fileSystem.foreignBytes = foreignBytes
}

const hasLogged = ({ lines }: Member, text: string): boolean => lines.some((line) => line.includes(text))
const produceTo = ({ client }: Member) => cluster.done(produce(client, 't', batchOf(['more'])))
const deleteLarge = ({ client }: Member) =>
  cluster.done(client.call('DeleteTopics', 5, { topics: [], topicNames: ['large'], timeoutMs: 60_000 }))

describe('low disk space', () => {
  it('is logged while writes still succeed', async () => {
    await startCluster(1)
    const [single] = cluster.members
    setFreeBytes(single!, 8 * MIB)
    await cluster.until(() => hasLogged(single!, 'disk space is low'))
    expect((await produceTo(single!)).errorCode).toBe(NONE)
    setFreeBytes(single!, 50 * MIB)
    await cluster.until(() => hasLogged(single!, 'free disk space is back to normal'))
  })

  it('on a single broker blocks writes until a topic is deleted', async () => {
    await startCluster(1)
    const [single] = cluster.members
    setFreeBytes(single!, CRITICAL_FREE_BYTES)
    await cluster.pass(5000)
    expect(await produceTo(single!)).toMatchObject({
      errorCode: KAFKA_STORAGE_ERROR,
      errorMessage: 'the broker is critically low on disk space',
    })
    await deleteLarge(single!)
    await cluster.pass(3000)
    expect((await produceTo(single!)).errorCode).toBe(NONE)
  })

  it('is not caused by a burst of jobs, whose space is freed with their queue', async () => {
    cluster = await MemoryCluster.start({ 'http.listener': '127.0.0.1:0' }, 1, [jobService])
    const { fileSystem, httpUrl } = cluster.members[0]!.broker
    fileSystem.capacityBytes = 24 * MIB
    await cluster.pass(1000)
    const url = `${httpUrl}/v1/queues/q`
    const headers = { 'content-type': 'application/json' }
    const body = JSON.stringify({ payload: 'x'.repeat(250_000) })
    let response = await cluster.done(fetch(url, { method: 'PUT', headers, body: '{}' }))
    while (response.ok) response = await cluster.done(fetch(`${url}/jobs`, { method: 'POST', headers, body }))
    expect(await response.text()).toContain('low on disk space')
    expect(fileSystem.usedBytes()).toBeLessThan(8 * MIB)
    await cluster.done(fetch(url, { method: 'DELETE' }))
    await cluster.pass(3000)
    expect(fileSystem.usedBytes()).toBeLessThan(2 * MIB)
  })

  it('is reported as disk_full as soon as writes are rejected', async () => {
    await startCluster(1, { 'http.listener': '127.0.0.1:0' })
    const [single] = cluster.members
    setFreeBytes(single!, CRITICAL_FREE_BYTES)
    await cluster.pass(5000)
    expect(await (await fetch(`${single!.broker.httpUrl}/health/ready`)).json()).toMatchObject({
      disk_full: true,
    })
  })

  it('releases the reserve file for a topic deletion if other processes have filled the disk', async () => {
    await startCluster(1)
    const [single] = cluster.members
    setFreeBytes(single!, CRITICAL_FREE_BYTES)
    await cluster.pass(5000)
    expect(await single!.broker.fileSystem.list('/data')).toContain('.reserve')
    setFreeBytes(single!, 0)
    const { responses } = await deleteLarge(single!)
    expect(responses[0]!.errorCode).toBe(NONE)
    expect(hasLogged(single!, 'released the reserved space')).toBe(true)
    await cluster.pass(5000)
    expect((await produceTo(single!)).errorCode).toBe(NONE)
  })

  it('lets a cluster restart and delete a topic after all disks filled up without warning', async () => {
    await startCluster(3)
    for (const member of cluster.members) setFreeBytes(member, 50 * MIB)
    await cluster.pass(1500)
    await cluster.done(
      Promise.all(
        cluster.members.map((member) => member.broker.restartInPlace(async () => setFreeBytes(member, 0))),
      ),
    )
    const first = cluster.members[0]!
    const { responses } = await deleteLarge({ ...first, client: await first.broker.connect() })
    expect(responses[0]!.errorCode).toBe(NONE)
  })

  it('on one or two of three brokers moves leadership to the others', async () => {
    await startCluster(3)
    for (let count = 0; count < 2; count++) {
      const leader = await cluster.leaderOf('t')
      setFreeBytes(leader, CRITICAL_FREE_BYTES)
      const others = cluster.members.filter((member) => member !== leader)
      expect((await cluster.produce('t', 'after', others)).ms).toBeLessThan(6000)
    }
  })

  it('on two of three brokers does not leave a partition leaderless while the third catches up', async () => {
    await startCluster(3, { 'replica.copy.bytes.per.second': '500000', 'replica.lag.time.max.ms': '1000' })
    const leader = await cluster.leaderOf('t')
    const [nearlyFull, lagging] = cluster.members.filter((member) => member !== leader) as [Member, Member]
    const fallBehind = async (): Promise<void> => {
      for (let count = 0; count < 4; count++) await cluster.produce('t', 'x'.repeat(900_000), [leader])
      for (const member of [leader, nearlyFull]) setFreeBytes(member, CRITICAL_FREE_BYTES)
      await cluster.pass(2000)
    }
    await cluster.done(lagging.broker.restartInPlace(fallBehind))
    await cluster.until(() => hasLogged(nearlyFull, 'handing partition leadership'))
    // The new election needs one of the brokers without disk space.
    await cluster.done(leader.broker.stop())
    const restarted = { ...lagging, client: await lagging.broker.connect() }
    expect((await cluster.produce('t', 'after', [restarted])).ms).toBeLessThan(10_000)
  })

  it('excludes a broker from new replica assignments', async () => {
    cluster = await MemoryCluster.start({ 'connections.first.byte.timeout.ms': '0' }, 4)
    const [low, healthy] = cluster.members
    setFreeBytes(low!, 8 * MIB)
    await cluster.until(() => hasLogged(low!, 'disk space is low'))
    await cluster.pass(3000)
    const created = createTopics(healthy!.client, ['new'], {}, { partitions: 20, replicationFactor: 3 })
    expect(await cluster.done(created)).toBe(0)
    const topics = [{ topicId: ZERO_UUID, name: 'new' }]
    const request = { ...defaultMetadataRequest(), topics } as never
    const [topic] = (await cluster.done(healthy!.client.call('Metadata', 9, request))).topics
    const nodes = new Set(topic!.partitions.flatMap(({ replicaNodes }) => replicaNodes))
    expect(nodes).not.toContain(low!.broker.broker.nodeId)
  })

  it('on all brokers blocks writes until a topic is deleted, without needing a restart', async () => {
    await startCluster(3)
    for (const member of cluster.members) setFreeBytes(member, CRITICAL_FREE_BYTES)
    await cluster.pass(6000)
    expect((await produceTo(await cluster.leaderOf('t'))).errorCode).toBe(KAFKA_STORAGE_ERROR)
    await deleteLarge(cluster.members[0]!)
    await cluster.pass(6000)
    await cluster.produce('t', 'after')
  })
})

describe('while disk space is critically low', () => {
  async function call(method: string, path: string, body?: object): Promise<string> {
    const init = body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
    const url = `${cluster.members[0]!.broker.httpUrl}/v1/${path}`
    const response = await cluster.done(fetch(url, { method, ...init }))
    const text = await cluster.done(response.text())
    expect(response.ok, text).toBe(true)
    return text
  }
  const recordCount = async () => JSON.parse(await call('GET', 'topics/t/records')).records.length

  async function startBroker(services: readonly BuiltInService[]): Promise<Member> {
    cluster = await MemoryCluster.start({ 'http.listener': '127.0.0.1:0' }, 1, services)
    const single = cluster.members[0]!
    await cluster.done(createTopics(single.client, ['t']))
    return single
  }

  it('schedules use no space and can be deleted, and they resume afterwards', async () => {
    const single = await startBroker([scheduler, jobService])
    const value = 'x'.repeat(10_000)
    await call('PUT', 'queues/q', {})
    await call('PUT', 'schedules/record', { pattern: '@every 1s', target: { topic: 't', value } })
    const target = { queue: 'q', payload: value }
    await call('PUT', 'schedules/job', { pattern: '@every 1s', overlap: 'allow_all', target })
    setFreeBytes(single, CRITICAL_FREE_BYTES)
    await cluster.pass(6000)
    const usedBytes = single.broker.fileSystem.usedBytes()
    const count = await recordCount()
    await cluster.pass(10_000)
    expect(single.broker.fileSystem.usedBytes() - usedBytes).toBeLessThan(value.length)
    await call('DELETE', 'schedules/job')
    setFreeBytes(single, 50 * MIB)
    await cluster.pass(3000)
    expect(await recordCount()).toBeGreaterThan(count + 10)
  })

  it('a delayed record waits, and is delivered afterwards', async () => {
    const single = await startBroker([delayedService])
    await cluster.done(createTopics(single.client, ['later'], { 'delayed.target': 't' }))
    await call('POST', 'topics/later/records', {
      value: 'v',
      headers: [{ key: 'deliver-after', value: '6000' }],
    })
    setFreeBytes(single, CRITICAL_FREE_BYTES)
    await cluster.pass(8000)
    expect(await recordCount()).toBe(0)
    setFreeBytes(single, 50 * MIB)
    await cluster.pass(10_000)
    expect(await recordCount()).toBe(1)
  })
})

describe('clients that keep writing to nearly full disks', () => {
  const SETTINGS = {
    'http.listener': '127.0.0.1:0',
    'resp.listener': '127.0.0.1:0',
    'offsets.topic.num.partitions': '1',
    'offset.metadata.max.bytes': '100000',
  }
  /** Makes a request of about `bytes`, and resolves to whether it succeeded. */
  type Write = (bytes: number) => Promise<boolean>

  const commitOffset: Write = async (bytes) => {
    await cluster.done(
      cluster.members[0]!.client.call('FindCoordinator', 3, { key: 'g', keyType: 0, coordinatorKeys: [] }),
    )
    const { client } = await cluster.leaderOf('__consumer_offsets')
    const partition = {
      partitionIndex: 0,
      committedOffset: 1,
      committedLeaderEpoch: -1,
      committedMetadata: 'x'.repeat(Math.min(bytes, 32_000)),
    }
    const topics = [{ name: 't', topicId: ZERO_UUID, partitions: [partition] }]
    const response = await cluster.done(
      client.call('OffsetCommit', 8, { ...defaultOffsetCommitRequest(), groupId: 'g', topics }),
    )
    return response.topics[0]!.partitions[0]!.errorCode === NONE
  }

  const setKey: Write = async (bytes) => {
    const socket = await RespSocket.open('127.0.0.1', cluster.members[0]!.broker.broker.resp!.port)
    const { text } = await cluster.done(socket.call('SET', 'k', 'x'.repeat(bytes)))
    socket.close()
    return text === 'OK'
  }

  async function statusOf(method: string, path: string, body?: object): Promise<number> {
    const init = body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
    const url = `${cluster.members[0]!.broker.httpUrl}/v1/${path}`
    return (await cluster.done(fetch(url, { method, ...init }))).status
  }

  async function eventually(write: Write): Promise<void> {
    while (!(await write(1))) await cluster.pass(500)
  }

  /** Fills the disks. The requests shrink with the free space, so that they could take its last bytes. */
  async function fill(write: Write, members = cluster.members): Promise<void> {
    await eventually(write)
    for (const member of members) setFreeBytes(member, CRITICAL_FREE_BYTES)
    await cluster.pass(5000)
    await eventually(write)
    for (const member of members) setFreeBytes(member, 0)
    const freeBytes = () => members.map(({ broker }) => broker.fileSystem.availableBytes())
    for (let failures = 0; failures < 3; ) {
      if (await write(Math.min(100_000, ...freeBytes()) / 2)) continue
      failures++
      await cluster.pass(2000)
    }
  }

  async function restart(index: number): Promise<void> {
    const member = cluster.members[index]!
    await cluster.done(member.broker.restartInPlace())
    cluster.members[index] = { ...member, client: await member.broker.connect() }
  }

  it.each([
    ['offset commits', commitOffset],
    ['Redis commands', setKey],
  ])('leave a single broker the space to restart and delete a topic: %s', async (_name, write) => {
    await startCluster(1, SETTINGS, [keyspaceService])
    await fill(write)
    await restart(0)
    expect((await deleteLarge(cluster.members[0]!)).responses[0]!.errorCode).toBe(NONE)
    await eventually(write)
  })

  it('leave a cluster the space to fail over and delete records', async () => {
    await startCluster(3, SETTINGS)
    await fill(commitOffset)
    expect(cluster.members[0]!.broker.fileSystem.availableBytes()).toBeGreaterThan(MIB / 2)
    const [stopped] = cluster.members.splice(cluster.members.indexOf(await cluster.leaderOf('large')), 1)
    await cluster.done(stopped!.broker.stop())
    await cluster.pass(3000)
    const { client } = await cluster.leaderOf('large')
    const topics = [{ name: 'large', partitions: [{ partitionIndex: 0, offset: -1 }] }]
    const response = await cluster.done(client.call('DeleteRecords', 2, { topics, timeoutMs: 5000 }))
    expect(response.topics[0]!.partitions[0]!.errorCode).toBe(NONE)
    await eventually(commitOffset)
  })

  it('cannot fill followers through a leader that has space, and resume when a little is added', async () => {
    await startCluster(3, SETTINGS)
    const followers = cluster.members.slice(1)
    await fill(commitOffset, followers)
    for (const follower of followers) {
      expect(follower.broker.fileSystem.availableBytes()).toBeGreaterThan(MIB / 2)
      setFreeBytes(follower, CRITICAL_FREE_BYTES)
    }
    await cluster.pass(2000)
    expect(await commitOffset(1)).toBe(true)
  })

  it.each([1, 3])('can still read, and free space by deleting a queue, on %i broker(s)', async (count) => {
    await startCluster(count, SETTINGS, [jobService, counterService])
    const add = () => statusOf('POST', 'counters/web', { name: 'home' })
    expect(await add()).toBeLessThan(300)
    await statusOf('PUT', 'queues/q', {})
    for (let job = 0; job < 20; job++)
      await statusOf('POST', 'queues/q/jobs', { payload: 'x'.repeat(250_000) })
    await fill(commitOffset)
    expect([await add(), await statusOf('GET', 'counters/web/home')]).toEqual([503, 200])
    const { client } = await cluster.leaderOf('__consumer_offsets')
    const request = { ...defaultOffsetFetchRequest(), groupId: 'g', topics: null }
    expect((await cluster.done(client.call('OffsetFetch', 7, request))).errorCode).toBe(NONE)
    expect(await statusOf('DELETE', 'queues/q')).toBeLessThan(300)
    await eventually(commitOffset)
    expect(await add()).toBeLessThan(300)
  })
})

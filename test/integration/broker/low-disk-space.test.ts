import { afterEach, describe, expect, it } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { delayedService } from '../../../src/extensions/delayed/service.ts'
import { jobService } from '../../../src/extensions/jobs/service.ts'
import { scheduler } from '../../../src/extensions/scheduler/service.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { defaultMetadataRequest } from '../../../src/protocol/generated/metadata.ts'
import type { BuiltInService } from '../../../src/state-machine/service/define-service.ts'
import { type Member, MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { batchOf, createTopics, produce } from '../../support/clients/kafka-request-helpers.ts'

const { KAFKA_STORAGE_ERROR, NONE } = ERROR_CODES
const MIB = 1024 * 1024
const DISK_BYTES = 100 * MIB
/** Below 5% of the disk, but enough for the broker's internal writes. */
const CRITICAL_FREE_BYTES = 4 * MIB

let cluster: MemoryCluster
afterEach(() => cluster.stop())

/** Starts `count` brokers with several megabytes in topic `large` and one record in `t`. */
async function startCluster(count: number, settings: Readonly<Record<string, string>> = {}): Promise<void> {
  cluster = await MemoryCluster.start({ 'connections.first.byte.timeout.ms': '0', ...settings }, count)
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
    const [usedBytes, count] = [single.broker.fileSystem.usedBytes(), await recordCount()]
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

import { afterEach, describe, expect, it } from 'vitest'
import { ZERO_UUID } from '../../src/base/uuid.ts'
import { ERROR_CODES } from '../../src/protocol/error-codes.ts'
import { defaultMetadataRequest } from '../../src/protocol/generated/metadata.ts'
import { batchOf, createTopics, produce } from '../support/data-requests.ts'
import { type Member, MemoryCluster } from '../support/memory-cluster.ts'

const { KAFKA_STORAGE_ERROR, NONE } = ERROR_CODES
const MIB = 1024 * 1024
const SIZE = 100 * MIB
/** Enough for what the broker itself writes, in which no more than 5 % of the disk are free. */
const SCARCE = 4 * MIB

let cluster: MemoryCluster
afterEach(() => cluster.stop())

/** Brokers whose topic `large` has some megabytes, and `t` a record. */
async function started(count: number, settings: Readonly<Record<string, string>> = {}): Promise<void> {
  cluster = await MemoryCluster.start({ 'connections.first.byte.timeout.ms': '0', ...settings }, count)
  for (const name of ['large', 't'])
    expect(
      await cluster.done(createTopics(cluster.members[0]!.client, [name], {}, { replicationFactor: count })),
    ).toBe(0)
  for (let written = 0; written < 8; written++) await cluster.produce('large', 'x'.repeat(900_000))
  await cluster.produce('t', 'before')
}

/** Leaves a broker so much room on a disk of 100 MiB. */
function leave({ broker: { fileSystem } }: Member, freeBytes: number): void {
  const foreignBytes = SIZE - fileSystem.usedBytes() - freeBytes
  fileSystem.capacityBytes = SIZE
  fileSystem.foreignBytes = foreignBytes
}

const says = ({ lines }: Member, text: string): boolean => lines.some((line) => line.includes(text))
const answerOf = ({ client }: Member) => cluster.done(produce(client, 't', batchOf(['more'])))
const deleteLarge = ({ client }: Member) =>
  cluster.done(client.call('DeleteTopics', 5, { topics: [], topicNames: ['large'], timeoutMs: 60_000 }))

describe('a disk with little room', () => {
  it('is said to be low while all goes on', async () => {
    await started(1)
    const [only] = cluster.members
    leave(only!, 8 * MIB)
    await cluster.until(() => says(only!, 'disk space is low'))
    expect((await answerOf(only!)).errorCode).toBe(NONE)
    leave(only!, 50 * MIB)
    await cluster.until(() => says(only!, 'free disk space is back to normal'))
  })

  it('that is the only one has records refused, and topics deleted: then there is room again', async () => {
    await started(1)
    const [only] = cluster.members
    leave(only!, SCARCE)
    await cluster.pass(5000)
    expect(await answerOf(only!)).toMatchObject({
      errorCode: KAFKA_STORAGE_ERROR,
      errorMessage: 'the broker is critically low on disk space',
    })
    await deleteLarge(only!)
    await cluster.pass(3000)
    expect((await answerOf(only!)).errorCode).toBe(NONE)
  })

  it('is said to be full as soon as records are refused', async () => {
    await started(1, { 'http.listener': '127.0.0.1:0' })
    const [only] = cluster.members
    leave(only!, SCARCE)
    await cluster.pass(5000)
    expect(await (await fetch(`${only!.broker.httpUrl}/health/ready`)).json()).toMatchObject({
      disk_full: true,
    })
  })

  it('that others have used up altogether gives its reserve for the deletion that frees some', async () => {
    await started(1)
    const [only] = cluster.members
    leave(only!, SCARCE)
    await cluster.pass(5000)
    expect(await only!.broker.fileSystem.list('/data')).toContain('.reserve')
    leave(only!, 0)
    const { responses } = await deleteLarge(only!)
    expect(responses[0]!.errorCode).toBe(NONE)
    expect(says(only!, 'released the reserved space')).toBe(true)
    await cluster.pass(5000)
    expect((await answerOf(only!)).errorCode).toBe(NONE)
  })

  it('on one broker of three, or on two, has the others lead', async () => {
    await started(3)
    for (let count = 0; count < 2; count++) {
      const leader = await cluster.leaderOf('t')
      leave(leader, SCARCE)
      const others = cluster.members.filter((member) => member !== leader)
      expect((await cluster.produce('t', 'after', others)).ms).toBeLessThan(6000)
    }
  })

  it('on two brokers of three leaves a partition a leader until the third has caught up', async () => {
    await started(3, { 'replica.copy.bytes.per.second': '500000', 'replica.lag.time.max.ms': '1000' })
    const leader = await cluster.leaderOf('t')
    const [scarce, lagging] = cluster.members.filter((member) => member !== leader) as [Member, Member]
    const fallBehind = async (): Promise<void> => {
      for (let count = 0; count < 4; count++) await cluster.produce('t', 'x'.repeat(900_000), [leader])
      for (const member of [leader, scarce]) leave(member, SCARCE)
      await cluster.pass(2000)
    }
    await cluster.done(lagging.broker.restartInPlace(fallBehind))
    await cluster.until(() => says(scarce, 'handing partition leadership'))
    // The new election needs one of the brokers without disk space.
    await cluster.done(leader.broker.stop())
    const restarted = { ...lagging, client: await lagging.broker.connect() }
    expect((await cluster.produce('t', 'after', [restarted])).ms).toBeLessThan(10_000)
  })

  it('gets no new replicas while others have room', async () => {
    cluster = await MemoryCluster.start({ 'connections.first.byte.timeout.ms': '0' }, 4)
    const [low, asked] = cluster.members
    leave(low!, 8 * MIB)
    await cluster.until(() => says(low!, 'disk space is low'))
    await cluster.pass(3000)
    const made = createTopics(asked!.client, ['new'], {}, { partitions: 20, replicationFactor: 3 })
    expect(await cluster.done(made)).toBe(0)
    const topics = [{ topicId: ZERO_UUID, name: 'new' }]
    const request = { ...defaultMetadataRequest(), topics } as never
    const [topic] = (await cluster.done(asked!.client.call('Metadata', 9, request))).topics
    const nodes = new Set(topic!.partitions.flatMap(({ replicaNodes }) => replicaNodes))
    expect(nodes).not.toContain(low!.broker.broker.nodeId)
  })

  it('on all brokers has records refused until a topic is deleted, without a restart', async () => {
    await started(3)
    for (const member of cluster.members) leave(member, SCARCE)
    await cluster.pass(6000)
    expect((await answerOf(await cluster.leaderOf('t'))).errorCode).toBe(KAFKA_STORAGE_ERROR)
    await deleteLarge(cluster.members[0]!)
    await cluster.pass(6000)
    await cluster.produce('t', 'after')
  })
})

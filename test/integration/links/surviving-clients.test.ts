import { describe, expect, it, onTestFinished } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { ERROR_CODES, errorName } from '../../../src/protocol/error-codes.ts'
import {
  defaultInitProducerIdRequest,
  defaultJoinGroupRequest,
  defaultOffsetCommitRequest,
} from '../../../src/protocol/generated/index.ts'
import { ISSUED_PRODUCER_ID_MIN } from '../../../src/protocol/producer-id-tag.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { committedValues } from '../../support/clients/committed-values.ts'
import { fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import { TransactionalClient } from '../../support/clients/transactional-client.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'
import { eventually, LinkedCluster } from '../../support/fixtures/linked-cluster.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'
import { copyOfDisk } from '../../support/runtime/copy-of-disk.ts'
import { JOINS } from '../authorization/group-protocol-requests.ts'

let nextTimestamp = Date.now()

/** An idempotent producer whose batches can be sent to any cluster, and more than once. */
class Writer {
  readonly producerId: number
  #epoch = 0
  #sequence = 0

  constructor(producerId: number) {
    this.producerId = producerId
  }

  static async of(wire: WireClient): Promise<Writer> {
    const request = { ...defaultInitProducerIdRequest(), transactionalId: null }
    return new Writer((await wire.call('InitProducerId', 4, request)).producerId)
  }

  bumpEpoch(): void {
    this.#epoch++
    this.#sequence = 0
  }

  batch(value: string): Buffer {
    const records = [{ timestamp: nextTimestamp++, key: null, value: Buffer.from(value) }]
    const { producerId } = this
    return encodeBatch({ records, producerId, producerEpoch: this.#epoch, baseSequence: this.#sequence++ })
  }
}

/** Resolves to the batch's offset, or to the error. */
async function send(wire: WireClient, batch: Buffer, topic = 't'): Promise<number | string> {
  const { errorCode, baseOffset } = await produce(wire, topic, batch)
  return errorCode === 0 ? baseOffset : errorName(errorCode)
}

async function valuesIn(wire: WireClient): Promise<unknown[]> {
  const read = await fetchOne(wire, 't', { fetchOffset: 0 }, { isolationLevel: 1 })
  return committedValues(read.records as Buffer, read.abortedTransactions)
}

async function startSite(hasTopic = false) {
  const site = await LinkedCluster.start()
  if (hasTopic) await site.create('t')
  const broker = site.api.brokers[0]!
  return { site, broker, wire: await broker.connect() }
}

type Site = Awaited<ReturnType<typeof startSite>>

async function startOn(fileSystem: MemoryBroker['fileSystem']): Promise<WireClient> {
  const broker = await MemoryBroker.start({}, { fileSystem })
  onTestFinished(() => broker.stop())
  return broker.connect()
}

/** Copies a cluster now. The result starts the cluster that takes over, without anything that was written since. */
type Copy = (source: Site) => Promise<() => Promise<WireClient>>

async function mirror(source: Site, target: Site, args = '') {
  await target.site.mirror(source.site, `--topics t ${args}`.trim())
  await target.site.link('pause l')
  return async () => {
    expect(await target.site.link('failover l')).toMatchObject({ exitCode: 0 })
    return target.wire
  }
}

const link: Copy = async (source) => mirror(source, await startSite())
const restore: Copy = async (source) => {
  const backups = new MemoryBackups()
  await backups.takeFrom(source.broker)
  return async () => startOn(await backups.restore())
}

describe.each(Object.entries({ link, restore }))('after a failover by a %s', (_, copy) => {
  it('no ID is issued that the old cluster has issued, before or after the copy, or that Kafka issues', async () => {
    const source = await startSite(true)
    const writers = [await Writer.of(source.wire)]
    const first = await copy(source)
    const second = await copy(source)
    for (const wire of [await first(), await second(), source.wire])
      for (let count = 0; count < 3; count++) writers.push(await Writer.of(wire))
    const ids = writers.map(({ producerId }) => producerId)
    expect(new Set(ids).size).toBe(ids.length)
    expect(Math.min(...ids)).toBeGreaterThanOrEqual(ISSUED_PRODUCER_ID_MIN)
  })

  it.each(['Millrace', 'Kafka'])('a producer of %s retries and continues next to a new one', async (kind) => {
    const source = await startSite(true)
    const old = kind === 'Kafka' ? new Writer(0) : await Writer.of(source.wire)
    const copied = old.batch('copied')
    await send(source.wire, copied)
    const wire = await (await copy(source))()
    const fresh = await Writer.of(wire)
    for (const value of ['new 0', 'new 1']) await send(wire, fresh.batch(value))
    expect([await send(wire, copied), await send(wire, old.batch('old'))]).toEqual([0, 3])
    expect(await valuesIn(wire)).toEqual(['copied', 'new 0', 'new 1', 'old'])
  })

  it.each([false, true])('a producer continues once after lost batches (new epoch: %s)', async (isBumped) => {
    const source = await startSite(true)
    const old = await Writer.of(source.wire)
    await send(source.wire, old.batch('copied'))
    const failOver = await copy(source)
    if (isBumped) old.bumpEpoch()
    const lost = old.batch('lost')
    const wire = await failOver()
    const next = old.batch('next')
    expect([await send(wire, next), await send(wire, next)]).toEqual([1, 1])
    old.batch('never sent')
    for (const batch of [lost, old.batch('after a gap')])
      expect(await send(wire, batch)).toBe('OUT_OF_ORDER_SEQUENCE_NUMBER')
  })

  it.each([
    { version: 4, writeVersion: 9 },
    { version: 5, writeVersion: 12 },
  ])(
    'a transaction of the old cluster cannot commit (EndTxn $version)',
    async ({ version, writeVersion }) => {
      const source = await startSite(true)
      const old = new TransactionalClient(source.wire, 'id')
      await old.findCoordinators('g')
      await eventually(async () => expect((await old.init()).error).toBe('NONE'))
      await old.addPartitions({ t: [0] })
      await old.write('t', 0, { value: 'committed' })
      await old.end(true, { version })
      await old.settled()
      const fresh = new TransactionalClient(await (await copy(source))(), 'id')
      await fresh.findCoordinators('g')
      const expectRejected = async () => {
        // The old cluster can have reached any epoch, including the last one.
        for (const producerEpoch of [old.producerEpoch, old.producerEpoch + 1, 32_766]) {
          const producer = { producerId: old.producerId, producerEpoch }
          const errors = [
            (await fresh.write('t', 1, { ...producer, version: writeVersion })).error,
            await fresh.commitOffset('g', 't', 1, { ...producer, version }),
            (await fresh.end(true, { ...producer, version })).error,
          ]
          for (const error of errors) expect(error).toMatch(/PRODUCER/)
        }
      }
      await eventually(async () => expect(await fresh.state()).not.toMatch(/COORDINATOR/))
      await eventually(async () => expect(await fresh.committedOffset('g', 't')).toBe(-1))
      await expectRejected()
      await fresh.init()
      await fresh.addPartitions({ t: [0] })
      await fresh.write('t', 0, { value: 'new' })
      await expectRejected()
      expect((await fresh.end(true, { version })).error).toBe('NONE')
      await fresh.settled()
      expect(await valuesIn(fresh.wire)).toEqual(['committed', 'new'])
    },
  )
})

describe('a former mirror', () => {
  it('recognizes the retries of a producer that returns with a failback', async () => {
    const east = await startSite(true)
    const west = await startSite()
    const writer = await Writer.of(east.wire)
    await send(east.wire, writer.batch('east'))
    await (await mirror(east, west))()
    const inWest = writer.batch('west')
    await send(west.wire, inWest)
    await (await mirror(west, east, '--attach'))()
    expect([await send(east.wire, inWest), await send(east.wire, writer.batch('back'))]).toEqual([1, 2])
  })

  it('does not take the batches of two Kafka clusters with one producer ID for retries', async () => {
    const wire = await (await link(await startSite(true)))()
    expect(await send(wire, new Writer(0).batch('east'))).toBe(0)
    expect(await send(wire, new Writer(0).batch('west'))).toBe('INVALID_PRODUCER_ID_MAPPING')
  })

  it('does not take the first batch for a renamed topic for a retry', async () => {
    const source = await startSite(true)
    const writer = await Writer.of(source.wire)
    await send(source.wire, writer.batch('to t'))
    const wire = await (await mirror(source, await startSite(), '--prefix us.'))()
    const first = new Writer(writer.producerId).batch('to us.t')
    expect(await send(wire, first, 'us.t')).toBe('INVALID_PRODUCER_ID_MAPPING')
  })

  /** Commits an offset once the coordinator has loaded, and resolves to the error. */
  async function commit(wire: WireClient, groupId: string, member: object, committedLeaderEpoch = -1) {
    await wire.call('FindCoordinator', 4, { key: '', keyType: 0, coordinatorKeys: [groupId] })
    const partitions = [
      { partitionIndex: 0, committedOffset: 1, committedLeaderEpoch, committedMetadata: '' },
    ]
    const topics = [{ name: 't', topicId: ZERO_UUID, partitions }]
    return eventually(async () => {
      const request = { ...defaultOffsetCommitRequest(), groupId, topics, ...member }
      const error = errorName(
        (await wire.call('OffsetCommit', 9, request)).topics[0]!.partitions[0]!.errorCode,
      )
      expect(error).not.toMatch(/COORDINATOR/)
      return error
    })
  }

  it('commits an offset without its leader epoch if the partition has not reached that epoch', async () => {
    const source = await startSite(true)
    const target = await (await link(source))()
    const stored = async (wire: WireClient, epoch: number) => {
      await commit(wire, 'g', {}, epoch)
      const topics = [{ name: 't', partitionIndexes: [0] }]
      const response = await wire.call('OffsetFetch', 7, {
        groupId: 'g',
        topics,
        groups: [],
        requireStable: true,
      })
      return response.topics[0]!.partitions[0]!.committedLeaderEpoch
    }
    expect([await stored(target, 57), await stored(target, 0)]).toEqual([-1, 0])
    expect(await stored(source.wire, 57)).toBe(57)
  })

  it('does not know the group members of its source', async () => {
    const source = await startSite(true)
    const target = await (await link(source))()
    for (const wire of [source.wire, target]) await commit(wire, 'g', {})
    const protocols = [{ name: 'range', metadata: Buffer.alloc(0) }]
    const join = { groupId: 'g', sessionTimeoutMs: 30_000, protocolType: 'test', protocols }
    const [old, fresh] = await Promise.all(
      [source.wire, target].map((wire) =>
        wire.call('JoinGroup', 3, { ...defaultJoinGroupRequest(), ...join }),
      ),
    )
    expect(old!.generationId).toBe(fresh!.generationId)
    const member = { memberId: old!.memberId, generationIdOrMemberEpoch: old!.generationId }
    expect(await commit(target, 'g', member)).toBe('UNKNOWN_MEMBER_ID')
    for (const type of ['Consumer', 'Share', 'Streams'] as const) {
      const heartbeat = (fields: object) =>
        target.call(`${type}GroupHeartbeat`, type === 'Streams' ? 0 : 1, {
          ...JOINS[type](type, 't'),
          ...fields,
        })
      const { memberEpoch } = await eventually(async () => {
        const joined = await heartbeat({})
        expect(joined.errorCode).toBe(0)
        return joined
      })
      const { errorCode } = await heartbeat({ memberId: 'old', memberEpoch, topology: null })
      expect(errorCode).toBe(ERROR_CODES.UNKNOWN_MEMBER_ID)
      const error = await commit(target, type, { memberId: 'old', generationIdOrMemberEpoch: memberEpoch })
      expect(error).toBe(type === 'Share' ? 'GROUP_ID_NOT_FOUND' : 'UNKNOWN_MEMBER_ID')
    }
  })
})

it('a rollback of the disk does not issue the lost producer IDs again', async () => {
  const original = await MemoryBroker.start()
  await Writer.of(await original.connect())
  await original.stop()
  const ids = new Set<number>()
  for (let history = 0; history < 2; history++)
    ids.add((await Writer.of(await startOn(await copyOfDisk(original.fileSystem)))).producerId)
  expect(ids.size).toBe(2)
})

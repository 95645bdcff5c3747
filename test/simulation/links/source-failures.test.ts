import { isDeepStrictEqual } from 'node:util'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { uuidToString } from '../../../src/base/uuid.ts'
import { MetadataLoader } from '../../../src/broker/cluster/metadata-quorum/metadata-loader.ts'
import { MirrorPartition } from '../../../src/broker/mirror/fetch/mirror-partition.ts'
import { Connection } from '../../../src/kafka-client/connection/connection.ts'
import type { MirrorPartitionStatus } from '../../../src/model/broker/link.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { batchBaseOffset, batchRecordCount } from '../../../src/protocol/record-batch.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { batchesOf, LINK_NAME, withoutEpoch } from '../../support/fixtures/mirror-control.ts'
import { nullIfNoResponse } from '../cluster/cluster-client.ts'
import { ensureTopic } from '../cluster/cluster-state.ts'
import { sendBatch } from '../cluster/producers.ts'
import { TransactionalProducer } from '../cluster/transactional-producer.ts'
import { LinkSimulation, type Region } from './link-simulation.ts'

const ADDRESS = { topic: 't', partition: 0 }
const COMPACTED = { 'cleanup.policy': 'compact', 'segment.ms': '100', 'min.cleanable.dirty.ratio': '0' }

async function copyFiles(from: MemoryFileSystem, to: MemoryFileSystem, path: string): Promise<void> {
  if (!(await from.stat(path))!.isDirectory) return to.poke(path, 0, from.peek(path))
  await to.makeDirectory(path)
  for (const name of await from.list(path)) await copyFiles(from, to, `${path}/${name}`)
}

/** A topic in east and its mirror in west. */
class Scene extends LinkSimulation {
  async write(
    region: Region,
    values: readonly (string | null)[],
    key = 'k',
    producerId = -1,
  ): Promise<number> {
    const timestamp = region.client.process.wallMs()
    const records = values.map((value) => ({
      timestamp,
      key: Buffer.from(key),
      value: value === null ? null : Buffer.from(value),
    }))
    const batch = encodeBatch({
      records,
      ...(producerId >= 0 && { producerId, producerEpoch: 0, baseSequence: 0 }),
    })
    for (;;) {
      const response = await sendBatch(region.client, ADDRESS, batch)
      if (response?.errorCode === 0) return response.baseOffset
      region.client.invalidateMetadata('t')
      await this.sleep(100)
    }
  }

  async deleteRecords(offset: number): Promise<void> {
    const request = { timeoutMs: 1_000, topics: [{ name: 't', partitions: [{ partitionIndex: 0, offset }] }] }
    await this.east.client.callLeader('t', 0, 'DeleteRecords', 2, request)
  }

  async until(state: MirrorPartitionStatus['state'], endOffset?: number, region = this.west) {
    const isReached = (status: MirrorPartitionStatus) =>
      status.state === state && status.endOffset === (endOffset ?? status.endOffset)
    return (await region.control.until('t', isReached))[0]!
  }

  async untilVerified(): Promise<void> {
    const endOffset = this.east.leader('t')!.log.endOffset
    await this.west.control.until('t', (status) => {
      if (status.state === 'overtaken') throw new Error(status.error!)
      return status.doubt === null && status.endOffset! >= endOffset
    })
  }

  async repair(action: 'accept_gap' | 'copy_again'): Promise<void> {
    const links = await this.west.hosts[0]!.broker!.links.load()
    const repair = { name: LINK_NAME, action, topics: null, partitions: null, isErasedAtSource: false }
    expect(await links.call('repair', repair)).toEqual([{ topic: 't', partition: 0 }])
  }

  /** Starts a transaction with one record. `written` resolves when the source has the record. */
  transact(
    name: string,
    isCommit: boolean,
    openMs: number,
    producer = new TransactionalProducer(this.newClient(this.east.hosts), name, 2),
  ) {
    const records = [
      {
        timestamp: this.east.client.process.wallMs(),
        key: Buffer.from(name),
        value: Buffer.from(`${isCommit}`),
      },
    ]
    let onAcknowledged = () => {}
    const written = new Promise<void>((resolve) => {
      onAcknowledged = resolve
    })
    return {
      producer,
      written,
      ended: producer.run([{ address: ADDRESS, records, onAcknowledged }], isCommit, openMs),
    }
  }

  /** Pauses the link while the mirror has the record of the transaction `first` at offset 0, but not its marker. */
  async pauseInTransaction(isCommit: boolean) {
    const first = this.transact('first', isCommit, 3_000)
    await first.written
    const second = this.transact('second', true, 8_000)
    await first.ended
    await this.until('mirroring', 1)
    await this.setPaused(true)
    await second.ended
    return first.producer
  }

  async setPaused(isPaused: boolean): Promise<void> {
    const links = await this.west.hosts[0]!.broker!.links.load()
    await links.call('setPaused', { name: LINK_NAME, isPaused })
    if (isPaused) await this.until('paused')
  }

  /** Returns a function that rolls the source's disk back to now, as an unclean election does. */
  async saveSource(): Promise<() => Promise<void>> {
    const host = this.east.hosts[0]!
    host.kill()
    const saved = new MemoryFileSystem()
    await copyFiles(host.disk, saved, '/data')
    await this.startAll()
    return async () => {
      host.kill()
      host.disk = saved
      await this.startAll()
    }
  }

  /** Overwrites the key `k` until the region's cleaner has removed the record at `offset`. */
  async compactAway(region: Region, offset: number): Promise<void> {
    const isAtOffset = (batch: Buffer) =>
      batchBaseOffset(batch, 0) === offset && batchRecordCount(batch, 0) > 0
    do await this.sleep(1_000).then(() => this.write(region, ['newer']))
    while ((await batchesOf(region.leader('t')!.log)).some(isAtOffset))
  }

  async contents(region: Region): Promise<string[]> {
    return (await batchesOf(region.leader('t')!.log)).map(withoutEpoch)
  }
}

function scenario(
  name: string,
  script: (scene: Scene) => Promise<void>,
  { configs = {}, mirrorConfigs = {}, brokers = 1, link = {}, before = async (_scene: Scene) => {} } = {},
): void {
  it(name, { timeout: 60_000 }, async () => {
    const scene = new Scene(1, brokers)
    const { east, west } = scene
    await scene.run(async () => {
      await scene.startAll()
      await ensureTopic(east.client, 't', { partitions: 1, configs })
      await before(scene)
      await west.linkTo(east, link)
      const topicId = uuidToString(east.replicas('t')[0]!.topicId)
      await west.control.createMirror('t', { ...configs, ...mirrorConfigs }, 1, topicId)
      await script(scene)
    }, 150_000)
  })
}

describe('a source that changes', () => {
  for (const [name, values] of [
    ['is shorter', []],
    ['has other records', ['x', 'y', 'z']],
  ] as const)
    scenario(`diverges if the source loses records and ${name}`, async (scene) => {
      await scene.write(scene.east, ['a'])
      const rollBack = await scene.saveSource()
      await scene.write(scene.east, ['b'])
      await scene.until('mirroring', 2)
      const before = await scene.contents(scene.west)
      await scene.setPaused(true)
      await rollBack()
      for (const value of values) await scene.write(scene.east, [value])
      await scene.setPaused(false)
      await scene.until('diverged', 2)
      scene.west.hosts[0]!.kill()
      await scene.startAll()
      await scene.until('diverged', 2)
      expect(await scene.contents(scene.west)).toEqual(before)
    })

  scenario('compares the last batch after it reconnects', async (scene) => {
    const rollBack = await scene.saveSource()
    await scene.write(scene.east, ['a'])
    await scene.until('mirroring', 1)
    scene.network.block('west1', 'east1')
    await rollBack()
    await scene.write(scene.east, ['x'])
    await scene.write(scene.east, ['y'])
    scene.network.unblock('west1', 'east1')
    expect((await scene.until('diverged', 1)).error).toMatch(/other records at offset 0/)
  })

  scenario(
    'stays diverged after the source has compacted the differing record away',
    async (scene) => {
      const rollBack = await scene.saveSource()
      await scene.write(scene.east, ['lost'], 'other')
      await scene.until('mirroring', 1)
      await rollBack()
      await scene.until('diverged', 1)
      await scene.compactAway(scene.east, 0)
      scene.west.hosts[0]!.kill()
      await scene.startAll()
      await scene.until('diverged', 1)
    },
    { configs: COMPACTED },
  )

  scenario('diverges if the topic is created again', async (scene) => {
    await scene.until('mirroring', 0)
    await scene.east.client.callAny('DeleteTopics', 5, { topicNames: ['t'], topics: [], timeoutMs: 1_000 })
    await scene.until('unavailable')
    await ensureTopic(scene.east.client, 't', { partitions: 1 })
    expect((await scene.until('diverged', 0)).error).toMatch(/deleted and created again/)
  })

  scenario(
    'follows DeleteRecords while idle, and applies no retention of its own',
    async (scene) => {
      for (const value of 'abc') await scene.write(scene.east, [value])
      await scene.sleep(20_000)
      expect(scene.west.leader('t')!.log.startOffset).toBe(0)
      await scene.deleteRecords(2)
      await scene.sleep(2_000)
      expect(scene.west.replicas('t').map(({ log }) => log.startOffset)).toEqual([2, 2, 2])
    },
    { mirrorConfigs: { 'retention.ms': '1' }, brokers: 3 },
  )

  scenario(
    'starts where the source starts, also inside a batch',
    async (scene) => {
      await scene.until('mirroring', 5)
      await scene.sleep(2_000)
      expect(scene.west.replicas('t').map(({ log }) => log.startOffset)).toEqual([3, 3, 3])
      expect(await scene.contents(scene.west)).toEqual(await scene.contents(scene.east))
    },
    {
      brokers: 3,
      before: async (scene) => {
        await scene.write(scene.east, ['a', 'b'])
        await scene.write(scene.east, ['c', 'd', 'e'])
        await scene.deleteRecords(3)
      },
    },
  )

  for (const values of [[], ['a']])
    scenario(`stops if retention overtakes a mirror with ${values.length} records`, async (scene) => {
      for (const value of values) await scene.write(scene.east, [value])
      await scene.until('mirroring', values.length)
      await scene.setPaused(true)
      for (const value of 'bc') await scene.write(scene.east, [value])
      await scene.deleteRecords(values.length + 1)
      await scene.setPaused(false)
      await scene.until('overtaken', values.length)
    })

  scenario(
    'skips and counts the records that expire during the first copy, also after a restart',
    async (scene) => {
      await scene.west.control.until('t', ({ endOffset }) => endOffset! > 0)
      await scene.setPaused(true)
      scene.west.hosts[0]!.kill()
      await scene.deleteRecords(95)
      await scene.startAll()
      const { endOffset } = await scene.until('paused')
      await scene.setPaused(false)
      expect((await scene.until('mirroring', 100)).skippedCount).toBe(95 - endOffset!)
    },
    {
      before: async (scene) => {
        for (let count = 0; count < 100; count++) await scene.write(scene.east, ['x'.repeat(1_000)])
      },
      link: { bytesPerSecondMax: 1_000 },
    },
  )

  scenario('is copied again at the first attempt after the source has lost power', async (scene) => {
    await scene.write(scene.east, ['a'])
    await scene.until('mirroring', 1)
    await scene.setPaused(true)
    await scene.write(scene.east, ['b', 'c'])
    await scene.deleteRecords(3)
    await scene.setPaused(false)
    await scene.until('overtaken', 1)
    // A round connects the controller to the source, and the power loss does not close that connection.
    await scene.sleep(6_000)
    scene.east.hosts[0]!.cutPower()
    await scene.startAll()
    await scene.repair('copy_again')
    await scene.until('mirroring', 3)
  })

  scenario('continues after an accepted gap that has the marker of an open transaction', async (scene) => {
    await scene.pauseInTransaction(true)
    await scene.write(scene.east, ['kept'])
    await scene.deleteRecords(4)
    await scene.setPaused(false)
    await scene.until('overtaken', 1)
    await scene.repair('accept_gap')
    await scene.untilVerified()
    expect(scene.west.leader('t')!.replica.lastStableOffset).toBe(5)
  })

  scenario(
    'copies a batch that was written under limits which the source has lowered since',
    async (scene) => {
      await scene.until('mirroring', 0)
      const records = [
        { timestamp: scene.east.client.process.wallMs() + 1e10, key: null, value: Buffer.alloc(9_000) },
      ]
      const batch = encodeBatch({ records })
      while (scene.east.leader('t')!.log.endOffset === 0) await sendBatch(scene.east.client, ADDRESS, batch)
      await scene.until('mirroring', 1)
    },
    {
      configs: { 'message.timestamp.after.max.ms': '100000000000' },
      mirrorConfigs: { 'max.message.bytes': '1000', 'message.timestamp.after.max.ms': '0' },
    },
  )
})

describe('a compacted mirror that meets a gap', () => {
  const configs = { ...COMPACTED, 'delete.retention.ms': '1000' }
  const mirrorConfigs = { 'delete.retention.ms': '86400000' }
  /** Lets the source purge a tombstone for a key that the paused mirror has. */
  async function missTombstone(scene: Scene): Promise<void> {
    await scene.write(scene.east, ['personal'], 'ann')
    await scene.until('mirroring', 1)
    await scene.setPaused(true)
    await scene.compactAway(scene.east, await scene.write(scene.east, [null], 'ann'))
  }

  scenario(
    'continues if it has missed only replaced values',
    async (scene) => {
      await scene.write(scene.east, ['a'])
      await scene.until('mirroring', 1)
      await scene.setPaused(true)
      await scene.compactAway(scene.east, 2)
      await scene.sleep(90_000)
      await scene.setPaused(false)
      await scene.untilVerified()
    },
    { configs },
  )

  scenario(
    'leaves the throttle to the copy while that is behind',
    async (scene) => {
      const { east, west } = scene
      const write = async (from: number) => {
        for (let key = from; key < from + 40; key++) await scene.write(east, ['x'.repeat(1_000)], `${key}`)
      }
      await write(0)
      await scene.until('mirroring', 40)
      await scene.setPaused(true)
      await scene.compactAway(east, 40)
      const { endOffset } = east.leader('t')!.log
      await west.linkTo(east, { bytesPerSecondMax: 4_000 })
      await scene.until('mirroring', endOffset)
      await write(40)
      // The whole throttle allows 18 records in this time, and half of it 9.
      await scene.sleep(5_000)
      expect(west.leader('t')!.log.endOffset).toBeGreaterThanOrEqual(endOffset + 15)
      await scene.untilVerified()
    },
    { configs },
  )

  for (const brokers of [1, 3])
    scenario(
      `stops if it has missed a tombstone, and is copied again on ${brokers} brokers`,
      async (scene) => {
        const { east, west } = scene
        await missTombstone(scene)
        await scene.setPaused(false)
        const { error, leaderEpoch } = await scene.until('overtaken')
        expect(error).toMatch(/1 key has another latest value/)
        if (brokers > 1) west.hosts[2]!.kill()
        await scene.sleep(15_000)
        await scene.repair('copy_again')
        await scene.untilVerified()
        await scene.startAll()
        for (const host of west.hosts) host.cutPower()
        await scene.startAll()
        await scene.write(east, ['later'])
        await scene.untilVerified()
        await scene.sleep(2_000)
        expect(west.leader('t')!.replica.leaderEpoch).toBeGreaterThan(leaderEpoch)
        for (const { log } of west.replicas('t')) {
          const stored = Buffer.concat(await batchesOf(log))
          expect([stored.includes('personal'), stored.includes('later')]).toEqual([false, true])
        }
      },
      { configs, mirrorConfigs, brokers },
    )

  scenario(
    'keeps its doubt across a restart, reports no lag meanwhile, and continues if the gap is accepted',
    async (scene) => {
      const { west } = scene
      await missTombstone(scene)
      await scene.setPaused(false)
      await scene.until('overtaken')
      west.hosts[0]!.kill()
      await scene.startAll()
      expect(await scene.until('overtaken')).toMatchObject({ lagMs: null })
      await scene.repair('accept_gap')
      await scene.write(scene.east, ['later'])
      await scene.untilVerified()
    },
    { configs, mirrorConfigs },
  )

  scenario(
    'remembers an accepted gap across a restart, and stops again only for another key',
    async (scene) => {
      const { east, west } = scene
      const missRecord = async (value: string | null) => {
        await scene.setPaused(true)
        const offset = await scene.write(east, [value], 'bob')
        if (value !== null) await scene.write(east, ['latest'], 'bob')
        await scene.compactAway(east, offset)
        await scene.setPaused(false)
      }
      await missTombstone(scene)
      await scene.write(east, ['first'], 'bob')
      await scene.setPaused(false)
      await scene.until('overtaken')
      await scene.repair('accept_gap')
      await scene.untilVerified()
      west.hosts[0]!.kill()
      await scene.startAll()
      await missRecord('replaced')
      await scene.untilVerified()
      await missRecord(null)
      expect((await scene.until('overtaken')).error).toMatch(/1 key has another latest value/)
    },
    { configs, mirrorConfigs },
  )

  scenario(
    'notices that the source has lost a record, and has compacted its replacement away',
    async (scene) => {
      const rollBack = await scene.saveSource()
      await scene.write(scene.east, ['lost'], 'other')
      await scene.until('mirroring', 1)
      await scene.setPaused(true)
      await rollBack()
      await scene.compactAway(scene.east, 0)
      await scene.setPaused(false)
      await scene.until('overtaken')
    },
    { configs },
  )

  for (const restarts of [false, true])
    scenario(
      `stops before a later transaction commits an aborted record${restarts ? ', after a restart' : ''}`,
      async (scene) => {
        const producer = await scene.pauseInTransaction(false)
        if (restarts) scene.west.hosts[0]!.kill()
        await scene.transact('first', true, 0, producer).ended
        await scene.compactAway(scene.east, 2)
        await scene.startAll()
        await scene.setPaused(false)
        expect((await scene.until('overtaken')).error).toMatch(/purged the marker/)
        expect(scene.west.leader('t')!.replica.lastStableOffset).toBe(0)
      },
      { configs, mirrorConfigs },
    )

  scenario(
    'learns the outcome of an open transaction again after a restart',
    async (scene) => {
      await scene.pauseInTransaction(true)
      scene.west.hosts[0]!.kill()
      await scene.write(scene.east, ['replaced'], 'second')
      await scene.compactAway(scene.east, 1)
      await scene.startAll()
      await scene.setPaused(false)
      await scene.untilVerified()
    },
    { configs },
  )
})

describe('a link', () => {
  scenario('waits while its disk is full, and loses nothing', async (scene) => {
    const { east, west } = scene
    const { disk } = west.hosts[0]!
    await scene.write(east, ['a'])
    await scene.until('mirroring', 1)
    disk.capacityBytes = disk.usedBytes()
    for (let count = 0; count < 20; count++) await scene.write(east, ['x'.repeat(500_000)])
    expect((await scene.until('unavailable')).error).toMatch(/disk/)
    disk.capacityBytes = Number.POSITIVE_INFINITY
    await scene.until('mirroring', 21)
    expect(isDeepStrictEqual(await scene.contents(west), await scene.contents(east))).toBe(true)
  })

  scenario('keeps to its throttle, and reports its lag', async (scene) => {
    await scene.west.linkTo(scene.east, { bytesPerSecondMax: 10_000 })
    for (let count = 0; count < 100; count++) await scene.write(scene.east, ['x'.repeat(1_000)])
    await scene.sleep(5_000)
    const status = await scene.until('mirroring')
    expect(status.endOffset).toBeGreaterThan(35)
    expect(status.endOffset).toBeLessThan(65)
    expect(status.sourceEndOffset).toBe(100)
    expect(status.lagMs ?? Number.POSITIVE_INFINITY).toBeGreaterThan(4_000)
    await scene.until('mirroring', 100)
    await scene.sleep(2_000)
    expect((await scene.until('mirroring', 100)).lagMs).toBeLessThan(1_300)
  })

  scenario('counts the records behind an open transaction of the source as lag', async (scene) => {
    await scene.until('mirroring', 0)
    await scene.transact('stuck', true, 12_000).written
    await scene.write(scene.east, ['acknowledged'])
    await scene.sleep(10_000)
    expect((await scene.until('mirroring', 0)).lagMs).toBeGreaterThanOrEqual(10_000)
  })

  scenario('does not report the end of a source that has fallen silent', async (scene) => {
    expect(await scene.until('mirroring', 0)).toMatchObject({ sourceEndOffset: 0 })
    scene.network.block('east1', 'west1')
    await scene.sleep(6_000)
    const [status] = await scene.west.control.until('t', () => true)
    expect(status).toMatchObject({ sourceEndOffset: null })
    expect(status!.lagMs).toBeGreaterThanOrEqual(6_000)
  })

  scenario('does not report the end of the source from a delayed response', async (scene) => {
    await scene.until('mirroring', 0)
    const { receive } = MirrorPartition.prototype
    const spy = vi.spyOn(MirrorPartition.prototype, 'receive')
    onTestFinished(() => spy.mockRestore())
    spy.mockImplementation(async function (this: MirrorPartition, ...args) {
      await scene.sleep(8_000)
      return receive.apply(this, args)
    })
    await scene.sleep(1_000)
    await scene.write(scene.east, ['missed'])
    await scene.sleep(9_000)
    expect(await scene.until('mirroring', 0)).toMatchObject({ sourceEndOffset: null })
  })

  scenario('copies a record within two round trips', async (scene) => {
    await scene.sleep(8_000)
    for (let count = 1; count <= 30; count++) {
      await scene.sleep(100 * scene.random())
      await scene.write(scene.east, ['a'])
      await scene.sleep(200)
      expect(scene.west.leader('t')!.replica.highWatermark).toBe(count)
    }
  })

  scenario('reads no other cluster than its source', async (scene) => {
    await scene.west.linkTo(scene.east, { sourceClusterId: 'other' })
    await scene.write(scene.east, ['a'])
    expect((await scene.until('unavailable', 0)).error).toMatch(/reads cluster other/)
  })
})

describe('a promotion', () => {
  scenario(
    'takes no offset, and no replica takes another batch with the producer ID of a mirrored one for its retry',
    async (scene) => {
      const { east, west } = scene
      const expectRejected = async (producerId: number) => {
        const records = [{ timestamp: west.client.process.wallMs(), key: null, value: Buffer.from('b') }]
        const batch = encodeBatch({ records, producerId, producerEpoch: 0, baseSequence: 0 })
        expect((await sendBatch(west.client, ADDRESS, batch))?.errorCode).toBe(
          ERROR_CODES.INVALID_PRODUCER_ID_MAPPING,
        )
      }
      for (const id of [7, 8, 9]) await scene.write(east, ['a'], 'k', id)
      await scene.until('mirroring', 3)
      await west.control.promote('t')
      expect(await scene.write(west, ['b'])).toBe(3)
      await expectRejected(7)
      west.hosts
        .find(({ broker }) => broker!.mirrors.dependencies.registry.get('t', 0) === west.leader('t'))!
        .kill()
      expect(await scene.write(west, ['b'])).toBe(4)
      await expectRejected(8)
      for (const host of west.hosts) host.cutPower()
      await scene.startAll()
      expect(await scene.write(west, ['b'])).toBe(5)
      await expectRejected(9)
    },
    { brokers: 3 },
  )

  scenario('aborts a transaction whose marker was not copied, and then cannot fail back', async (scene) => {
    const { east, west } = scene
    const run = (name: string, openMs: number) => {
      const records = [{ timestamp: east.client.process.wallMs(), key: null, value: Buffer.from(name) }]
      return new TransactionalProducer(scene.newClient(east.hosts), name, 2).run(
        [{ address: ADDRESS, records }],
        true,
        openMs,
      )
    }
    const first = run('first', 3_000)
    await scene.sleep(2_000)
    const second = run('second', 8_000)
    await first
    expect(await scene.until('mirroring', 1)).toMatchObject({ sourceEndOffset: 3 })
    await west.control.promote('t')
    const { log, replica } = west.leader('t')!
    expect(replica.lastStableOffset).toBe(2)
    expect(log.abortedTransactionsBetween(0, 2)).toMatchObject([{ firstOffset: 0, lastOffset: 1 }])
    await second
    await east.linkTo(west)
    await east.control.attach('t')
    await scene.until('diverged', 4, east)
  })

  scenario(
    'cannot fail back if compaction hides that the old source has other records',
    async (scene) => {
      const { east, west } = scene
      await scene.until('mirroring', 0)
      await west.control.promote('t')
      await scene.write(east, ['never mirrored'], 'other')
      await scene.compactAway(west, 0)
      await east.linkTo(west)
      await east.control.attach('t')
      await scene.until('diverged', 1, east)
    },
    { configs: COMPACTED },
  )

  scenario('seals a log whose topic became writable too early', async (scene) => {
    await scene.write(scene.east, ['a'], 'k', 7)
    await scene.until('mirroring', 1)
    await scene.west.control.promote('t', { waitsForSeal: false })
    expect(await scene.write(scene.west, ['b'], 'k', 8)).toBe(1)
  })

  scenario(
    'is safe from a new leader that has not heard of it',
    async (scene) => {
      const { east, west } = scene
      await scene.write(east, ['a'])
      await scene.until('mirroring', 1)
      await scene.sleep(1_000)
      const staleHost = west.hosts.find(({ broker }) => {
        const { metadata, registry } = broker!.mirrors.dependencies
        return !metadata.isActiveController && registry.get('t', 0) !== west.leader('t')
      })!
      const catchUp = vi.spyOn(MetadataLoader.prototype, 'resume')
      staleHost.kill()
      await scene.startAll()
      await scene.sleep(3_000)
      ;(catchUp.mock.contexts[0] as MetadataLoader).pause()
      catchUp.mockRestore()
      const { registry } = staleHost.broker!.mirrors.dependencies
      const { broker } = staleHost
      staleHost.broker = null
      await west.control.promote('t')
      staleHost.broker = broker
      await scene.write(east, ['late'])
      const stale = registry.get('t', 0)!
      west.leader('t')!.replica.consensus.transferTo(stale.replica.consensus.self)
      await scene.sleep(3_000)
      expect([stale.replica.isReadyLeader, stale.config.mirror?.phase]).toEqual([true, 'mirroring'])
      expect([stale.log.endOffset, stale.isMirroring]).toEqual([1, false])
    },
    { brokers: 3 },
  )

  scenario('shows no truncation to a consumer with a leader epoch of the source', async (scene) => {
    const { east, west } = scene
    await scene.write(east, ['a'])
    await scene.until('mirroring', 1)
    west.hosts[0]!.kill()
    await scene.write(east, ['b'])
    await scene.startAll()
    await scene.until('mirroring', 2)
    await west.control.promote('t')
    for (const leaderEpoch of [0, 1, 50]) {
      const topics = [{ topic: 't', partitions: [{ partition: 0, currentLeaderEpoch: -1, leaderEpoch }] }]
      const response = await west.client
        .callAny('OffsetForLeaderEpoch', 4, { replicaId: -1, topics })
        .catch(nullIfNoResponse)
      expect(response!.topics[0]!.partitions[0]).toMatchObject({ errorCode: ERROR_CODES.NONE, endOffset: 2 })
    }
  })
})

describe('a source leader that is cut off from its cluster, and keeps responding as in Kafka', () => {
  /** Resolves to the other brokers. The old leader repeats its last responses. */
  async function cutOffLeader(scene: Scene) {
    const { east, network } = scene
    await scene.write(east, ['a'])
    await scene.until('mirroring', 1)
    const leader = east.hosts[east.replicas('t').indexOf(east.leader('t')!)]!
    const others = east.hosts.filter((host) => host !== leader)
    const responses = new Map<string, unknown>()
    const { request } = Connection.prototype
    let isCutOff = false
    const spy = vi.spyOn(Connection.prototype, 'request').mockImplementation(async function (
      this: Connection,
      ...args
    ) {
      if (this.address.host !== leader.hostName) return request.apply(this, args)
      const key = JSON.stringify(args.slice(0, 2))
      if (isCutOff && responses.has(key)) await scene.sleep(500)
      else {
        const response = await request.apply(this, args)
        if (!isCutOff || !responses.has(key)) responses.set(key, response)
      }
      return responses.get(key) as never
    })
    onTestFinished(() => spy.mockRestore())
    await scene.sleep(10_000)
    isCutOff = true
    for (const { name } of others) {
      network.block(name, leader.name)
      network.block(leader.name, name)
    }
    return others
  }

  scenario(
    'is replaced by its successor',
    async (scene) => {
      await cutOffLeader(scene)
      await scene.sleep(15_000)
      await scene.until('mirroring', (await scene.write(scene.east, ['b'])) + 1)
    },
    { brokers: 3 },
  )

  scenario(
    'does not lower the lag if it is the only broker that the link reaches',
    async (scene) => {
      for (const { name } of await cutOffLeader(scene))
        for (const host of scene.west.hosts) scene.network.block(host.name, name)
      await scene.sleep(15_000)
      await scene.write(scene.east, ['b'])
      await scene.sleep(20_000)
      expect((await scene.until('mirroring', 1)).lagMs).toBeGreaterThan(20_000)
    },
    { brokers: 3 },
  )
})

import { isDeepStrictEqual } from 'node:util'
import { uuidToString } from '../../../src/base/uuid.ts'
import type { Partition } from '../../../src/broker/partition/partition.ts'
import { AbortedTransactionFilter } from '../../../src/protocol/aborted-transaction-filter.ts'
import { loadCompression } from '../../../src/protocol/compression.ts'
import {
  batchBaseOffset,
  batchIsControl,
  batchIsTransactional,
  batchProducerId,
  COMPRESSIONS,
} from '../../../src/protocol/record-batch.ts'
import { decodeRecords, encodeBatch } from '../../../src/protocol/records.ts'
import { batchesOf, LINK_NAME, withoutEpoch } from '../../support/fixtures/mirror-control.ts'
import { type ClusterClient, nullIfNoResponse } from '../cluster/cluster-client.ts'
import { ensureTopic } from '../cluster/cluster-state.ts'
import { sendBatch } from '../cluster/producers.ts'
import { TransactionalProducer } from '../cluster/transactional-producer.ts'
import { Violation } from '../cluster/violation.ts'
import { LinkSimulation, type Region } from './link-simulation.ts'

const PARTITIONS = 2
const COMPACTION = { 'cleanup.policy': 'compact', 'segment.ms': '2000', 'min.cleanable.dirty.ratio': '0.1' }
const TOPICS: Readonly<Record<string, Record<string, string>>> = {
  plain: { 'segment.ms': '5000' },
  compacted: COMPACTION,
  // This topic has no transactions, so its mirror must survive every fault without a repair.
  table: COMPACTION,
}
const ADDRESSES = Object.keys(TOPICS).flatMap((topic) =>
  Array.from({ length: PARTITIONS }, (_, partition) => ({ topic, partition })),
)

/**
 * Mirrors east to west under load and faults, promotes west, fails back to east in the same way, and then fails
 * over to east while west still has open transactions. Resolves to the digest of the run.
 * @throws Violation
 */
export async function simulate(
  seed: number,
  phaseMs: number,
  print?: (line: string) => void,
): Promise<string> {
  await loadCompression()
  const simulation = new LinkSimulation(seed, 3, null, print)
  const { east, west } = simulation
  const topics = Object.keys(TOPICS)
  const acknowledged = new Set<string>()
  const promote = (region: Region) => Promise.all(topics.map((topic) => region.control.promote(topic)))
  await simulation.run(async () => {
    await simulation.startAll()
    await Promise.all([west.linkTo(east), east.linkTo(west)])
    for (const [topic, configs] of Object.entries(TOPICS)) {
      await ensureTopic(east.client, topic, { partitions: PARTITIONS, configs })
      await west.control.createMirror(topic, configs, PARTITIONS, topicIdOf(east, topic))
    }
  })
  for (const [source, mirror] of [
    [east, west],
    [west, east],
  ] as const) {
    await simulation.run(
      async () => {
        await withFaults(simulation, load(simulation, source, acknowledged, simulation.sleep(phaseMs)))
        await compare(simulation, source, mirror)
        if (mirror !== west) return
        await withFaults(simulation, promote(west))
        for (const topic of topics) await east.control.attach(topic, topicIdOf(west, topic))
        // A compacted topic can be attached only while the source still has its last batch.
        await compare(simulation, west, east)
      },
      10 * phaseMs + 240_000,
    )
  }
  await simulation.run(
    async () => {
      checkAcknowledged(await committedValues(east), acknowledged)
      const failover = simulation.sleep(phaseMs / 4).then(() => promote(east))
      await withFaults(simulation, load(simulation, west, new Set(), failover))
      await withFaults(simulation, load(simulation, east, acknowledged, simulation.sleep(phaseMs / 4)))
      await settle(simulation, east)
      checkAcknowledged(await committedValues(east), acknowledged)
    },
    10 * phaseMs + 240_000,
  )
  return simulation.events.digest()
}

function topicIdOf(region: Region, topic: string): string {
  return uuidToString(region.replicas(topic)[0]!.topicId)
}

/** Kills brokers of both clusters and cuts their connections until `work` ends. */
async function withFaults(simulation: LinkSimulation, work: Promise<unknown>): Promise<void> {
  const { random, network, east, west } = simulation
  const hosts = [...east.hosts, ...west.hosts]
  const pick = () => hosts[Math.floor(random() * hosts.length)]!
  let isDone = false
  const inject = async (): Promise<void> => {
    while (!isDone) {
      await simulation.sleep(random() < 0.3 ? 20 * random() : 2_000 * random())
      const host = pick()
      const kind = random()
      const others =
        kind < 0.6 ? [] : hosts.filter((other) => other !== host && (kind < 0.8 || random() < 0.5))
      const pairs = others.flatMap(
        ({ name }) =>
          [
            [host.name, name],
            [name, host.name],
          ] as const,
      )
      if (kind < 0.3) host.kill()
      else if (kind < 0.6 && host.state !== 'down') host.cutPower()
      for (const [from, to] of pairs) network.block(from, to)
      await simulation.sleep(5_000 * random())
      for (const [from, to] of pairs) network.unblock(from, to)
      if (host.state === 'down') host.start()
    }
  }
  const ended = work.finally(() => {
    isDone = true
  })
  await Promise.all([ended, inject()])
  await simulation.startAll()
}

/** Writes compressed, idempotent and transactional batches until `end` settles. */
async function load(
  simulation: LinkSimulation,
  region: Region,
  acknowledged: Set<string>,
  end: Promise<unknown>,
): Promise<void> {
  const { random } = simulation
  const prefix = `${region.hosts[0]!.name}@${simulation.clock.nowMs}`
  let isDone = false
  let count = 0
  const recordsOf = ({ process }: ClusterClient) =>
    Array.from({ length: 1 + Math.floor(3 * random()) }, () => ({
      timestamp: process.wallMs(),
      key: Buffer.from(`k${Math.floor(8 * random())}`),
      value: random() < 0.1 ? null : Buffer.from(`${prefix}:${count++}`),
    }))
  const acknowledge = (topic: string, records: ReturnType<typeof recordsOf>): void => {
    for (const { value } of records) if (topic === 'plain' && value !== null) acknowledged.add(String(value))
  }
  const transactions = async (name: string, version: 1 | 2): Promise<void> => {
    const client = simulation.newClient(region.hosts)
    const producer = new TransactionalProducer(client, name, version)
    while (!isDone) {
      const writes = ADDRESSES.filter(({ topic }) => topic !== 'table').map((address) => ({
        address,
        records: recordsOf(client),
      }))
      const outcome = await producer.run(writes, random() < 0.7, 1_000 * random())
      if (outcome === 'committed')
        for (const { address, records } of writes) acknowledge(address.topic, records)
    }
    await producer.initialize()
  }
  const idempotent = async (address: (typeof ADDRESSES)[number]): Promise<void> => {
    const client = simulation.newClient(region.hosts)
    const request = { transactionalId: null, transactionTimeoutMs: 0, producerId: -1, producerEpoch: -1 }
    let response = null
    while (response?.errorCode !== 0) {
      await client.backOff()
      response = await client.callAny('InitProducerId', 4, request).catch(nullIfNoResponse)
    }
    const { producerId, producerEpoch } = response
    for (let baseSequence = 0; !isDone; await simulation.sleep(1_000 * random())) {
      const records = recordsOf(client)
      const compression = COMPRESSIONS[Math.floor(random() * COMPRESSIONS.length)]!
      const batch = encodeBatch({ records, producerId, producerEpoch, baseSequence, compression })
      while ((await sendBatch(client, address, batch, {}))?.errorCode !== 0) {
        client.invalidateMetadata(address.topic)
        await client.backOff()
      }
      acknowledge(address.topic, records)
      baseSequence += records.length
    }
  }
  const ended = end.finally(() => {
    isDone = true
  })
  await Promise.all([ended, transactions('a', 1), transactions('b', 2), ...ADDRESSES.map(idempotent)])
}

/** Waits until all replicas of a cluster have the same end, and no open transaction. */
async function settle(simulation: LinkSimulation, region: Region): Promise<void> {
  const isSettled = ({ topic, partition }: (typeof ADDRESSES)[number]): boolean => {
    const endOffset = region.leader(topic, partition)?.log.endOffset
    return region.replicas(topic, partition).every(({ replica }) => replica.lastStableOffset === endOffset)
  }
  do await simulation.sleep(1_000)
  while (!ADDRESSES.every(isSettled))
}

/**
 * Waits until a mirror has caught up. A partition may stop only if the source can no longer supply the outcome of a
 * transaction. It is then copied again, as its error advises.
 */
async function catchUp(source: Region, mirror: Region, topic: string): Promise<void> {
  for (;;) {
    const statuses = await mirror.control.until(topic, ({ state, error, partition, endOffset }) => {
      if (state === 'overtaken' && /purged the marker/.test(error!)) return true
      if (state === 'diverged' || state === 'overtaken') throw new Violation(`${topic} is ${state}: ${error}`)
      return state === 'mirroring' && endOffset === source.leader(topic, partition)?.log.endOffset
    })
    const stopped = statuses.find(({ state }) => state === 'overtaken')
    if (stopped === undefined) return
    const { partition, error } = stopped
    if (!(await isOutcomeLost(source.replicas(topic, partition), mirror.leader(topic, partition)!)))
      throw new Violation(`${topic} is overtaken without a cause: ${error}`)
    const links = await mirror.hosts[0]!.broker!.links.load()
    const selection = { topics: [topic], partitions: [partition], isErasedAtSource: false }
    await links.call('repair', { name: LINK_NAME, action: 'copy_again', ...selection })
    await mirror.control.until(
      topic,
      (status) => status.partition !== partition || status.state !== 'overtaken',
    )
  }
}

/** Whether a replica of the source has compacted away every copied batch of a transaction that is open in the mirror. */
async function isOutcomeLost(sources: readonly Partition[], mirror: Partition): Promise<boolean> {
  const offsetsByProducer = new Map<number, number[]>()
  for (const batch of await batchesOf(mirror.log)) {
    const producerId = batchProducerId(batch, 0)
    if (batchIsControl(batch, 0)) offsetsByProducer.delete(producerId)
    else if (batchIsTransactional(batch, 0))
      offsetsByProducer.set(producerId, [
        ...(offsetsByProducer.get(producerId) ?? []),
        batchBaseOffset(batch, 0),
      ])
  }
  for (const { log } of sources) {
    const batches = (await batchesOf(log)).filter((batch) => batchIsTransactional(batch, 0))
    const retained = new Set(batches.map((batch) => batchBaseOffset(batch, 0)))
    for (const offsets of offsetsByProducer.values())
      if (!offsets.some((offset) => retained.has(offset))) return true
  }
  return false
}

/** Checks every replica of the mirror against the source, once the mirror has caught up. */
async function compare(simulation: LinkSimulation, source: Region, mirror: Region): Promise<void> {
  await settle(simulation, source)
  for (const topic of Object.keys(TOPICS)) await catchUp(source, mirror, topic)
  await settle(simulation, mirror)
  const contentOf = async (replica: Partition) =>
    replica.config.isCompacted
      ? new Map(
          [...new Map((await committedRecords(replica)).map((record) => [String(record.key), record]))]
            .filter(([, { value }]) => value !== null)
            .map(([key, { offset, value }]) => [key, `${offset} ${value}`]),
        )
      : [
          (await batchesOf(replica.log)).map(withoutEpoch),
          (await committedRecords(replica)).map(({ offset }) => offset),
        ]
  for (const { topic, partition } of ADDRESSES) {
    const expected = await contentOf(source.replicas(topic, partition)[0]!)
    for (const replica of mirror.replicas(topic, partition)) {
      if (!isDeepStrictEqual(await contentOf(replica), expected))
        throw new Violation(`a replica of ${topic}-${partition} differs from its source`)
      // Each partition has one idempotent producer, which can outlive a failover (ADR 109).
      if (mirror === simulation.west && replica.producers.count > 1)
        throw new Violation(
          `a replica of ${topic}-${partition} has kept the state of a transactional producer`,
        )
    }
  }
}

async function committedRecords({ log }: Partition) {
  const filter = new AbortedTransactionFilter(log.abortedTransactionsBetween(log.startOffset, log.endOffset))
  return (await batchesOf(log))
    .filter((batch) => filter.accepts(batch, 0) && !batchIsControl(batch, 0))
    .flatMap((batch) => decodeRecords(batch))
}

async function committedValues(region: Region): Promise<string[]> {
  const partitions = Array.from({ length: PARTITIONS }, (_, index) => region.replicas('plain', index)[0]!)
  const records = (await Promise.all(partitions.map(committedRecords))).flat()
  return records.flatMap(({ value }) => (value === null ? [] : String(value)))
}

function checkAcknowledged(values: readonly string[], acknowledged: ReadonlySet<string>): void {
  const found = new Set(values)
  if (found.size < values.length) throw new Violation('a record was written twice')
  for (const value of acknowledged)
    if (!found.has(value)) throw new Violation(`the acknowledged record ${value} is lost`)
  if (acknowledged.size === 0) throw new Violation('no record was acknowledged')
}

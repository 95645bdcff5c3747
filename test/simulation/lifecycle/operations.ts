import { uuidFromString, uuidToString } from '../../../src/base/uuid.ts'
import { archiveIdOf } from '../../../src/broker/archive/archive-state.ts'
import { SEAL } from '../../../src/broker/archive/folder-index.ts'
import { selectTopics } from '../../../src/broker/erasure/erasure-preview.ts'
import { erasureOf } from '../../../src/broker/erasure/stored-erasure.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { nullIfNoResponse } from '../cluster/cluster-client.ts'
import { ensureTopic, metadataOf } from '../cluster/cluster-state.ts'
import { SimulatedBucket } from '../cluster/tiered/simulated-bucket.ts'
import { Violation } from '../cluster/violation.ts'
import { applyRetention, checkTopics } from './checks.ts'
import { endOf, recordsOf, type TopicModel, type Written } from './model.ts'
import type { Site } from './site.ts'

export const DAY_MS = 86_400_000
const KEYS = ['ann', 'bob', 'eve', 'joe']
const WRITE_PAUSE_MS_MAX = 2_000
const ERASURE_WAIT_MS = 12_000

const tieringConfigs = (site: Site) => ({
  'remote.storage.enable': 'true',
  'local.retention.bytes': site.pick(['0', '0', '300', '-2']),
})

export async function createTopic(site: Site, name: string): Promise<void> {
  const isTiered = site.chance(0.7)
  const partitionCount = site.pick([1, 1, 2])
  const segmentMs = site.pick([1_000, 1_000, DAY_MS / 2])
  const configs = {
    'cleanup.policy': 'delete',
    'retention.ms': '-1',
    'segment.ms': `${segmentMs}`,
    'min.cleanable.dirty.ratio': '0.01',
    ...(isTiered && tieringConfigs(site)),
  }
  const id = await createAndIdentify(site, name, partitionCount, configs)
  const partitions = Array.from({ length: partitionCount }, () => ({
    records: [],
    deletedEnd: 0,
    releasedEnd: 0,
  }))
  const state = { isTiered, wasArchived: false, isCompacted: false, wasCompacted: false, retentionMs: -1 }
  site.model.timeline.topics.set(name, { id, name, partitions, segmentMs, ...state })
}

async function createAndIdentify(
  site: Site,
  name: string,
  partitions: number,
  configs: Record<string, string>,
) {
  site.log(`create ${name} with ${partitions} partitions and ${JSON.stringify(configs)}`)
  await site.endFaults()
  await ensureTopic(site.client, name, { partitions, replicas: site.simulation.hosts.length, configs })
  const ids = new Set<string>()
  // A stale broker would still serve an earlier topic of this name.
  await site.eventually(async () => {
    ids.clear()
    for (const host of site.simulation.hosts) {
      const topic = (await metadataOf(site.client, host.name))?.topics.find((one) => one.name === name)
      ids.add(topic ? uuidToString(topic.topicId) : '')
    }
    return ids.size === 1 && !ids.has('') ? null : `the brokers disagree about ${name}`
  })
  site.client.invalidateMetadata(name)
  return [...ids][0]!
}

/** Deletes a topic by its ID, so that a repeated request cannot delete its successor. */
export function deleteTopicById(site: Site, name: string, id: string): Promise<void> {
  const request = { topics: [{ name: null, topicId: uuidFromString(id)! }], topicNames: [], timeoutMs: 2_000 }
  return site.change(`delete ${name}`, async () => {
    const response = await site.client.callAny('DeleteTopics', 6, request).catch(nullIfNoResponse)
    const errorCode = response?.responses[0]?.errorCode
    return errorCode === 0 || errorCode === ERROR_CODES.UNKNOWN_TOPIC_ID
  })
}

export async function deleteTopic(site: Site, topic: TopicModel): Promise<void> {
  const { model } = site
  for (const partition of topic.partitions) model.release(partition, Number.POSITIVE_INFINITY, site.nowMs)
  if (!site.deletedMs.has(topic.id)) site.deletedMs.set(topic.id, site.nowMs)
  await deleteTopicById(site, topic.name, topic.id)
  model.timeline.topics.delete(topic.name)
  model.timeline.deletedTopicIds.push(topic.id)
}

function configure(site: Site, { name: resourceName }: TopicModel, changes: Record<string, string>) {
  const configs = Object.entries(changes).map(([name, value]) => ({ name, value, configOperation: 0 }))
  const request = { resources: [{ resourceType: 2, resourceName, configs }], validateOnly: false }
  return site.change(`configure ${resourceName} with ${JSON.stringify(changes)}`, async () => {
    const response = await site.client.callAny('IncrementalAlterConfigs', 1, request).catch(nullIfNoResponse)
    return response?.responses[0]?.errorCode === 0
  })
}

/** Lets a pass of retention or compaction finish that began with the previous config. */
async function outwaitPreviousConfig(site: Site): Promise<void> {
  await site.endFaults()
  await site.process.sleep(3_000)
  applyRetention(site)
}

export async function changeRetention(site: Site, topic: TopicModel): Promise<void> {
  const ageMs = site.nowMs - (site.pick(recordsOf(topic))?.timestampMs ?? site.nowMs)
  const retentionMs = site.pick([-1, 20_000, ageMs + DAY_MS / 2, ageMs + DAY_MS / 2])
  const isShorter = retentionMs >= 0 && (topic.retentionMs < 0 || retentionMs < topic.retentionMs)
  applyRetention(site)
  if (isShorter) topic.retentionMs = retentionMs
  await configure(site, topic, { 'retention.ms': `${retentionMs}` })
  if (!isShorter) await outwaitPreviousConfig(site)
  topic.retentionMs = retentionMs
}

export async function toggleCompaction(site: Site, topic: TopicModel): Promise<void> {
  const isCompacted = !topic.isCompacted
  applyRetention(site)
  topic.wasCompacted = true
  topic.isCompacted = false
  await configure(site, topic, { 'cleanup.policy': isCompacted ? 'compact' : 'delete' })
  if (isCompacted) await outwaitPreviousConfig(site)
  topic.isCompacted = isCompacted
}

export async function turnTieringOn(site: Site, topic: TopicModel): Promise<void> {
  const isPaused = topic.isTiered && site.chance(0.2)
  const limit = isPaused && { 'local.retention.bytes': '-2' }
  await configure(site, topic, {
    ...tieringConfigs(site),
    ...limit,
    'remote.log.copy.disable': `${isPaused}`,
  })
  topic.isTiered = true
}

export async function turnTieringOff(site: Site, topic: TopicModel): Promise<void> {
  for (const partition of topic.partitions) site.model.release(partition, endOf(partition), site.nowMs)
  await configure(site, topic, { 'remote.storage.enable': 'false', 'remote.log.delete.on.disable': 'true' })
  await outwaitPreviousConfig(site)
  topic.isTiered = false
}

export async function deleteRecords(
  site: Site,
  topic: TopicModel,
  index: number,
  offset: number,
): Promise<void> {
  const partition = topic.partitions[index]!
  const request = {
    topics: [{ name: topic.name, partitions: [{ partitionIndex: index, offset }] }],
    timeoutMs: 2_000,
  }
  site.model.release(partition, offset, site.nowMs)
  await site.change(`delete the records of ${topic.name}-${index} before ${offset}`, async () => {
    const call = site.client.callLeader(topic.name, index, 'DeleteRecords', 2, request)
    const errorCode = (await call.catch(nullIfNoResponse))?.topics[0]?.partitions[0]?.errorCode
    if (errorCode !== 0) site.client.invalidateMetadata(topic.name)
    return errorCode === 0
  })
  partition.deletedEnd = Math.max(partition.deletedEnd, offset)
}

export function deleteSomeRecords(site: Site, topic: TopicModel): Promise<void> {
  const index = site.pick(topic.partitions.keys())
  const offset = Math.floor(site.simulation.random() * (endOf(topic.partitions[index]!) + 1))
  return deleteRecords(site, topic, index, offset)
}

/** Returns a batch of new records, and the function that adds them to the model once their offsets are known. */
function newBatch(site: Site, topic: TopicModel, partition: number, isTransactional: boolean) {
  const { model } = site
  const timestampMs = site.nowMs - site.lagMs
  const written = Array.from({ length: site.pick([1, 2, 3]) }, (): Written => {
    const record = {
      topicId: topic.id,
      partition,
      key: site.pick(KEYS),
      value: `<v${model.written.size}>`,
      timestampMs,
      isTransactional,
      branch: model.branch,
      offset: null,
      outcome: isTransactional ? ('unknown' as const) : ('committed' as const),
    }
    model.written.set(record.value, record)
    return record
  })
  return {
    written,
    address: { topic: topic.name, topicId: uuidFromString(topic.id)!, partition },
    records: written.map(({ key, value }) => ({
      timestamp: timestampMs,
      key: Buffer.from(key),
      value: Buffer.from(value),
    })),
    onAcknowledged(baseOffset: number) {
      for (const [index, record] of written.entries()) record.offset = baseOffset + index
      topic.partitions[partition]!.records.push(...written)
      const values = written.map(({ key, value }) => `${key}=${value}`).join(' ')
      site.log(`wrote ${values} to ${topic.name}-${partition} at offset ${baseOffset}`)
    },
  }
}

export async function write(site: Site, topic: TopicModel): Promise<void> {
  const partition = site.pick(topic.partitions.keys())
  for (let count = site.pick([1, 2, 3]); count > 0; count--) {
    site.lagMs = Math.max(0, site.lagMs - site.pick([0, 1, 2]) * DAY_MS)
    const { address, records, onAcknowledged } = newBatch(site, topic, partition, false)
    onAcknowledged(await site.writer.write(address, records))
    await site.process.sleep(site.simulation.random() * WRITE_PAUSE_MS_MAX)
  }
}

export async function writeTransaction(site: Site, topic: TopicModel): Promise<void> {
  const batches = topic.partitions.map((_, partition) => newBatch(site, topic, partition, true))
  const writes = batches.map((batch) => ({
    ...batch,
    address: { topic: topic.name, partition: batch.address.partition },
  }))
  const outcome = await site.transactions.run(writes, site.chance(0.6), site.pick([0, 0, 3_000]))
  await site.transactions.initialize()
  for (const record of batches.flatMap(({ written }) => written)) record.outcome = outcome
  site.log(`the transaction is ${outcome}`)
  // The markers follow the response.
  await site.endFaults()
  await site.process.sleep(1_000)
}

/** Erases one key from all topics, as `POST /v1/erasures` does. */
export async function erase(site: Site): Promise<void> {
  const { model } = site
  const key = site.pick(KEYS)
  const prepare = () =>
    site.onBroker(async (broker) => {
      const erasures = await broker.erasures.load()
      const { metadata, environment } = erasures.context
      if (!(await metadata.barrier.pass())) return null
      const { covered, deleted } = await selectTopics(metadata, environment, () => true)
      const prepared = await erasures.prepare(covered, [Buffer.from(key)])
      return { ...prepared, topics: [...prepared.topics, ...deleted] }
    })
  const erasure = await prepare()
  if (erasure === null) return
  const topicIds = erasure.topics.map(({ id }) => id)
  for (const { id, name } of model.timeline.topics.values())
    if (!topicIds.includes(id)) throw new Violation(`an erasure of all topics omits ${name}`)
  const values = [...model.written.values()]
    .filter((record) => record.key === key && topicIds.includes(record.topicId))
    .map(({ value }) => value)
  for (const value of values) model.erasable.add(value)
  // topic-recovery.md, "Erased records": a request also applies to the earlier topics with the name of one that it covers.
  const names = new Set(erasure.topics.map(({ name }) => name))
  const backedUp = site.backups.flatMap(({ all }) =>
    all.flatMap(({ timeline }) => [...timeline.topics.values()]),
  )
  const earlierIds = new Set(backedUp.filter(({ name }) => names.has(name)).map(({ id }) => id))
  for (const record of model.written.values())
    if (record.key === key && earlierIds.has(record.topicId)) site.erasableInRecovery.add(record.value)
  const stored = () =>
    site.onBroker(async (broker) =>
      erasureOf((await broker.erasures.load()).context.metadata.image, erasure.id),
    )
  await site.change(`erase ${key} with request ${erasure.id}`, async () => {
    const submitting = site.onBroker(async (broker) =>
      (await broker.erasures.load()).submit(erasure, 'User:operator'),
    )
    return (await submitting) !== null || (await stored()) !== null
  })
  model.timeline.erasures.push({ id: erasure.id, values })
  const endMs = site.nowMs + (site.chance(0.7) ? ERASURE_WAIT_MS : 0)
  while (site.nowMs < endMs && !(await stored())?.completion) await site.process.sleep(500)
  if (site.removed.size === 0 || site.simulation.otherBuckets.size > 0 || !(await stored())?.completion)
    return
  // A missing object could return with the records, unless the leader has uploaded them again.
  await site.endFaults()
  await site.eventually(async () => {
    const unreadable = await checkTopics(site)
    return unreadable && `an erasure is complete, although an object of ${unreadable} is missing`
  })
}

export async function removeObject(site: Site): Promise<void> {
  const [key, bytes] = site.pick(site.objectsOf())
  site.log(`remove the object ${key}`)
  // Erasure can seal the name of a removed object, whose records are still missing afterwards.
  if (!(site.removed.has(key) && bytes.equals(SEAL))) site.removed.set(key, bytes)
  site.bucket.objects.delete(key)
}

/** Puts the removed objects back, unless their names are in use again. */
export async function putObjectsBack(site: Site): Promise<void> {
  for (const [key, bytes] of site.removed) {
    if (site.bucket.objects.get(key)?.equals(SEAL) === false) continue
    site.log(`put back the object ${key}`)
    site.bucket.objects.set(key, bytes)
    site.putBack.add(bytes)
  }
  site.removed.clear()
}

/** Returns the objects that erasure has replaced, each with the version before. */
export function previousVersions({ bucket }: Site): [key: string, bytes: Buffer][] {
  return [...bucket.objects].flatMap(([key, bytes]) => {
    const previous = bucket.previousVersions.get(bytes)
    return previous === undefined ? [] : [[key, previous] as [string, Buffer]]
  })
}

export async function putPreviousVersionBack(site: Site): Promise<void> {
  const [key, bytes] = site.pick(previousVersions(site))
  site.log(`put back the previous version of ${key}`)
  site.bucket.objects.set(key, bytes)
  site.putBack.add(bytes)
}

export async function restart(site: Site): Promise<void> {
  site.log('restart all brokers')
  for (const host of site.simulation.hosts) host.kill()
  await site.endFaults()
}

/** Restarts one broker with an empty bucket of its own, as after a failed mount. */
export async function giveWrongArchive(site: Site): Promise<void> {
  const { simulation } = site
  const host = site.pick(simulation.hosts)
  site.log(`give ${host.name} a wrong archive`)
  simulation.otherBuckets.set(host, new SimulatedBucket(simulation))
  host.kill()
  host.start()
}

/** Gives all brokers the archive that has the cluster's records. That is the wrong one if it got the first upload. */
export async function fixArchive(site: Site): Promise<void> {
  const { hosts, otherBuckets } = site.simulation
  const [host, bucket] = [...otherBuckets][0] ?? []
  if (host === undefined || bucket === undefined) return
  site.log('give all brokers the same archive')
  await site.endFaults()
  const { metadata } = site.brokers[0]!.archive.loaded!.context
  await site.eventually(async () => ((await metadata.barrier.pass()) ? null : 'there is no controller'))
  const isUsed = archiveIdOf(metadata.image) === bucket.objects.get('archive-id')?.toString()
  for (const one of isUsed ? hosts : [host]) one.kill()
  if (isUsed) {
    if (site.objectsOf().length > 0) throw new Violation('the cluster has uploaded to two archives')
    site.bucket.objects.clear()
    for (const [key, bytes] of bucket.objects) site.bucket.objects.set(key, bytes)
  }
  otherBuckets.clear()
  await site.endFaults()
}

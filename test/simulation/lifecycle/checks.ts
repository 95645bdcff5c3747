import { type Uuid, uuidFromString } from '../../../src/base/uuid.ts'
import { archiveStatesOf } from '../../../src/broker/archive/archive-state.ts'
import { erasureOf, erasuresOf } from '../../../src/broker/erasure/stored-erasure.ts'
import { checkClusterHealth } from '../../../src/kafka-client/admin/cluster-health.ts'
import { isBatchCrcValid, validateBatchHeader } from '../../../src/protocol/record-batch.ts'
import type { BrokerHost } from '../cluster/broker-host.ts'
import { COMMITTED, EARLIEST, offsetOf, readPartition } from '../cluster/consumers.ts'
import type { FetchedRecord } from '../cluster/fetched-records.ts'
import { Violation } from '../cluster/violation.ts'
import { type PartitionModel, type TopicModel, valuesIn, type Written } from './model.ts'
import type { Site } from './site.ts'

/** The time in which a broker notices that it has another archive. */
const NOTICE_MS = 15_000

/** Checks the invariants of the files and objects. They hold at all times, also during faults. */
export class Auditor {
  readonly #site: Site
  /** The values on each broker's disk at the last audit, in the timeline `#branch`. */
  readonly #localValues = new Map<BrokerHost, Set<string>>()
  #branch = 0
  /** The live values beyond the end of a folder, which a leader uploads again (concepts/tiered-storage.md, "repeated"). */
  readonly #repeated = new Set<string>()

  constructor(site: Site) {
    this.#site = site
    site.bucket.onDelete = (key, bytes) => this.#onDelete(key, bytes)
    site.bucket.onEffect = (_host, operation, key) => {
      const [, topicId, , , name] = key.split('/')
      const bytes = site.bucket.objects.get(key)
      const isUpload = operation === 'put' && name && bytes && !site.bucket.previousVersions.has(bytes)
      if (!isUpload) return
      for (const topic of site.model.timeline.topics.values())
        if (topic.id === topicId) topic.wasArchived = true
    }
  }

  /** An object must outlast the deletion of its records by `remote.delete.delay.ms`, unless another one has them. */
  #onDelete(key: string, bytes: Buffer): void {
    const site = this.#site
    applyRetention(site)
    const others = [...site.objectsOf().filter(([other]) => other !== key), ...site.removed]
    const elsewhere = valuesIn(others.map(([, content]) => content))
    for (const value of valuesIn([bytes])) {
      site.expired.add(value)
      if (elsewhere.has(value) || site.model.erasable.has(value)) continue
      if (site.model.written.get(value)!.offset === null) continue
      if (this.#repeated.has(`${key.slice(0, key.lastIndexOf('/') + 1)} ${value}`)) continue
      const sinceMs = site.nowMs - (site.model.releasedMs.get(value) ?? site.nowMs)
      if (sinceMs < site.deleteDelayMs)
        site.simulation.fail(new Violation(`an object was removed too early: ${value} in ${key}`))
    }
  }

  #noteRepeated(required: readonly Written[]): void {
    for (const { broker } of this.#site.simulation.hosts)
      for (const { state } of broker ? archiveStatesOf(broker.mirrors.dependencies.metadata.image) : [])
        for (const { path, endOffset, isDraft } of state.folders)
          for (const { topicId, partition, offset, value } of endOffset === null || isDraft ? [] : required)
            if (path.includes(`/${topicId}/${partition}/`) && offset! >= endOffset!)
              this.#repeated.add(`${path} ${value}`)
  }

  /** @throws Violation */
  // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
  async audit(): Promise<void> {
    const site = this.#site
    const { model, simulation } = site
    const erased = await completelyErased(site)
    const disks = await site.readDisks()
    applyRetention(site)
    if (this.#branch !== model.branch) this.#localValues.clear()
    this.#branch = model.branch
    const required = [...model.timeline.topics.values()].flatMap((topic) =>
      topic.partitions.flatMap((partition) => model.required(topic, partition)),
    )
    this.#noteRepeated(required)
    const removed = valuesIn(site.removed.values())
    for (const [index, host] of simulation.hosts.entries()) {
      const files = [...disks[index]!]
      const contentsOf = (isWal: boolean) =>
        files.flatMap(([path, bytes]) => (path.startsWith('/data/wal.') === isWal ? (bytes ?? []) : []))
      const local = valuesIn(contentsOf(false))
      const topicIds = [...new Set(Array.from(erased, (value) => model.written.get(value)!.topicId))]
      const logged = valuesIn(
        contentsOf(true).flatMap((wal) => topicIds.flatMap((id) => walBatchesOf(wal, uuidFromString(id)!))),
      )
      const archived = site.archivedValues('', host)
      for (const value of [...local, ...logged])
        if (erased.has(value)) throw new Violation(`an erasure is complete, but ${host.name} has ${value}`)
      // A file that is not synced can vanish in a power loss, so only those of a running broker count.
      for (const { value } of host.state === 'running' ? required : []) {
        const isDeleted = this.#localValues.get(host)?.has(value) && !local.has(value)
        if (
          isDeleted &&
          !archived.has(value) &&
          !removed.has(value) &&
          !(await this.#isAboveStart(host, value))
        )
          throw new Violation(`${host.name} has deleted ${value}, which its archive does not have`)
      }
      if (host.state !== 'running') continue
      // A record that is first seen below the start offset was deleted earlier, perhaps with another archive.
      const tracked = new Set<string>()
      for (const { value } of required)
        if (
          local.has(value) &&
          (this.#localValues.get(host)?.has(value) || (await this.#isAboveStart(host, value)))
        )
          tracked.add(value)
      this.#localValues.set(host, tracked)
    }
    for (const [key, bytes] of site.objectsOf())
      for (const value of site.wasPutBack(bytes) ? [] : valuesIn([bytes]))
        if (erased.has(value))
          throw new Violation(`an erasure is complete, but the bucket has ${value} in ${key}`)
  }

  /** Returns whether a record is missing from the end of a replica, from where the leader sends it again. */
  async #isAboveStart({ broker }: BrokerHost, value: string): Promise<boolean> {
    const { topicId, partition, offset } = this.#site.model.written.get(value)!
    const topic = [...this.#site.model.timeline.topics.values()].find(({ id }) => id === topicId)!
    return offset! >= (broker?.mirrors.dependencies.registry.get(topic.name, partition)?.log.startOffset ?? 0)
  }

  /** Forgets which records the brokers had, because their archive is about to change. */
  forget(): void {
    this.#localValues.clear()
  }
}

const retentionAppliedMs = new WeakMap<Site, number>()

/** Brings the model up to date with the clock. Call it before and after a change of the retention. */
export function applyRetention(site: Site): void {
  site.model.applyRetention(site.nowMs, retentionAppliedMs.get(site) ?? 0)
  retentionAppliedMs.set(site, site.nowMs)
}

/** Returns a topic's batches in a WAL file, also those from before the file was reused. */
function walBatchesOf(wal: Buffer, topicId: Uuid): Buffer[] {
  const batches: Buffer[] = []
  for (let at = wal.indexOf(topicId, 0, 'latin1'); at >= 0; at = wal.indexOf(topicId, at + 1, 'latin1')) {
    // An entry's header ends with the length, the partition and the topic ID.
    const bytes = wal.subarray(at + 16, at + 16 + wal.readUInt32BE(Math.max(0, at - 8)))
    if (validateBatchHeader(bytes, 0, bytes.length) === null && isBatchCrcValid(bytes, 0)) batches.push(bytes)
  }
  return batches
}

/** Resolves to the values of the requests that a broker reports as complete. */
export async function completelyErased({ model, brokers: [broker] }: Site): Promise<Set<string>> {
  if (broker === undefined || model.timeline.erasures.length === 0) return new Set()
  const { image } = (await broker.erasures.load()).context.metadata
  // A restore merges the requests that it repeats.
  const repeated = erasuresOf(image).filter(({ owner }) => owner === 'restore')
  const isComplete = (id: string) => {
    const stored = erasureOf(image, id)
    const standIns = stored === null ? (id.startsWith('restored') ? repeated : []) : [stored]
    return standIns.length > 0 && standIns.every(({ completion }) => completion !== null)
  }
  return new Set(model.timeline.erasures.flatMap(({ id, values }) => (isComplete(id) ? values : [])))
}

/** Reads a partition once and compares it with the model. Resolves to null if it cannot be read now. */
async function checkPartition(site: Site, topic: TopicModel, index: number): Promise<FetchedRecord[] | null> {
  const address = { topic: topic.name, partition: index }
  const partition = topic.partitions[index]!
  const name = `${topic.name}-${index}`
  const erased = await completelyErased(site)
  const found = await readPartition(site.client, address, COMMITTED)
  const startOffset = found && (await offsetOf(site.client, address, EARLIEST))
  if (found === null || startOffset === null) return null
  applyRetention(site)
  const records = found.records.filter(({ isTombstone }) => !isTombstone)
  for (const { offset, value } of records) {
    const expected = partition.records.find((record) => record.offset === offset)
    if (expected?.value !== value || expected.outcome === 'aborted')
      throw new Violation(`${name} has ${value} at offset ${offset}, instead of ${JSON.stringify(expected)}`)
    if (erased.has(value))
      throw new Violation(`an erasure is complete, but a consumer of ${name} reads ${value}`)
    if (offset < partition.deletedEnd) throw new Violation(`${name} has the deleted record ${value}`)
  }
  const fromOffset = Math.min(startOffset, partition.releasedEnd)
  for (const { value, offset } of site.model.required(topic, partition, fromOffset))
    if (!records.some((record) => record.value === value))
      throw new Violation(`${name} has lost ${value} at offset ${offset}`)
  return records
}

/** Reads all topics once. Resolves to the name of a partition that cannot be read now, or to null. @throws Violation */
export async function checkTopics(site: Site): Promise<string | null> {
  let unreadable: string | null = null
  for (const topic of site.model.timeline.topics.values())
    for (const index of topic.partitions.keys())
      if ((await checkPartition(site, topic, index)) === null) unreadable = `${topic.name}-${index}`
  return unreadable
}

/** Returns the offset below which all records are older than `retention.ms` plus `segment.ms` at `nowMs`. */
function overdueEnd(site: Site, topic: TopicModel, { records }: PartitionModel, nowMs: number): number {
  let end = 0
  // A marker, a tombstone or an erasure gives a segment the current time, and the later segments wait for it.
  for (const [position, { offset, timestampMs, value }] of records.entries()) {
    if (offset !== position || site.model.erasable.has(value) || records[position]!.isTransactional) {
      const last = records.findLast(
        (record, at) => at < position && timestampMs - record.timestampMs > topic.segmentMs,
      )
      return Math.min(end, (last?.offset ?? -1) + 1)
    }
    if (nowMs - timestampMs > topic.retentionMs + topic.segmentMs) end = offset + 1
  }
  return end
}

/** Waits until retention has removed all overdue records. The archive must be intact. @throws Violation */
export async function checkRetention(site: Site): Promise<void> {
  await site.endFaults()
  const { nowMs } = site
  for (const topic of site.model.timeline.topics.values())
    for (const [index, partition] of topic.retentionMs < 0 || topic.wasCompacted
      ? []
      : topic.partitions.entries()) {
      const end = overdueEnd(site, topic, partition, nowMs)
      await site.eventually(async () => {
        const start = await offsetOf(site.client, { topic: topic.name, partition: index }, EARLIEST)
        const reason = `${topic.name}-${index} keeps offsets ${start} to ${end - 1} beyond their retention`
        return (start ?? -1) >= end ? null : reason
      })
    }
}

/** Runs `archive check`. Resolves to its report, or to null if it is incomplete. */
export async function runArchiveCheck(site: Site, isFull: boolean) {
  return site.onBroker(async ({ archive }) => {
    const report = archive.loaded!.admin.startCheck(isFull)
    while (!report.isDone) await site.process.sleep(100)
    site.log(`archive check: ${JSON.stringify([report.error, report.counts, report.damaged])}`)
    return report.error === null && report.counts.unchecked === 0 ? report : null
  })
}

/** If `archive check` finds nothing, every record must be readable, and no erased one may be in the bucket. */
export async function checkArchiveClaim(site: Site): Promise<void> {
  await site.endFaults()
  const erased = await completelyErased(site)
  const report = await runArchiveCheck(site, site.chance(0.5))
  if (report === null || report.counts.damaged > 0) return
  for (const value of site.archivedValues())
    if (erased.has(value))
      throw new Violation(`archive check succeeded, but the bucket has the erased ${value}`)
  if (site.simulation.otherBuckets.size > 0 || site.removed.size > 0) return
  await site.eventually(async () => {
    const unreadable = await checkTopics(site)
    return unreadable && `archive check succeeded, but ${unreadable} cannot be read`
  })
}

/** `cluster health` must fail while the brokers of a tiered topic see different archives. */
export async function checkHealthClaim(site: Site): Promise<void> {
  const isTiered = [...site.model.timeline.topics.values()].some((topic) => topic.isTiered)
  if (site.simulation.otherBuckets.size === 0 || !isTiered) return
  await site.endFaults()
  await site.process.sleep(NOTICE_MS)
  await site.eventually(async () => {
    const health = await site
      .withCluster((cluster) => checkClusterHealth(cluster, []))
      .catch(site.nullIfFailed)
    const isReported = health?.problems.some(({ kind }) => kind.startsWith('archive'))
    return isReported ? null : 'cluster health does not report that the brokers have different archives'
  }, NOTICE_MS)
}

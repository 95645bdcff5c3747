import { type RecoveredPartition, recoverTopic } from '../../../src/backup/recover/recover-topic.ts'
import { uuidToString } from '../../../src/base/uuid.ts'
import { ArchiveStore } from '../../../src/broker/archive/archive-store.ts'
import { parseObjectKey } from '../../../src/broker/archive/folder-index.ts'
import { metadataOf } from '../cluster/cluster-state.ts'
import { COMMITTED, readPartition } from '../cluster/consumers.ts'
import { Violation } from '../cluster/violation.ts'
import { erasuresSince } from './backup-operations.ts'
import { completelyErased } from './checks.ts'
import { endOf, type TopicModel, valuesIn, type Written } from './model.ts'
import { deleteTopicById } from './operations.ts'
import type { BackupModel, Backups, Site } from './site.ts'

/** The backup from which a recovery must start, and the topic as it was then. */
interface Base {
  readonly backup: BackupModel
  readonly topic: TopicModel
}

// The quoted titles in this file are the sections of docs/operations/topic-recovery.md that allow an exception.

/** Recovers a topic from any repository, to its end or to a time, and follows the time that the command suggests. */
export async function recover(site: Site, name: string): Promise<void> {
  const backups = site.pick(site.backups.filter(({ all }) => all.length > 0))
  const candidates = backups.all.flatMap((backup): Base[] => {
    const topic = backup.timeline.topics.get(name)
    return topic === undefined ? [] : [{ backup, topic }]
  })
  if (candidates.length === 0) return
  await site.endFaults()
  // "How long you can recover": a pruned backup promises nothing, except the last one of a deleted tiered topic.
  const isPromised = ({ backup, topic }: Base) =>
    !backup.isPruned ||
    (topic.isTiered &&
      backup.branch === site.model.branch &&
      site.nowMs - (site.deletedMs.get(topic.id) ?? 0) < site.deleteDelayMs &&
      candidates.findLast((other) => other.topic.id === topic.id)!.backup === backup)
  const bases = candidates.filter(isPromised)
  if (site.chance(0.5)) {
    const { takenAtMs } = site.pick(candidates).backup
    const untilMs = Math.floor(takenAtMs + site.simulation.random() * (site.nowMs - takenAtMs))
    const base = candidates.findLast(({ backup }) => !backup.isPruned && backup.takenAtMs <= untilMs)
    const isLast = base === candidates.findLast(({ backup }) => backup.takenAtMs <= untilMs)
    // "Rollbacks": if one has followed the backup, the time selects one of two histories.
    const isOneHistory = base?.backup.branch === backups.all.at(-1)!.branch
    await recoverAndCheck(site, backups, name, untilMs, isLast && isOneHistory ? base : undefined)
    return
  }
  const isNewest = bases.at(-1) === candidates.at(-1)
  const suggestedMs = await recoverAndCheck(site, backups, name, null, isNewest ? bases.at(-1) : undefined)
  const earlier = candidates.findLast(({ topic }) => topic.id !== candidates.at(-1)!.topic.id)
  const isOneBranch = candidates.every(({ backup }) => backup.branch === candidates[0]!.backup.branch)
  if (suggestedMs !== null && isNewest && isOneBranch && earlier !== undefined && bases.includes(earlier))
    await recoverAndCheck(site, backups, name, suggestedMs, earlier, true)
}

/** Resolves to the time that the command suggests for an earlier topic of the same name, or to null. */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
async function recoverAndCheck(
  site: Site,
  backups: Backups,
  name: string,
  untilMs: number | null,
  expectedBase: Base | undefined,
  isSuggested = false,
): Promise<number | null> {
  const target = `recovered-${site.simulation.clock.firedCount}`
  const store = site.bucket.storeOf(site.simulation.hosts[0]!, site.process)
  const erased = await completelyErased(site)
  const limitMs = isSuggested || untilMs === null ? Number.POSITIVE_INFINITY : untilMs
  const expected = expectedBase === undefined ? [] : expectedRecords(site, backups, expectedBase, limitMs)
  site.log(`recover ${name} until ${untilMs} into ${target}`)
  const result = await site
    .withCluster((cluster) =>
      recoverTopic({
        cluster,
        repository: backups.repository,
        archive: new ArchiveStore(store, null, site.process),
        topic: name,
        target: { name: target, configs: {} },
        skipsMissing: true,
        until: untilMs === null ? null : { ms: untilMs, text: `${untilMs}` },
        signal: new AbortController().signal,
        onProgress: () => {},
        log: (message) => site.log(message),
      }),
    )
    .catch(site.nullIfFailed)
  const recovered = await readAndDelete(site, target)
  const lost = new Set([...valuesIn(site.removed.values()), ...site.erasableInRecovery])
  // "Recover a tiered topic": the name can select a later topic, which only the archive has.
  const isInNoBackup = (id: string) =>
    backups.all.every(({ timeline }) => timeline.topics.get(name)?.id !== id)
  const base = result !== null && isInNoBackup(result.topicId) ? undefined : expectedBase
  // "Rollbacks": a history that the cluster has archived after its last backup can replace records of that backup.
  const isReplaced = ({ partition, offset }: Written) =>
    base!.backup.branch !== backups.branch &&
    offset! >= (result?.partitions[partition]?.conflict?.from ?? Number.POSITIVE_INFINITY)
  // "How long you can recover": the cluster has removed the expired objects. "Recover a tiered topic": others are missing.
  const required = base === undefined ? [] : expected.filter((record) => !isReplaced(record))
  for (const { value } of required)
    if (!recovered.includes(value) && !site.expired.has(value) && !lost.has(value))
      throw new Violation(
        `the recovery of ${name}${isSuggested ? ' to the suggested time' : ''} ${result === null ? 'fails, and ' : ''}lacks ${value}`,
      )
  const applied =
    base === undefined ? [] : erasuresSince(backups, base.backup).flatMap(({ values }) => values)
  for (const [position, value] of recovered.entries()) {
    const { outcome, topicId } = site.model.written.get(value)!
    if (outcome === 'aborted' || recovered.indexOf(value) < position || (base && topicId !== base.topic.id))
      throw new Violation(
        `the recovery of ${name} has ${value}, which is aborted, repeated or of another topic`,
      )
    if (applied.includes(value) || erased.has(value))
      throw new Violation(`the recovery of ${name} has the erased ${value}`)
  }
  if (result !== null) checkReport(site, result.topicId, result.partitions, recovered)
  // After a topic that is in no backup, the earlier one is the expected base itself.
  if (base !== expectedBase) return null
  return result?.others.find(({ isEarlier }) => isEarlier)?.untilMs ?? null
}

/** The recovered records must be those of the reported offsets. That is unambiguous only while the run has one history. */
function checkReport(
  site: Site,
  topicId: string,
  partitions: readonly RecoveredPartition[],
  recovered: readonly string[],
): void {
  const { model } = site
  site.log(`recovered ${JSON.stringify(partitions)}`)
  const wasCompacted = [model.timeline, ...site.backups[0]!.all.map(({ timeline }) => timeline)].some(
    ({ topics }) => [...topics.values()].some((topic) => topic.id === topicId && topic.wasCompacted),
  )
  for (const { value, offset, isTransactional, ...record } of model.branch > 0
    ? []
    : model.written.values()) {
    const report = partitions[record.partition]
    if (record.topicId !== topicId || offset === null || report === undefined) continue
    const contains = ({ from, to }: { from: number; to: number }) => from <= offset && offset < to
    const isReported = contains(report) && !report.missing.some(contains)
    // "Choose the time", step 3: a transaction needs its marker. "Check what was recovered": compaction and erasure leave no gaps.
    const mayBeAbsent =
      isTransactional || wasCompacted || model.erasable.has(value) || site.erasableInRecovery.has(value)
    if (recovered.includes(value) ? !isReported : isReported && !mayBeAbsent)
      throw new Violation(
        `a recovery reports wrongly that it has ${isReported ? '' : 'not '}recovered ${value}`,
      )
  }
}

/** Returns the records of the base, and those that continue it in the archive or in the next backup. */
function expectedRecords(site: Site, backups: Backups, { backup, topic }: Base, untilMs: number): Written[] {
  const { model } = site
  const next = backups.all.find(({ sequence, isPruned }) => sequence > backup.sequence && !isPruned)
  const later = next?.branch === backup.branch ? next.timeline.topics.get(topic.name) : undefined
  return topic.partitions.flatMap((partition, index) => {
    const records = model.required(topic, partition)
    // "Choose the time": the exact time of a backup gives only its records.
    if (untilMs === backup.takenAtMs) return records
    // "Rollbacks": the archive can have two histories, and a recovery chooses one.
    const isOneHistory = backup.branch === backups.branch
    const available = valuesArchivedIn(
      site,
      isOneHistory ? `${backup.clusterId}/${topic.id}/${index}/` : null,
    )
    if (later?.id === topic.id)
      for (const { value } of model.required(later, later.partitions[index]!)) available.add(value)
    // "Choose the time", step 2: a later backup shows where the partition ended at the latest.
    const end = later?.id === topic.id ? endOf(later.partitions[index]!) : Number.POSITIVE_INFINITY
    const continuation = [...model.written.values()].filter(
      ({ topicId, partition: written, branch, offset }) =>
        topicId === topic.id &&
        written === index &&
        branch === backup.branch &&
        offset! >= endOf(partition) &&
        offset! < end,
    )
    for (const [position, record] of continuation.sort((a, b) => a.offset! - b.offset!).entries()) {
      // "Choose the time", step 2: the first later timestamp ends the partition. That can be a transaction's marker,
      // or the tombstone that an erasure appends to a compacted topic. Both have the broker's time.
      const mayFollowTombstone = later?.wasCompacted === true && record.offset! > endOf(partition) + position
      const hasBrokerTime = record.isTransactional || mayFollowTombstone
      if (record.timestampMs > untilMs || (hasBrokerTime && Number.isFinite(untilMs))) break
      // "Choose the time", step 3: a transaction needs its marker, which the sources can lack.
      if (available.has(record.value) && !record.isTransactional && !model.erasable.has(record.value))
        records.push(record)
    }
    return records
  })
}

/** An object that starts inside a batch has the bytes of its earlier records too, which were deleted before their upload. */
function valuesArchivedIn(site: Site, prefix: string | null): Set<string> {
  const values = new Set<string>()
  for (const [key, bytes] of site.objectsOf()) {
    if (prefix === null || !key.startsWith(prefix)) continue
    const { firstOffset } = parseObjectKey(key.slice(0, key.lastIndexOf('/') + 1), key)!
    for (const value of valuesIn([bytes]))
      if (site.model.written.get(value)!.offset! >= firstOffset) values.add(value)
  }
  return values
}

/** Resolves to the committed values of a topic, if it exists. */
async function readAndDelete(site: Site, name: string): Promise<string[]> {
  await site.process.sleep(500)
  const topic = (await metadataOf(site.client))?.topics.find((one) => one.name === name)
  const values: string[] = []
  for (const partition of topic?.partitions.keys() ?? [])
    await site.eventually(async () => {
      const found = await readPartition(site.client, { topic: name, partition }, COMMITTED)
      values.push(...(found?.records ?? []).flatMap(({ value, isTombstone }) => (isTombstone ? [] : value)))
      return found === null ? `${name} cannot be read` : null
    })
  if (topic !== undefined) await deleteTopicById(site, name, uuidToString(topic.topicId))
  return values
}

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

/** Recovers a topic from any repository, to its end or to a time, and follows the time that the command suggests. */
export async function recover(site: Site, name: string): Promise<void> {
  const backups = site.pick(site.backups.filter(({ all }) => all.length > 0))
  const candidates = backups.all.flatMap((backup): Base[] => {
    const topic = backup.timeline.topics.get(name)
    return topic === undefined ? [] : [{ backup, topic }]
  })
  if (candidates.length === 0) return
  await site.endFaults()
  // A deleted tiered topic must be recoverable for the deletion delay, whatever was pruned.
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
    // If a rollback has followed the backup, the time selects one of two histories.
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
        ...{ cluster, repository: backups.repository, archive: new ArchiveStore(store, null, site.process) },
        ...{ topic: name, target: { name: target, configs: {} }, skipsMissing: true },
        until: untilMs === null ? null : { ms: untilMs, text: `${untilMs}` },
        signal: new AbortController().signal,
        onProgress: () => {},
        log: (message) => site.log(message),
      }),
    )
    .catch(site.nullIfFailed)
  const recovered = await readAndDelete(site, target)
  const lost = valuesIn(site.removed.values())
  // The command also recovers a tiered topic that was created and deleted between two backups, from the archive alone.
  const isInNoBackup = (id: string) =>
    backups.all.every(({ timeline }) => timeline.topics.get(name)?.id !== id)
  const base = result !== null && isInNoBackup(result.topicId) ? undefined : expectedBase
  for (const { value } of base === undefined ? [] : expected)
    if (!recovered.includes(value) && !site.expired.has(value) && !lost.has(value))
      throw new Violation(
        `the recovery of ${name}${isSuggested ? ' to the suggested time' : ''} ${result === null ? 'fails, and ' : ''}lacks ${value}`,
      )
  const applied =
    base === undefined ? [] : erasuresSince(backups, base.backup).flatMap(({ values }) => values)
  const putBack = valuesIn(site.objectsOf().flatMap(([, bytes]) => (site.wasPutBack(bytes) ? [bytes] : [])))
  // If no backup refers to archived objects, a backup's records come from the repository, which gets a request with the next backup.
  const usesArchive = ({ timeline }: BackupModel) => {
    const topic = timeline.topics.get(name)
    return topic === undefined || (topic.isTiered && topic.wasArchived)
  }
  if (!backups.all.some(usesArchive))
    for (const { timeline } of backups.all)
      for (const { records } of timeline.topics.get(name)!.partitions)
        for (const { value } of records) putBack.delete(value)
  for (const [position, value] of recovered.entries()) {
    const { outcome, topicId } = site.model.written.get(value)!
    if (outcome === 'aborted' || recovered.indexOf(value) < position || (base && topicId !== base.topic.id))
      throw new Violation(
        `the recovery of ${name} has ${value}, which is aborted, repeated or of another topic`,
      )
    if (applied.includes(value) || (erased.has(value) && putBack.has(value)))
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
    // A transaction is left out if its marker is not recovered.
    const mayBeAbsent = isTransactional || wasCompacted || model.erasable.has(value)
    if (recovered.includes(value) ? !isReported : isReported && !mayBeAbsent)
      throw new Violation(
        `a recovery reports wrongly that it has ${isReported ? '' : 'not '}recovered ${value}`,
      )
  }
}

/** Returns the records of the base, and those that continue it without a gap in the archive or in the next backup. */
function expectedRecords(site: Site, { all }: Backups, { backup, topic }: Base, untilMs: number): Written[] {
  const { model } = site
  const next = all.find(({ sequence, isPruned }) => sequence > backup.sequence && !isPruned)
  const later = next?.branch === backup.branch ? next.timeline.topics.get(topic.name) : undefined
  return topic.partitions.flatMap((partition, index) => {
    const records = model.required(topic, partition)
    // A backup shows exactly which records existed at its time.
    if (untilMs === backup.takenAtMs) return records
    // Only the archive of the same history continues a backup.
    const folder =
      topic.isTiered && backup.branch === model.branch && backup.folders.get(`${topic.id}/${index}`)
    const isLastFolder = folder && folder === site.folders.get(`${topic.id}/${index}`)
    const available =
      isLastFolder && partition.releasedEnd < endOf(partition)
        ? valuesArchivedIn(site, folder)
        : new Set<string>()
    if (later?.id === topic.id)
      for (const { value } of model.required(later, later.partitions[index]!)) available.add(value)
    const known = new Set(partition.records.map(({ value }) => value))
    const continuation = [...available]
      .map((value) => model.written.get(value)!)
      .filter(({ value }) => !known.has(value))
    // The records after the next backup were written after the requested time, whatever their timestamps.
    const end = later?.id === topic.id ? endOf(later.partitions[index]!) : Number.POSITIVE_INFINITY
    for (let offset = endOf(partition); offset < end; offset++) {
      const record = continuation.find((one) => one.offset === offset)
      if (!record || record.isTransactional || record.timestampMs > untilMs || site.expired.has(record.value))
        break
      if (!model.erasable.has(record.value)) records.push(record)
    }
    return records
  })
}

/** An object that starts inside a batch has the bytes of its earlier records too, which were deleted before their upload. */
function valuesArchivedIn(site: Site, folder: string): Set<string> {
  const values = new Set<string>()
  for (const [key, bytes] of site.objectsOf())
    for (const value of key.startsWith(folder) ? valuesIn([bytes]) : [])
      if (site.model.written.get(value)!.offset! >= parseObjectKey(folder, key)!.firstOffset)
        values.add(value)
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

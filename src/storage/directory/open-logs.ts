import type { Mark } from '../../base/marks.ts'
import { Turn } from '../../base/turn.ts'
import type { Uuid } from '../../base/uuid.ts'
import { parsePartitionName, partitionName } from '../files/file-names.ts'
import { inParallel } from '../files/in-parallel.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import type { Log } from '../log/log.ts'
import type { LogConfig } from '../log/log-config.ts'
import type { LogContext, LogHooks } from '../log/log-context.ts'
import { type FoundEpoch, openLog, type RecoveryReport } from '../recovery/log-opener.ts'
import { Adoption } from './adoption.ts'
import { loadCleaned } from './directory-exports.ts'
import { settleMissing } from './partition-directories.ts'

const DELETED_DIRECTORY = /-delete$/

interface OpenOptions {
  readonly path: string
  configOf(topic: string, partition: number): LogConfig
  hooksOf(topic: string, partition: number, topicId: Uuid): LogHooks
}

/** Opens and recovers every log that the journal lists or the data directory contains. */
export async function openLogs(
  options: OpenOptions,
  context: LogContext,
): Promise<{ logs: Map<string, Log>; reports: RecoveryReport[] }> {
  const { fileSystem, journal } = context
  const adoption = new Adoption(fileSystem, options.path)
  const logs = new Map<string, Log>()
  const reports: RecoveryReport[] = []
  const groups = new Map([...journal.groups.values()].map((group) => [nameOf(group), group]))
  const all = await fileSystem.list(options.path)
  const names = all.filter((name) => parsePartitionName(name) !== null)
  const found = new Set(names)
  const deleted = all.filter((name) => DELETED_DIRECTORY.test(name))
  const missing = new Map([...groups].filter(([name]) => !found.has(name)))
  const { recreated, offline } = await settleMissing(missing, deleted, { ...context, path: options.path })
  await journal.durable(journal.lastLsn)
  for (const name of deleted) await fileSystem.removeDirectory(`${options.path}/${name}`)
  const cleanedEndOf = await loadCleaned(fileSystem, options.path)
  const topicNames = new Map([...groups.values()].map(({ topicId, topic }) => [topicId, topic]))
  await inParallel([...names, ...recreated, ...offline], new Turn(context.environment), async (name) => {
    const known = groups.get(name) ?? null
    if (known !== null && topicNames.size > 1) await adoption.checkOwner(name, known.topicId, topicNames)
    // The checkpoint file has no checksum. Only an import uses its offset; an older log is compacted from the start.
    const listed = cleanedEndOf(name)
    const cleanedEnd = known === null ? listed : (known.cleanedEnd ?? (listed === null ? null : 0))
    const opened = await openPartition(options, context, adoption, name, known, {
      cleanedEnd,
      purgedEnd: (known?.cleanedEnd ?? null) === null ? (listed ?? 0) : 0,
      isMissing: offline.has(name),
    })
    if (opened === null) return
    logs.set(name, opened.log)
    reports.push(opened.report)
  })
  // Who adopts or repairs writes to the journal; nothing is served before that is durable.
  await journal.durable(journal.lastLsn)
  return { logs, reports }
}

/** Opens a log of a running data directory again, as a restart would. The given log must have been abandoned. */
export async function reopenLog(options: OpenOptions, context: LogContext, log: Log): Promise<Log> {
  const { group, cleanedEnd } = log
  const adoption = new Adoption(context.fileSystem, options.path)
  const state = { cleanedEnd, purgedEnd: 0, isMissing: false }
  const opened = await openPartition(options, context, adoption, nameOf(group), group, state)
  await context.journal.durable(context.journal.lastLsn)
  return opened!.log
}

function nameOf(group: JournalGroup): string {
  return partitionName(group.topic, group.partition)
}

async function openPartition(
  options: OpenOptions,
  context: LogContext,
  adoption: Adoption,
  name: string,
  known: JournalGroup | null,
  state: { readonly cleanedEnd: number | null; readonly purgedEnd: number; readonly isMissing: boolean },
): Promise<{ log: Log; report: RecoveryReport } | null> {
  const { journal } = context
  const path = `${options.path}/${name}`
  const { topic, partition } = parsePartitionName(name)!
  const topicId = known?.topicId ?? (await adoption.topicIdOf(name))
  if (topicId === null) return null
  const isForeign = known === null
  if (isForeign && !(await hasSegment(context, path))) {
    // What a crash left of a creation that was never answered.
    await context.fileSystem.removeDirectory(path)
    return null
  }
  const epochs = isForeign ? await adoption.epochsOf(name) : []
  const opened = await openLog(context, {
    path,
    topic,
    partition,
    config: options.configOf(topic, partition),
    hooks: options.hooksOf(topic, partition, topicId),
    group: known,
    startOffset: isForeign ? await adoption.startOffsetOf(topic, partition) : null,
    wasClosed: journal.wasClosed,
    ...state,
    adopt: (found, startOffset, endOffset) => {
      const ref = journal.nextRef()
      const later = epochs.filter((epoch) => epoch.epoch > (found.at(-1)?.epoch ?? -1))
      const marks = marksOf([...found, ...later], startOffset, endOffset)
      const identity = { ref, topicId, topic, partition, replicaId: '' }
      journal.append({ type: 'create', ...identity, term: marks.at(-1)!.term, startOffset, marks })
      return journal.groups.get(ref)!
    },
  })
  logRecovery(context, opened.log, opened.report)
  const { endOffset } = opened.log
  const recoveryPoint = isForeign ? await adoption.recoveryPointOf(name) : null
  if (recoveryPoint !== null && endOffset < recoveryPoint)
    context.logger.error(
      'an imported log ends before its recovery point; the last records are lost, and their offsets will be reused',
      { topic, partition, endOffset, recoveryPoint },
    )
  return opened
}

function logRecovery({ logger }: LogContext, log: Log, report: RecoveryReport): void {
  const { topic, partition, fault, outcome, cutBytes: truncatedBytes } = report
  const fields = { topic, partition, endOffset: report.endOffset, scannedBytes: report.scannedBytes }
  const action = log.replica.hasOtherVoters
    ? 'none: the records will be copied from another replica'
    : `stop the broker, then restore the files, or discard the lost records with 'millrace log repair ${log.path} --accept-loss'; or delete the topic`
  for (const { baseOffset, endOffset } of log.corruptions.within(log.startOffset, log.endOffset))
    logger.error('a segment file is missing or truncated; fetching its records returns CORRUPT_MESSAGE', {
      ...{ topic, partition, path: log.path, firstOffset: baseOffset, lastOffset: endOffset - 1, action },
    })
  if (fault?.fault === 'missing')
    logger.error('partition directory is missing; the partition is offline', {
      topic,
      partition,
      path: log.path,
      action,
    })
  else if (fault !== null)
    logger.error('partition log is corrupt', { ...fields, error: fault.message, action })
  else if (outcome === 'cut') logger.warn('truncated an incomplete log write', { ...fields, truncatedBytes })
  else logger.debug('log opened', { ...fields, outcome: outcome === 'whole' ? 'intact' : outcome })
}

async function hasSegment(context: LogContext, path: string): Promise<boolean> {
  return (await context.fileSystem.list(path)).some((name) => name.endsWith('.log'))
}

/** The epochs of a log that comes from Kafka, as marks that name nobody: a new term must say who decides. */
function marksOf(epochs: readonly FoundEpoch[], startOffset: number, endOffset: number): Mark[] {
  const marks = epochs.map(({ epoch, startOffset: start }) => ({
    term: epoch,
    minor: 0,
    startOffset: Math.min(start, endOffset),
    voters: [],
    oldVoters: null,
  }))
  return marks.length > 0 ? marks : [{ term: 0, minor: 0, startOffset, voters: [], oldVoters: null }]
}

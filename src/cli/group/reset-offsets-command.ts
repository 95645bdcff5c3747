import { readFileSync } from 'node:fs'
import { isKafkaError } from '../../sdk/kafka/client-error.ts'
import { commitOffsets, fetchCommittedOffsets } from '../../sdk/kafka/committed-offsets.ts'
import { describeGroup } from '../../sdk/kafka/group-admin.ts'
import { findTopic } from '../../sdk/kafka/topic-admin.ts'
import { partitionKey, type TopicPartition } from '../../sdk/kafka/topic-partition.ts'
import { CliError, EXIT_NOT_FOUND, usageError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { POSITION_HELP } from '../common/help-text.ts'
import { formatCount } from '../common/io/format-quantities.ts'
import { fileReadError } from '../common/io/read-file.ts'
import {
  isPartitionSelected,
  parseTopicSelections,
  type TopicSelection,
} from '../common/names/name-selection.ts'
import { offsetsAt } from '../common/names/resolve-partitions.ts'
import { collectStrings, parseInteger, parseNonNegative } from '../common/option-parsers.ts'
import { parsePosition } from '../common/time-arguments.ts'
import { type OffsetFileEntry, parseOffsetFile } from './offset-file.ts'

/** The options of `group reset-offsets`. */
interface ResetOptions {
  readonly to?: string
  readonly shiftBy?: number
  readonly toGroup?: string
  readonly toFile?: string
  readonly topic?: readonly string[]
  readonly partition?: number
  readonly execute?: boolean
}

interface OffsetReset extends TopicPartition {
  readonly before: number | null
  readonly after: number
  readonly end: number
}

/**
 * Implements `group reset-offsets`: prints a consumer group's new offset for each partition. `--execute`
 * commits the offsets.
 */
async function groupResetOffsets(session: CliSession, groupId: string, options: ResetOptions): Promise<void> {
  const { io, json, output } = session
  const { to, shiftBy, toGroup, toFile } = options
  if ([to, shiftBy, toGroup, toFile].filter((value) => value !== undefined).length !== 1)
    throw usageError('specify exactly one of --to, --shift-by, --to-group or --to-file')
  const selections = parseTopicSelections(options.topic, options.partition)
  const executed = options.execute === true
  await checkGroupInactive(
    session,
    groupId,
    selections !== null || toGroup !== undefined || toFile !== undefined,
  )
  const resets = await planResets(session, groupId, options, selections)
  if (executed)
    await commitOffsets(
      session.cluster,
      groupId,
      resets.map(({ topic, partition, after }) => ({ topic, partition, offset: after })),
    )
  const rows = resets.map((reset) => ({ group: groupId, ...reset, lag: reset.end - reset.after, executed }))
  if (json) for (const row of rows) await output.json(row)
  else
    await io.out(
      output.formatTable(rows, [
        { title: 'TOPIC', name: true, value: (row) => row.topic },
        { title: 'PARTITION', numeric: true, value: (row) => row.partition },
        { title: 'COMMITTED', numeric: true, value: (row) => row.before },
        { title: 'NEW', numeric: true, value: (row) => row.after },
        { title: 'END', numeric: true, value: (row) => row.end },
        { title: 'LAG', numeric: true, value: (row) => row.lag },
      ]),
    )
  output.info(
    executed ? `reset the offsets of group ${groupId}` : 'dry run: pass --execute to reset the offsets',
  )
}

/**
 * Throws if a consumer group has members, because they commit their own offsets. A missing group is allowed
 * only with `canCreate`, when the options specify the partitions.
 */
async function checkGroupInactive(session: CliSession, groupId: string, canCreate: boolean): Promise<void> {
  const { cluster } = session
  try {
    const { members } = await describeGroup(cluster, groupId)
    if (members.length > 0)
      throw new CliError(
        `cannot reset offsets while group ${groupId} has ${formatCount(members.length, 'active member')}: stop its consumers first`,
      )
  } catch (error) {
    if (!isKafkaError(error, 'GROUP_ID_NOT_FOUND') || !canCreate) throw error
  }
}

async function planResets(
  session: CliSession,
  groupId: string,
  options: ResetOptions,
  selections: readonly TopicSelection[] | null,
): Promise<OffsetReset[]> {
  const { cluster } = session
  const committed = await fetchCommittedOffsets(cluster, groupId)
  const before = new Map(
    committed.map(({ topic, partition, offset }) => [partitionKey(topic, partition), offset]),
  )
  const targets = await resolveTargetOffsets(session, groupId, options, selections, committed)
  const resolveAt = (kind: 'earliest' | 'latest') => offsetsAt(cluster, targets, { kind })
  const [starts, ends] = await Promise.all([resolveAt('earliest'), resolveAt('latest')])
  return targets.map(({ topic, partition, offset }) => {
    const key = partitionKey(topic, partition)
    const end = ends.get(key)!
    const after = Math.min(end, Math.max(starts.get(key)!, offset))
    return { topic, partition, before: before.get(key) ?? null, after, end }
  })
}

/** Returns the requested offset for each partition, before it is clamped to the log's start and end. */
async function resolveTargetOffsets(
  session: CliSession,
  groupId: string,
  options: ResetOptions,
  selections: readonly TopicSelection[] | null,
  committed: readonly OffsetFileEntry[],
): Promise<OffsetFileEntry[]> {
  const { io } = session
  const { to, shiftBy, toGroup, toFile } = options
  if (toGroup !== undefined || toFile !== undefined) {
    const sourceOffsets =
      toFile === undefined ? await fetchCommittedOffsets(session.cluster, toGroup!) : readOffsets(toFile)
    const selected = sourceOffsets.filter(({ topic, partition }) =>
      isPartitionSelected(selections, topic, partition),
    )
    if (selected.length > 0) return selected
    const suffix = selections === null ? '' : ' for the topics given with --topic'
    throw new CliError(`${toFile ?? `group ${toGroup}`} has no offsets${suffix}`, EXIT_NOT_FOUND)
  }
  const partitions = await selectedPartitions(session, groupId, selections, committed)
  if (shiftBy !== undefined) {
    const selectedKeys = new Set(partitions.map(({ topic, partition }) => partitionKey(topic, partition)))
    return committed
      .filter(({ topic, partition }) => selectedKeys.has(partitionKey(topic, partition)))
      .map(({ topic, partition, offset }) => ({ topic, partition, offset: offset + shiftBy }))
  }
  const start = parsePosition(to!, io.environment.wallMs(), '--to')
  const offsets = await offsetsAt(session.cluster, partitions, start)
  return partitions.map(({ topic, partition }) => {
    return { topic, partition, offset: offsets.get(partitionKey(topic, partition))! }
  })
}

/**
 * Returns the selected partitions. Without selections, returns all partitions of the topics for which the
 * group has committed offsets.
 */
async function selectedPartitions(
  { cluster }: CliSession,
  groupId: string,
  selections: readonly TopicSelection[] | null,
  committed: readonly OffsetFileEntry[],
): Promise<TopicPartition[]> {
  const topics = new Set((selections ?? committed).map(({ topic }) => topic))
  if (topics.size === 0)
    throw new CliError(
      `group ${groupId} has no committed offsets: specify topics with --topic`,
      EXIT_NOT_FOUND,
    )
  const selected: TopicPartition[] = []
  for (const topic of [...topics].sort()) {
    const { partitions } = await findTopic(cluster, topic)
    const requested = (selections ?? []).flatMap((selection) =>
      selection.topic === topic ? (selection.partitions ?? []) : [],
    )
    const missing = requested.find((partition) => partition >= partitions.length)
    if (missing !== undefined) throw usageError(`topic ${topic} has no partition ${missing}`)
    for (const { index } of partitions)
      if (isPartitionSelected(selections, topic, index)) selected.push({ topic, partition: index })
  }
  return selected
}

function readOffsets(path: string): OffsetFileEntry[] {
  try {
    return parseOffsetFile(readFileSync(path, 'utf8'), path)
  } catch (error) {
    throw error instanceof CliError ? error : fileReadError(path, error)
  }
}

/** Registers the `group reset-offsets` command. */
export function addGroupResetCommand(group: CliCommand): void {
  group
    .command('reset-offsets')
    .argument('<group>', 'group ID')
    .alias('seek')
    .description("reset a group's committed offsets (dry run without --execute)")
    .option('--to <position>', "reset the group's offsets to this position (see below)")
    .option(
      '--shift-by <number>',
      'move the committed offsets by this amount; negative values move back',
      parseInteger,
    )
    .option('--to-group <name>', 'copy the committed offsets of another group')
    .option('--to-file <path>', 'read offsets from a file with one TOPIC PARTITION OFFSET per line')
    .option(
      '-t, --topic <name>',
      'topic, or NAME:PARTITION,PARTITION; repeatable (default: all topics with committed offsets)',
      collectStrings,
    )
    .option('-p, --partition <number>', 'only this partition; requires exactly one --topic', parseNonNegative)
    .option('--execute', "commit the group's new offsets (default: dry run)")
    .kafkaAction(groupResetOffsets)
    .details(
      'Stop the consumers of the group first. Offsets outside the log are clamped to its start or ' +
        'end. A group that does not exist is created if you pass --topic, --to-group or --to-file.',
      ...POSITION_HELP,
    )
    .examples(
      'millrace group reset-offsets billing --to 2h',
      'millrace group reset-offsets billing --topic orders --shift-by -100 --execute',
      'millrace group reset-offsets billing-2 --to-group billing --execute',
    )
}

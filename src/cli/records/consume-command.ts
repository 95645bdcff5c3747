import { Option } from 'commander'
import { partitionPoint } from '../../base/collections.ts'
import { findTopic } from '../../kafka-client/admin/topic-admin.ts'
import { unknownPartitionMessage } from '../../kafka-client/client-error.ts'
import { Consumer } from '../../kafka-client/consume/consumer.ts'
import { GroupConsumer } from '../../kafka-client/consume/group-consumer.ts'
import { type IsolationLevel, offsetsAt } from '../../kafka-client/consume/offset-lookup.ts'
import type { Acknowledgement } from '../../kafka-client/consume/share-session.ts'
import { recordToJson } from '../../kafka-client/json-record.ts'
import type { ConsumedRecord } from '../../kafka-client/record.ts'
import type { RecordConditions } from '../../kafka-client/search/record-filter.ts'
import {
  type PartitionOffset,
  partitionKey,
  type StartPosition,
  type TopicPartition,
} from '../../kafka-client/topic-partition.ts'
import { KEY_ENCODINGS } from '../../model/formats/key-encoding.ts'
import { CliError, usageError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { ignoreOutage } from '../common/connection/ignore-outage.ts'
import { CONSUME_HELP } from '../common/help-text.ts'
import { formatJson } from '../common/io/json-output.ts'
import { ProgressBar } from '../common/io/progress-bar.ts'
import { REGEX_HELP, resolveTopicNames } from '../common/names/name-arguments.ts'
import { collectIntegers, collectPairs, parseCount } from '../common/option-parsers.ts'
import { parsePosition, splitRange } from '../common/time-arguments.ts'
import { createConsumeFilter } from './consume-filter.ts'
import { consumeShared } from './consume-shared.ts'
import { formatOptionParser } from './format-string.ts'
import { compileOutputFormat } from './output-format.ts'

/** The options of `consume`. */
interface ConsumeOptions extends RecordConditions {
  readonly from: string
  readonly group?: string
  readonly shareGroup?: string
  readonly ack?: Acknowledgement
  readonly count?: number
  readonly partition?: readonly number[]
  readonly regex?: boolean
  readonly exitAtEnd?: boolean
  readonly until?: string
  readonly format: string
  readonly base64?: boolean
  readonly readUncommitted?: boolean
}

const POLL_TIMEOUT_MS = 500
const ACK_TYPES: readonly Acknowledgement[] = ['accept', 'release', 'reject']
/** The options of `consume` that select offsets. In a share group, the broker selects them. */
const POSITION_OPTIONS = ['group', 'from', 'until', 'exitAtEnd', 'partition', 'readUncommitted']

/** A consumer, and how far its records have been printed. */
interface RecordSource {
  readonly consumer: Consumer | GroupConsumer
  /** The first polled but unprinted record of each partition. A group consumer does not commit past it. */
  readonly unprinted: Map<string, PartitionOffset>
}

/**
 * Implements `consume`: prints records until interrupted, or until `--count` or the end position is reached.
 */
async function consume(session: CliSession, args: readonly string[], options: ConsumeOptions): Promise<void> {
  const { io, json } = session
  const nowMs = io.environment.wallMs()
  const { start, until } = parseRange(options, nowMs)
  if (options.group !== undefined && options.partition !== undefined)
    throw usageError('--partition cannot be used with --group, because the group assigns partitions')
  const filter = createConsumeFilter(options)
  if (/^\/\^|\$\/$/.test(options.key ?? ''))
    io.log('--key selects exactly this key; for a regular expression, use --key-contains')
  if (options.shareGroup === undefined && options.ack !== undefined)
    throw usageError('--ack requires --share-group')
  if (options.shareGroup !== undefined && filter !== null)
    throw usageError(
      'filters cannot be used with --share-group, because skipped records would leave the queue',
    )
  const print = json ? jsonPrinter(options.base64 === true) : compileOutputFormat(options.format)
  const isolationLevel: IsolationLevel = options.readUncommitted === true ? 0 : 1
  const topics = await resolveTopicNames(session, args, options)
  const partitions = await selectPartitions(session, topics, options.partition)
  const { shareGroup, ack = 'accept', count: countMax = Number.POSITIVE_INFINITY } = options
  if (shareGroup !== undefined)
    return consumeShared(session, { groupId: shareGroup, topics, ack, countMax, print })
  // Timestamps can be in any order, so times select records. A group would commit the records that this omits.
  const timeOf = (position: StartPosition | null) =>
    position?.kind === 'timestamp' && options.group === undefined ? position.timestampMs : null
  const sinceMs = timeOf(start) ?? Number.NEGATIVE_INFINITY
  const untilMs = timeOf(until) ?? Number.POSITIVE_INFINITY
  const matches = (record: ConsumedRecord) =>
    record.timestampMs >= sinceMs && record.timestampMs < untilMs && (filter?.(record) ?? true)
  const stop = options.exitAtEnd === true || timeOf(until) !== null ? ({ kind: 'latest' } as const) : until
  const ends = stop === null ? null : await resolveEndOffsets(session, partitions, stop, isolationLevel)
  const source =
    options.group === undefined
      ? await openStandaloneSource(session, partitions, start, isolationLevel, ends, until === null)
      : openGroupSource(session, options.group, topics, start, isolationLevel)
  if (source === null) return
  return printAll(session, source, { print, filter: matches, countMax, ends })
}

/**
 * Parses the start position and the exclusive end position of `consume`. `until` is null if no end position
 * is given.
 */
function parseRange(
  { from, until, exitAtEnd }: ConsumeOptions,
  nowMs: number,
): { start: StartPosition; until: StartPosition | null } {
  const range = splitRange(from)
  const endOptionCount = [range !== null, until !== undefined, exitAtEnd === true].filter(Boolean).length
  if (endOptionCount > 1) throw usageError('use only one of --until, --exit-at-end or a range in --from')
  const [first, last] = range ?? [from, until]
  const start = parsePosition(first, nowMs)
  const end = last === undefined ? null : parsePosition(last, nowMs, range === null ? '--until' : '--from')
  if (start.kind === 'offset' && end?.kind === 'offset' && end.offset <= start.offset)
    throw usageError(
      `the offset range is empty: the end ${end.offset} (exclusive) must be greater than the start ${start.offset}`,
    )
  return { start, until: end }
}

/** Specifies how `consume` filters and formats records, and when it stops. */
interface PrintOptions {
  readonly print: (records: readonly ConsumedRecord[]) => Buffer | string
  readonly filter: (record: ConsumedRecord) => boolean
  readonly countMax: number
  readonly ends: ReadonlyMap<string, number> | null
}

async function printAll({ io }: CliSession, source: RecordSource, options: PrintOptions): Promise<void> {
  const { print, filter, countMax, ends } = options
  const progress = new ProgressBar(io, 'reading')
  let readCount = 0
  let stopped = false
  const unsubscribe = io.onInterrupt(() => {
    stopped = true
  })
  let remaining = countMax
  try {
    while (!stopped && remaining > 0 && !(ends !== null && hasReachedEnds(source, ends))) {
      const fetched = await source.consumer.poll(POLL_TIMEOUT_MS).catch(ignoreOutage(io, ends === null))
      // A poll returns the records of one partition, in order.
      const polled = fetched.slice(
        0,
        partitionPoint(fetched, (record) => ends === null || isBeforeEnd(record, ends)),
      )
      markUnprinted(source, fetched[polled.length])
      const records = polled.filter(filter).slice(0, remaining)
      readCount += polled.length
      // If stdout is a terminal, the printed records already show progress.
      if (io.columns === null) progress.update(readCount, null, `${readCount} records`)
      if (records.length === 0) continue
      try {
        await io.out(print(records))
      } catch (error) {
        markUnprinted(source, records[0])
        throw error
      }
      remaining -= records.length
      if (remaining === 0) markUnprinted(source, polled[polled.indexOf(records.at(-1)!) + 1])
    }
  } finally {
    unsubscribe()
    progress.clear()
    await source.consumer.close()
  }
}

function markUnprinted({ unprinted }: RecordSource, record: ConsumedRecord | undefined): void {
  if (record === undefined) return
  const { topic, partition, offset } = record
  const key = partitionKey(topic, partition)
  unprinted.set(key, { topic, partition, offset: Math.min(offset, unprinted.get(key)?.offset ?? offset) })
}

function hasReachedEnds(source: RecordSource, ends: ReadonlyMap<string, number>): boolean {
  const positions = source.consumer.positions()
  return positions.length > 0 && !positions.some((position) => isBeforeEnd(position, ends))
}

function isBeforeEnd({ topic, partition, offset }: PartitionOffset, ends: ReadonlyMap<string, number>) {
  return offset < (ends.get(partitionKey(topic, partition)) ?? 0)
}

function jsonPrinter(base64: boolean) {
  return (records: readonly (ConsumedRecord & { deliveryCount?: number })[]): string => {
    let text = ''
    for (const record of records) {
      const json = recordToJson(record, base64)
      text += `${formatJson(record.deliveryCount ? { ...json, delivery_count: record.deliveryCount } : json)}\n`
    }
    return text
  }
}

async function selectPartitions(
  { cluster }: CliSession,
  topics: readonly string[],
  indexes: readonly number[] | undefined,
): Promise<TopicPartition[]> {
  const partitions: TopicPartition[] = []
  for (const topic of topics) {
    const metadata = await findTopic(cluster, topic)
    const missing = indexes?.find((index) => metadata.partitions[index] === undefined)
    if (missing !== undefined)
      throw usageError(unknownPartitionMessage(topic, metadata.partitions.length, missing))
    for (const { index } of metadata.partitions)
      if (indexes === undefined || indexes.includes(index)) partitions.push({ topic, partition: index })
  }
  return partitions
}

/**
 * Resolves `stop` to an exclusive end offset for each partition. An explicit offset is capped at the current
 * log end.
 */
async function resolveEndOffsets(
  { cluster }: CliSession,
  partitions: readonly TopicPartition[],
  stop: StartPosition,
  isolationLevel: IsolationLevel,
): Promise<Map<string, number>> {
  if (stop.kind !== 'offset') return offsetsAt(cluster, partitions, stop, isolationLevel)
  const ends = await offsetsAt(cluster, partitions, { kind: 'latest' }, isolationLevel)
  for (const [key, end] of ends) ends.set(key, Math.min(end, stop.offset))
  return ends
}

/**
 * Opens a consumer without a group, and skips partitions that have no records in the range. Returns null if
 * all are skipped.
 *
 * A start offset beyond the end of every partition is an error. With `isExact`, a start offset that was
 * already deleted is also an error.
 */
async function openStandaloneSource(
  session: CliSession,
  partitions: readonly TopicPartition[],
  start: StartPosition,
  isolationLevel: IsolationLevel,
  ends: ReadonlyMap<string, number> | null,
  isExact: boolean,
): Promise<RecordSource | null> {
  const { cluster } = session
  const offsets = await offsetsAt(cluster, partitions, start, isolationLevel)
  const starts = partitions.map((entry) => ({
    ...entry,
    offset: offsets.get(partitionKey(entry.topic, entry.partition))!,
  }))
  const nonEmpty = starts.filter((position) => ends === null || isBeforeEnd(position, ends))
  if (start.kind === 'offset' && nonEmpty.length < partitions.length)
    await checkStartOffset(session, partitions, start.offset)
  if (nonEmpty.length === 0) return null
  const consumer = new Consumer(cluster, {
    isolationLevel,
    reusesBuffers: true,
    offsetReset: start.kind === 'offset' && isExact ? 'fail' : 'earliest',
  })
  consumer.assign(nonEmpty)
  return { consumer, unprinted: new Map() }
}

/**
 * Warns about partitions that end before the start offset.
 * @throws CliError if all partitions end before it
 */
async function checkStartOffset(
  { io, cluster }: CliSession,
  partitions: readonly TopicPartition[],
  offset: number,
): Promise<void> {
  const ends = await offsetsAt(cluster, partitions, { kind: 'latest' })
  const endOf = ({ topic, partition }: TopicPartition): number => ends.get(partitionKey(topic, partition))!
  const longest = partitions.reduce((a, b) => (endOf(b) > endOf(a) ? b : a))
  if (endOf(longest) < offset) {
    const label = `${longest.topic} [${longest.partition}]${partitions.length > 1 ? ', the longest partition,' : ''}`
    throw new CliError(`offset ${offset} is out of range: ${label} ends at offset ${endOf(longest)}`)
  }
  const count = partitions.filter((entry) => endOf(entry) < offset).length
  if (count > 0)
    io.log(
      `skipping ${count} partition${count === 1 ? ' that ends' : 's that end'} before offset ${offset}, the --from position`,
    )
}

function openGroupSource(
  { io, cluster }: CliSession,
  groupId: string,
  topics: readonly string[],
  start: StartPosition,
  isolationLevel: IsolationLevel,
): RecordSource {
  const unprinted = new Map<string, PartitionOffset>()
  const consumer = new GroupConsumer(cluster, {
    groupId,
    topics,
    start,
    fetchOptions: { isolationLevel, reusesBuffers: true },
    unprocessedOffsets: () => unprinted.values(),
    onAssigned: (partitions) => {
      // After a rebalance, reading restarts from the committed offsets.
      unprinted.clear()
      io.log(
        partitions.length === 0
          ? `group ${groupId}: no partitions assigned to this consumer`
          : `group ${groupId}: assigned ${partitions.map(({ topic, partition }) => `${topic} [${partition}]`).join(', ')}`,
      )
    },
  })
  return { consumer, unprinted }
}

/** Registers the `consume` command. */
export function addConsumeCommand(program: CliCommand): void {
  program
    .command('consume')
    .argument('<topic...>', 'topics to read')
    .description('read records from topics and print them')
    .option(
      '-o, --from <position>',
      'position to start at (see below), or a range such as 10-20',
      'beginning',
    )
    .option('-g, --group <name>', 'join this consumer group, resume from its offsets and commit progress')
    .addOption(
      new Option(
        '--share-group <name>',
        'join this share group and take records from its work queue',
      ).conflicts(POSITION_OPTIONS),
    )
    .choiceOption(
      '--ack <type>',
      'with --share-group, how to acknowledge records (default: accept)',
      ACK_TYPES,
    )
    .option(
      '-p, --partition <number>',
      'read only these partitions (comma-separated); repeatable',
      collectIntegers,
    )
    .option('-r, --regex', REGEX_HELP)
    .option('-n, --count <number>', 'stop after this many records', parseCount)
    .option('--key <key>', 'print only records with exactly this key')
    .choiceOption('--key-encoding <name>', 'the encoding of --key', KEY_ENCODINGS, 'utf8')
    .option('--key-contains <text>', 'print only records whose key contains this text or matches /regex/')
    .option('--value <text>', 'print only records whose value contains this text or matches /regex/')
    .option(
      '--header <name=text>',
      'print only records whose header contains this text or matches /regex/; repeatable',
      collectPairs,
    )
    .option(
      '--text <text>',
      'print only records whose key, value or headers contain this text or match /regex/',
    )
    .option('--path <path>', 'print only records whose JSON value has this field, such as $.user.id')
    .option('--equals <value>', 'with --path, print only records in which the field has this value')
    .option(
      '-e, --exit-at-end',
      'exit at the current end of each partition instead of waiting for new records',
    )
    .option('--until <position>', 'stop before this position, or at the current end if that comes first')
    .addOption(
      new Option(
        '-f, --format <text>',
        'output format for each record, with % tokens such as %k and %v (see below)',
      )
        .argParser(formatOptionParser(compileOutputFormat))
        .default('%v\\n', '%v\\n'),
    )
    .option('--base64', 'with --json, always encode keys, values and header values as base64')
    .option('--read-uncommitted', 'include records from open and aborted transactions')
    .kafkaAction(consume)
    .details(...CONSUME_HELP)
    .examples(
      'millrace consume orders --from 1h --format "%p:%o %k=%v\\n"',
      'millrace consume orders -o -10 -e',
      'millrace consume orders payments --group billing --json',
      'millrace consume jobs --share-group workers --count 1',
      'millrace consume orders --exit-at-end --key customer-17 --value "/error|failed/i"',
    )
}

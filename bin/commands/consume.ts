import { type Command, InvalidArgumentError, Option } from 'commander'
import { Consumer } from '../../src/client/consumer.ts'
import { GroupConsumer } from '../../src/client/group-consumer.ts'
import { jsonRecord } from '../../src/client/json-record.ts'
import { type IsolationLevel, resolveOffsets } from '../../src/client/offsets.ts'
import { noSuchPartition } from '../../src/client/partition-range.ts'
import { partitionKey, type StartPosition, type TopicPartition } from '../../src/client/position.ts'
import type { ConsumedRecord } from '../../src/client/record.ts'
import { findTopic } from '../../src/client/topic-admin.ts'
import { CliError, EXIT_OK, EXIT_USAGE } from '../exit-code.ts'
import { CONSUME_HELP } from '../help-text.ts'
import { namedTopics, REGEX_HELP } from '../named.ts'
import { collectPairs, collectWholes, parseCount } from '../parse.ts'
import { Progress } from '../progress.ts'
import { recordFilter } from '../record-filter.ts'
import { compileFormat } from '../record-format.ts'
import type { Session } from '../session.ts'
import { parseStart, splitRange } from '../time.ts'
import type { Wiring } from '../wiring.ts'

/** The options of `consume`. */
interface ConsumeOptions {
  readonly from: string
  readonly group?: string
  readonly count?: number
  readonly partition?: readonly number[]
  readonly regex?: boolean
  readonly exitAtEnd?: boolean
  readonly until?: string
  readonly format: string
  readonly base64?: boolean
  readonly readUncommitted?: boolean
  readonly key?: string
  readonly value?: string
  readonly header?: readonly (readonly [string, string])[]
}

const POLL_MS = 500

type Position = TopicPartition & { offset: number }

/** The common part of both ways of reading, alone and in a group. */
interface Source {
  poll(timeoutMs: number): Promise<ConsumedRecord[]>
  positions(): Position[]
  /** `done` says how far the printing got in the partition of the last poll. */
  close(done: readonly Position[]): Promise<void>
}

/** `consume`: prints records until it is interrupted, has printed enough or has reached the end. */
async function consume(session: Session, words: readonly string[], options: ConsumeOptions): Promise<number> {
  const { io, json } = session
  const nowMs = io.environment.wallMs()
  const { start, until } = rangeOf(options, nowMs)
  if (options.group !== undefined && options.partition !== undefined)
    throw new CliError(
      '--partition cannot be used with --group, because the group assigns partitions',
      EXIT_USAGE,
    )
  const filter = recordFilter(options)
  const print = json ? jsonPrinter(options.base64 === true) : compileFormat(options.format)
  const isolationLevel: IsolationLevel = options.readUncommitted === true ? 0 : 1
  const topics = await namedTopics(session, words, options)
  const partitions = await partitionsOf(session, topics, options.partition)
  const stop = until ?? (options.exitAtEnd === true ? ({ kind: 'latest' } as const) : null)
  const ends = stop === null ? null : await endsOf(session, partitions, stop, isolationLevel)
  const source =
    options.group === undefined
      ? await directSource(session, partitions, start, isolationLevel, ends, until === null)
      : groupSource(session, options.group, topics, start, isolationLevel)
  if (source === null) return EXIT_OK
  const countMax = options.count ?? Number.POSITIVE_INFINITY
  return printAll(session, source, { print, filter, countMax, ends })
}

/** Where reading begins, and before what it ends; null: it does not end there. */
function rangeOf(
  { from, until, exitAtEnd }: ConsumeOptions,
  nowMs: number,
): { start: StartPosition; until: StartPosition | null } {
  const range = splitRange(from)
  const ends = [range !== null, until !== undefined, exitAtEnd === true].filter(Boolean).length
  if (ends > 1) throw new CliError('use only one of --until, --exit-at-end or a range in --from', EXIT_USAGE)
  const [first, last] = range ?? [from, until]
  const start = parseStart(first, nowMs)
  const end = last === undefined ? null : parseStart(last, nowMs, range === null ? '--until' : '--from')
  if (start.kind === 'offset' && end?.kind === 'offset' && end.offset <= start.offset)
    throw new CliError(
      `the offset range is empty: the end ${end.offset} (exclusive) must be greater than the start ${start.offset}`,
      EXIT_USAGE,
    )
  return { start, until: end }
}

/** The way in which records are printed, and where that stops. */
interface Printing {
  readonly print: (record: ConsumedRecord) => Buffer
  readonly filter: ((record: ConsumedRecord) => boolean) | null
  readonly countMax: number
  readonly ends: ReadonlyMap<string, number> | null
}

async function printAll(session: Session, source: Source, printing: Printing): Promise<number> {
  const { io } = session
  const { print, filter, countMax, ends } = printing
  const progress = new Progress(io, 'reading')
  let seen = 0
  let stopped = false
  const unsubscribe = io.onInterrupt(() => {
    stopped = true
  })
  let left = countMax
  let done: Position[] = []
  try {
    while (!stopped && left > 0 && !(ends !== null && hasReached(source, ends))) {
      const polled = beforeEnds(await source.poll(POLL_MS), ends)
      const records = (filter === null ? polled : polled.filter(filter)).slice(0, left)
      const last = records.at(-1)
      seen += polled.length
      // Where the records themselves go to a terminal, they show how far it is.
      if (io.columns === null) progress.show(seen, null, `${seen} records`)
      done =
        last === undefined ? [] : [{ topic: last.topic, partition: last.partition, offset: last.offset + 1 }]
      if (last === undefined) continue
      await io.out(Buffer.concat(records.map(print)))
      left -= records.length
    }
  } finally {
    unsubscribe()
    progress.end()
    await source.close(left > 0 ? [] : done)
  }
  return EXIT_OK
}

/** The records before the ends, if there are any: later ones belong to whoever reads next. */
function beforeEnds(records: ConsumedRecord[], ends: ReadonlyMap<string, number> | null): ConsumedRecord[] {
  if (ends === null) return records
  return records.filter(
    ({ topic, partition, offset }) => offset < (ends.get(partitionKey(topic, partition)) ?? 0),
  )
}

function hasReached(source: Source, ends: ReadonlyMap<string, number>): boolean {
  const positions = source.positions()
  return (
    positions.length > 0 &&
    positions.every(
      ({ topic, partition, offset }) => offset >= (ends.get(partitionKey(topic, partition)) ?? 0),
    )
  )
}

function jsonPrinter(base64: boolean): (record: ConsumedRecord) => Buffer {
  return (record) => Buffer.from(`${JSON.stringify(jsonRecord(record, base64))}\n`)
}

async function partitionsOf(
  { cluster }: Session,
  topics: readonly string[],
  only: readonly number[] | undefined,
): Promise<TopicPartition[]> {
  const partitions: TopicPartition[] = []
  for (const topic of topics) {
    const found = await findTopic(cluster, topic)
    const missing = only?.find((index) => found.partitions[index] === undefined)
    if (missing !== undefined)
      throw new CliError(noSuchPartition(topic, found.partitions.length, missing), EXIT_USAGE)
    for (const { index } of found.partitions)
      if (only === undefined || only.includes(index)) partitions.push({ topic, partition: index })
  }
  return partitions
}

/** Before what each partition is read; where that is an offset that is not there yet, to what is there. */
async function endsOf(
  { cluster }: Session,
  partitions: readonly TopicPartition[],
  stop: StartPosition,
  isolationLevel: IsolationLevel,
): Promise<Map<string, number>> {
  const ask = (start: StartPosition): Promise<Map<string, number>> =>
    resolveOffsets(
      cluster,
      partitions.map((partition) => ({ ...partition, start })),
      isolationLevel,
    )
  if (stop.kind !== 'offset') return ask(stop)
  const ends = await ask({ kind: 'latest' })
  for (const [key, end] of ends) ends.set(key, Math.min(end, stop.offset))
  return ends
}

/**
 * Without partitions that have nothing before their end; null: none has anything. An offset that no partition has come to
 * is an error. `isExact`: so is one that is not there any more.
 */
async function directSource(
  session: Session,
  partitions: readonly TopicPartition[],
  start: StartPosition,
  isolationLevel: IsolationLevel,
  ends: ReadonlyMap<string, number> | null,
  isExact: boolean,
): Promise<Source | null> {
  const { cluster } = session
  const offsets = await resolveOffsets(
    cluster,
    partitions.map((entry) => ({ ...entry, start })),
    isolationLevel,
  )
  const wanted = partitions.filter(({ topic, partition }) => {
    const key = partitionKey(topic, partition)
    return ends === null || offsets.get(key)! < ends.get(key)!
  })
  if (start.kind === 'offset' && wanted.length < partitions.length)
    await checkReached(session, partitions, start.offset)
  if (wanted.length === 0) return null
  const consumer = new Consumer(cluster, {
    isolationLevel,
    whenOutOfRange: start.kind === 'offset' && isExact ? 'fail' : 'earliest',
  })
  consumer.assign(
    wanted.map(({ topic, partition }) => ({
      topic,
      partition,
      offset: offsets.get(partitionKey(topic, partition))!,
    })),
  )
  return {
    poll: (timeoutMs) => consumer.poll(timeoutMs),
    positions: () => consumer.positions(),
    close: async () => consumer.close(),
  }
}

/** Says how many partitions end before `offset`; throws where all do. */
async function checkReached(
  { cluster, io }: Session,
  partitions: readonly TopicPartition[],
  offset: number,
): Promise<void> {
  const latest = partitions.map((entry) => ({ ...entry, start: { kind: 'latest' } as const }))
  const ends = await resolveOffsets(cluster, latest)
  const endOf = ({ topic, partition }: TopicPartition): number => ends.get(partitionKey(topic, partition))!
  const longest = partitions.reduce((one, other) => (endOf(other) > endOf(one) ? other : one))
  if (endOf(longest) < offset) {
    const which = `${longest.topic} [${longest.partition}]${partitions.length > 1 ? ', the longest partition,' : ''}`
    throw new CliError(`offset ${offset} is out of range: ${which} ends at offset ${endOf(longest)}`)
  }
  const count = partitions.filter((entry) => endOf(entry) < offset).length
  if (count > 0)
    io.note(
      `skipping ${count} partition${count === 1 ? ' that ends' : 's that end'} before offset ${offset}, the --from position`,
    )
}

function groupSource(
  { cluster, io }: Session,
  groupId: string,
  topics: readonly string[],
  start: StartPosition,
  isolationLevel: IsolationLevel,
): Source {
  return new GroupConsumer(cluster, {
    groupId,
    topics,
    start,
    reading: { isolationLevel },
    onAssigned: (partitions) =>
      io.note(
        partitions.length === 0
          ? `group ${groupId}: no partitions assigned to this consumer`
          : `group ${groupId}: assigned ${partitions.map(({ topic, partition }) => `${topic} [${partition}]`).join(', ')}`,
      ),
  })
}

function parseFormat(text: string): string {
  try {
    compileFormat(text)
    return text
  } catch (error) {
    if (error instanceof CliError) throw new InvalidArgumentError(error.message)
    throw error
  }
}

/** The `consume` command. */
export function consumeCommand(program: Command, wiring: Wiring): void {
  const command = program
    .command('consume')
    .argument('<topic...>', 'topics to read')
    .description('read records from topics and print them')
    .option(
      '-o, --from <position>',
      'position to start at (see below), or a range such as 10-20',
      'beginning',
    )
    .option('-g, --group <name>', 'join this consumer group, resume from its offsets and commit progress')
    .option(
      '-p, --partition <number>',
      'read only these partitions (comma-separated); repeatable',
      collectWholes,
    )
    .option('-r, --regex', REGEX_HELP)
    .option('-n, --count <number>', 'stop after this many records', parseCount)
    .option('--key <text>', 'print only records whose key contains this text or matches /regex/')
    .option('--value <text>', 'print only records whose value contains this text or matches /regex/')
    .option(
      '--header <name=text>',
      'print only records whose header contains this text or matches /regex/; repeatable',
      collectPairs,
    )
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
        .argParser(parseFormat)
        .default('%v\\n', '%v\\n'),
    )
    .option('--base64', 'with --json, always encode keys, values and header values as base64')
    .option('--read-uncommitted', 'include records from open and aborted transactions')
    .action((topics: string[], options: ConsumeOptions) =>
      wiring.client(command, (session) => consume(session, topics, options)),
    )
  wiring.details(command, ...CONSUME_HELP)
  wiring.example(
    command,
    'millrace consume orders --from 1h --format "%p:%o %k=%v\\n"',
    'millrace consume orders -o -10 -e',
    'millrace consume orders payments --group billing --json',
    'millrace consume orders --exit-at-end --key customer-17 --value "/error|failed/i"',
  )
}

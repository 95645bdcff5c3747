import { createReadStream } from 'node:fs'
import { type Command, InvalidArgumentError, Option } from 'commander'
import { isKafkaError } from '../../src/client/client-error.ts'
import { Producer, type ProducerOptions } from '../../src/client/producer.ts'
import type { OutgoingRecord, Receipt, RecordHeader } from '../../src/client/record.ts'
import { findTopic, requestTopic } from '../../src/client/topic-admin.ts'
import { COMPRESSIONS, type Compression } from '../../src/protocol/record-batch.ts'
import { CliError, EXIT_NOT_FOUND, EXIT_OK, EXIT_USAGE } from '../exit-code.ts'
import { PRODUCE_HELP } from '../help-text.ts'
import { recordOfLine } from '../json-record.ts'
import { compileLineFormat } from '../line-format.ts'
import { LINE_BYTES_MAX, linesOf } from '../lines.ts'
import { nearNames } from '../near-names.ts'
import { Pacer } from '../pacer.ts'
import { collectNames, collectPairs, parseCount, parseWhole } from '../parse.ts'
import { Progress } from '../progress.ts'
import { report, type Session } from '../session.ts'
import type { Wiring } from '../wiring.ts'

/** The options of `produce`. */
interface ProduceOptions {
  readonly keySeparator?: string
  readonly emptyAsNull?: boolean
  readonly header?: readonly (readonly [string, string])[]
  readonly partition?: number
  readonly acks: -1 | 0 | 1
  readonly compression: Compression
  readonly idempotent: boolean
  /** The key of every record. */
  readonly key?: string
  /** Whether each line is a record as `consume --json` prints it. */
  readonly fromJson?: boolean
  /** The format that says how a line is a record. */
  readonly format?: string
  /** Whether all of the input, or each file, is the value of one record. */
  readonly singleRecord?: boolean
  /** Records a second. */
  readonly rate?: number
  /** Lines come from these files instead of the input. */
  readonly file?: readonly string[]
}

/** Records that may wait for their answers before reading on. */
const UNSETTLED_MAX = 20_000

/** `produce`: every line of the input is a record. Stops at the first that is refused; what was sent before is told. */
async function produce(session: Session, topic: string, options: ProduceOptions): Promise<number> {
  const { io, cluster, json } = session
  checkOptions(options)
  const opening = new TopicOpening(session, topic)
  await opening.look()
  const producer = new Producer(cluster, producerOptions(options))
  const tally = new Tally(session, topic)
  const headers = (options.header ?? []).map(
    ([key, value]): RecordHeader => ({ key, value: Buffer.from(value) }),
  )
  const recordOf = recordReader(options, headers)
  if (io.inputIsTyped && options.file === undefined) {
    opening.tellMissing()
    io.note('type one record per line; press Ctrl-D to finish')
  }
  let stop = (): void => {}
  const givenUp = new Promise<void>((resolve) => {
    stop = io.onInterrupt(() => {
      if (tally.isStopped) {
        tally.giveUp()
        resolve()
      }
      tally.stop()
    })
  })
  const pacer = options.rate === undefined ? null : new Pacer(io.environment, options.rate)
  const progress = new Progress(io, 'producing')
  try {
    let line = 0
    for await (const bytes of tally.untilStopped(valuesOf(session, options))) {
      line++
      const record = recordOf(bytes, line)
      if (line === 1) await opening.open()
      if (pacer !== null) await pacer.turn()
      if (!io.inputIsTyped || options.file !== undefined) progress.show(line, null, `${line} records`)
      tally.follow(producer.send(topic, record))
      if (tally.unsettled >= UNSETTLED_MAX) await Promise.race([producer.flush(), givenUp])
      await tally.drain()
    }
  } catch (error) {
    tally.fail(error)
  }
  tally.stop()
  await Promise.race([producer.close(), givenUp])
  stop()
  progress.end()
  await tally.drain()
  const isWritten = tally.total > 0
  const told = isWritten || tally.failure !== null ? tally.summary() : [opening.nothingWritten]
  if (!json) for (const text of told) io.note(text)
  return tally.failure === null ? EXIT_OK : report(io, json, tally.failure)
}

function checkOptions({ fromJson, key, keySeparator, format, singleRecord }: ProduceOptions): void {
  if (key !== undefined && keySeparator !== undefined)
    throw new CliError('--key cannot be used with --key-separator', EXIT_USAGE)
  if (fromJson === true && (key !== undefined || keySeparator !== undefined))
    throw new CliError('--from-json cannot be used with --key or --key-separator', EXIT_USAGE)
  if (format !== undefined && (fromJson === true || keySeparator !== undefined))
    throw new CliError('--format cannot be used with --from-json or --key-separator', EXIT_USAGE)
  if (singleRecord === true && (fromJson === true || keySeparator !== undefined || format !== undefined))
    throw new CliError(
      '--single-record cannot be used with --from-json, --format or --key-separator',
      EXIT_USAGE,
    )
}

/** The lines of the input or of files, one after the other; or each whole. */
async function* valuesOf({ io }: Session, { file, singleRecord }: ProduceOptions): AsyncGenerator<Buffer> {
  for (const input of file === undefined ? [io.input()] : file.map(fileChunks)) {
    if (singleRecord === true) yield await wholeOf(input)
    else yield* linesOf(input)
  }
}

async function wholeOf(chunks: AsyncIterable<Buffer>): Promise<Buffer> {
  const parts: Buffer[] = []
  let byteCount = 0
  for await (const chunk of chunks) {
    parts.push(chunk)
    byteCount += chunk.length
    if (byteCount > LINE_BYTES_MAX)
      throw new CliError(`the input exceeds the limit of ${LINE_BYTES_MAX} bytes for one record`)
  }
  return Buffer.concat(parts)
}

function producerOptions(options: ProduceOptions): ProducerOptions {
  const { acks, compression } = options
  return { acks, compression, idempotent: options.idempotent && acks === -1 }
}

/** The topic that is written to: where it is not there, the first record has the broker create it, if that does so. */
class TopicOpening {
  readonly #session: Session
  readonly #topic: string
  /** The state of a topic that is not there, with the name that comes near; null: it is there. */
  #missing: { readonly near: string | null } | null = null

  constructor(session: Session, topic: string) {
    this.#session = session
    this.#topic = topic
  }

  /** Looks whether it is there, and changes nothing. */
  async look(): Promise<void> {
    const { cluster } = this.#session
    try {
      await findTopic(cluster, this.#topic)
    } catch (error) {
      if (!isKafkaError(error)) throw error
      if (error.name === 'UNKNOWN_TOPIC_OR_PARTITION')
        this.#missing = { near: await nearNames(cluster, { kind: 'topic', name: this.#topic }) }
      else if (!error.retriable) throw error
    }
  }

  /** Tells somebody who types, before the first record is typed. */
  tellMissing(): void {
    if (this.#missing === null) return
    const { near } = this.#missing
    this.#session.io.note(`topic ${this.#topic} does not exist yet${near === null ? '' : ` (${near})`}`)
  }

  /** Before the first record. Throws CliError where the broker creates no topic. */
  async open(): Promise<void> {
    const { cluster, io, json } = this.#session
    const topic = this.#topic
    try {
      const policy = { timeoutMs: 5_000, backoffMs: 50, backoffMsMax: 500 }
      const { partitions } = await cluster.retrying(
        { topics: [topic] },
        () => requestTopic(cluster, topic),
        policy,
      )
      if (this.#missing === null) return
      const { near } = this.#missing
      if (json) io.note(JSON.stringify({ topic, partitions: partitions.length, created: true }))
      else
        io.note(
          `auto-created topic ${topic} with ${partitions.length} partition${partitions.length === 1 ? '' : 's'}${near === null ? '' : ` (${near})`}`,
        )
    } catch (error) {
      if (!isKafkaError(error, 'UNKNOWN_TOPIC_OR_PARTITION')) throw error
      const near = this.#missing?.near ?? null
      throw new CliError(
        `topic ${topic} does not exist, and automatic topic creation is disabled: ${near ?? `create it with 'millrace topic create ${topic}'`}`,
        EXIT_NOT_FOUND,
      )
    }
  }

  /** The message when no record came. */
  get nothingWritten(): string {
    const still = this.#missing === null ? '' : `, and topic ${this.#topic} was not created`
    return `the input was empty: no records were produced${still}`
  }
}

/** Makes a record of each line, the lines being counted from 1. */
function recordReader(
  options: ProduceOptions,
  headers: readonly RecordHeader[],
): (line: Buffer, number: number) => OutgoingRecord {
  const { keySeparator, partition, emptyAsNull, fromJson, format } = options
  const key = options.key === undefined ? null : Buffer.from(options.key)
  const read = lineReader(format, fromJson, keySeparator)
  return (line, number) => {
    const record = read(line, number)
    const isEmpty = fromJson !== true && record.value?.length === 0
    return {
      ...record,
      key: record.key ?? key,
      value: isEmpty && emptyAsNull === true ? null : (record.value ?? null),
      headers: [...headers, ...(record.headers ?? [])],
      ...(partition === undefined ? {} : { partition }),
    }
  }
}

function lineReader(
  format: string | undefined,
  fromJson: boolean | undefined,
  keySeparator: string | undefined,
): (line: Buffer, number: number) => OutgoingRecord {
  if (format !== undefined) return compileLineFormat(format)
  if (fromJson === true) return recordOfLine
  if (keySeparator === undefined) return (line) => ({ key: null, value: line })
  return (line, number) => {
    const end = line.indexOf(keySeparator)
    if (end < 0)
      throw new CliError(`input line ${number} does not contain the key separator '${keySeparator}'`)
    return { key: line.subarray(0, end), value: line.subarray(end + Buffer.byteLength(keySeparator)) }
  }
}

async function* fileChunks(path: string): AsyncGenerator<Buffer> {
  try {
    for await (const chunk of createReadStream(path)) yield chunk as Buffer
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    throw new CliError(code === 'ENOENT' ? `file not found: ${path}` : `cannot read ${path}: ${message}`)
  }
}

/** Counts what became of the records, and prints it. */
class Tally {
  readonly #session: Session
  readonly #topic: string
  readonly #ranges = new Map<number, { count: number; first: number; last: number }>()
  readonly #lines: string[] = []
  #wake: (() => void) | null = null
  #stopped = false
  unsettled = 0
  /** The first error; reading stops at it. */
  failure: unknown = null

  constructor(session: Session, topic: string) {
    this.#session = session
    this.#topic = topic
  }

  follow(sent: Promise<Receipt>): void {
    this.unsettled++
    sent.then(
      (receipt) => this.#stored(receipt),
      (error: unknown) => {
        this.unsettled--
        this.fail(error)
      },
    )
  }

  fail(error: unknown): void {
    this.failure ??= error
    this.stop()
  }

  /** Counts what has no answer as failed. */
  giveUp(): void {
    const { unsettled } = this
    if (unsettled === 0) return
    const [records, they] = unsettled === 1 ? ['1 record was', 'it'] : [`${unsettled} records were`, 'they']
    this.fail(
      new CliError(`interrupted before ${records} acknowledged: ${they} may or may not have been stored`),
    )
  }

  get isStopped(): boolean {
    return this.#stopped
  }

  /** Prints what has been gathered for the output. */
  async drain(): Promise<void> {
    if (this.#lines.length > 0) await this.#session.io.out(this.#lines.splice(0).join(''))
  }

  stop(): void {
    this.#stopped = true
    this.#wake?.()
  }

  /** The lines until `stop`: a read that waits is left waiting then. */
  async *untilStopped(lines: AsyncGenerator<Buffer>): AsyncGenerator<Buffer> {
    while (!this.#stopped) {
      const next = await new Promise<IteratorResult<Buffer> | null>((resolve, reject) => {
        this.#wake = () => resolve(null)
        lines.next().then(resolve, reject)
      })
      if (next === null || next.done === true) return
      yield next.value
    }
  }

  /** Records that were stored. */
  get total(): number {
    return [...this.#ranges.values()].reduce((sum, { count }) => sum + count, 0)
  }

  summary(): string[] {
    const { total } = this
    const lines = [`produced ${total} record${total === 1 ? '' : 's'} to ${this.#topic}`]
    for (const [partition, { count, first, last }] of [...this.#ranges].sort(([a], [b]) => a - b)) {
      const offsets =
        first < 0 ? 'offsets unknown' : first === last ? `offset ${first}` : `offsets ${first} to ${last}`
      lines.push(`  partition ${partition}: ${count} (${offsets})`)
    }
    return lines
  }

  #stored({ topic, partition, offset, timestampMs }: Receipt): void {
    this.unsettled--
    if (this.#session.json)
      this.#lines.push(`${JSON.stringify({ topic, partition, offset, timestamp: timestampMs })}\n`)
    const range = this.#ranges.get(partition)
    if (range === undefined) this.#ranges.set(partition, { count: 1, first: offset, last: offset })
    else {
      range.count++
      range.first = Math.min(range.first, offset)
      range.last = Math.max(range.last, offset)
    }
  }
}

function parseFormat(text: string): string {
  try {
    compileLineFormat(text)
    return text
  } catch (error) {
    if (error instanceof CliError) throw new InvalidArgumentError(error.message)
    throw error
  }
}

/** The `--acks` option of `produce` and `bench`. */
export function acksOption(description: string): Option {
  return new Option('--acks <all|1|0>', description).argParser(parseAcks).default(-1, 'all')
}

function parseAcks(text: string): -1 | 0 | 1 {
  if (text === 'all' || text === '-1') return -1
  if (text === '0') return 0
  if (text === '1') return 1
  throw new InvalidArgumentError('expected all, 1 or 0.')
}

/** The `produce` command. */
export function produceCommand(program: Command, wiring: Wiring): void {
  const command = program
    .command('produce')
    .argument('<topic>', 'topic to write to')
    .description('write each line of stdin to a topic as a record')
    .option(
      '-K, --key-separator <text>',
      'split each line into key and value at the first occurrence of this text',
    )
    .option('-k, --key <text>', 'key for every record')
    .option('--from-json', 'read each line as a JSON record, in the format of consume --json')
    .option('-f, --format <text>', 'parse each line with this pattern (see below)', parseFormat)
    .option('-H, --header <name=value>', 'add this header to every record; repeatable', collectPairs)
    .option(
      '-p, --partition <number>',
      'partition for every record (default: by key hash; sticky without a key)',
      parseWhole,
    )
    .addOption(
      acksOption('acknowledgments to wait for: a majority of the replicas, the leader only, or none'),
    )
    .addOption(
      new Option('-z, --compression <codec>', 'compression codec').choices(COMPRESSIONS).default('none'),
    )
    .option(
      '--no-idempotent',
      'disable the idempotent producer, so a retry can store records twice; implied by --acks 1 and --acks 0',
    )
    .option('-Z, --empty-as-null', 'send empty values as null (tombstones in a compacted topic)')
    .option('--rate <number>', 'maximum records per second', parseCount)
    .option('--file <path>', 'read from this file instead of stdin; repeatable', collectNames)
    .option('--single-record', 'send all of stdin, or each file, as one record')
    .allowExcessArguments()
    .action((topic: string, options: ProduceOptions) =>
      wiring.client(command, async (session) => {
        const [, ...others] = command.args
        if (others.length > 0)
          throw new CliError(
            `produce reads records from stdin, not from arguments: echo '${others.join(' ')}' | millrace produce ${topic}`,
            EXIT_USAGE,
          )
        return produce(session, topic, options)
      }),
    )
  wiring.details(command, ...PRODUCE_HELP)
  wiring.example(
    command,
    'echo hello | millrace produce greetings',
    'millrace produce orders --key-separator : --compression zstd --file orders.txt',
    "millrace produce orders --format '%k %v'",
    'millrace consume orders --exit-at-end --json | millrace produce orders-copy --from-json',
  )
}

import { createReadStream, statSync } from 'node:fs'
import { sumBy } from '../../base/collections.ts'
import { RateThrottle } from '../../base/rate-throttle.ts'
import { describeConfigs } from '../../kafka-client/admin/config-admin.ts'
import { findOrAutoCreateTopic, findTopic } from '../../kafka-client/admin/topic-admin.ts'
import { isKafkaError } from '../../kafka-client/client-error.ts'
import { Producer } from '../../kafka-client/produce/producer.ts'
import { estimateRecordBytes, type SendListener } from '../../kafka-client/produce/producer-batch.ts'
import type { OutgoingRecord } from '../../kafka-client/record.ts'
import { COMPRESSIONS, type Compression } from '../../protocol/record-batch.ts'
import { acksOption } from '../common/acks-option.ts'
import { CliError, EXIT_NOT_FOUND, EXIT_OK, usageError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { type CliSession, printError } from '../common/connection/cli-session.ts'
import { PRODUCE_HELP } from '../common/help-text.ts'
import { formatCount } from '../common/io/format-quantities.ts'
import { formatJson } from '../common/io/json-output.ts'
import { ProgressBar } from '../common/io/progress-bar.ts'
import { fileReadError } from '../common/io/read-file.ts'
import { LINE_BYTES_MAX, normalizeText, splitChunks } from '../common/io/split-lines.ts'
import { suggestNames } from '../common/names/name-suggestions.ts'
import { collectPairs, collectStrings, parseCount, parseNonNegative } from '../common/option-parsers.ts'
import { formatOptionParser } from './format-string.ts'
import { compileInputFormat, type LineParser, needleOf, parseJsonRecordLine } from './input-format.ts'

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
  /** Whether each input line is a JSON record in the format of `consume --json`. */
  readonly fromJson?: boolean
  /** The format string that splits an input line into record fields. */
  readonly format?: string
  /** Whether all of the input, or each file, is the value of one record. */
  readonly singleRecord?: boolean
  /** Whether lines end only at LF, and are sent without decoding. */
  readonly binary?: boolean
  /** Whether to send records whose timestamps are past the topic's retention. */
  readonly allowExpired?: boolean
  /** Maximum number of records per second. */
  readonly rate?: number
  /** Files to read instead of stdin. */
  readonly file?: readonly string[]
}

/** The size of the records after which `produce` waits for their acknowledgments before it reads more input. */
const IN_FLIGHT_BYTES_MAX = 4 * 1024 * 1024
const READ_BYTES = 512 * 1024

/**
 * Implements `produce`: sends each input line as a record. Stops at the first failure, and reports the
 * records that were stored.
 */
async function produce(session: CliSession, topic: string, options: ProduceOptions): Promise<number> {
  const { io, json, cluster } = session
  checkOptions(options)
  const target = new TargetTopic(session, topic)
  await target.checkExists()
  const { acks, compression } = options
  const producer = new Producer(cluster, { acks, compression, idempotent: options.idempotent && acks === -1 })
  const tracker = new SendTracker(session, topic)
  const isTyped = io.isInteractive && options.file === undefined
  if (isTyped) {
    target.warnIfMissing()
    io.log('type one record per line; press Ctrl-D to finish')
  }
  let unsubscribe = (): void => {}
  const abandoned = new Promise<void>((resolve) => {
    unsubscribe = io.onInterrupt(() => {
      if (tracker.isStopped) {
        tracker.failPending()
        resolve()
      }
      tracker.stop()
    })
  })
  const progress = new ProgressBar(io, 'producing')
  try {
    await checkEncoding(options)
    let count = 0
    let unflushedBytes = 0
    for await (const records of tracker.untilStopped(readRecords(session, options, target))) {
      tracker.send(producer, records)
      count += records.length
      if (!isTyped) progress.update(count, null, `${count} records`)
      unflushedBytes += sumBy(records, estimateRecordBytes)
      if (unflushedBytes >= IN_FLIGHT_BYTES_MAX) {
        unflushedBytes = 0
        await Promise.race([producer.flush(), abandoned])
      }
      await tracker.flushOutput()
    }
  } catch (error) {
    tracker.fail(error)
  }
  tracker.stop()
  await Promise.race([producer.close(), abandoned])
  unsubscribe()
  progress.clear()
  await tracker.flushOutput()
  const hasWritten = tracker.total > 0
  const messages = hasWritten || tracker.failure !== null ? tracker.summary() : [target.emptyInputMessage]
  if (!json) for (const text of messages) io.log(text)
  return tracker.failure === null ? EXIT_OK : printError(io, json, tracker.failure)
}

/** Yields the records of the input in groups. If a line is invalid, yields the records before it and then throws. */
async function* readRecords(session: CliSession, options: ProduceOptions, target: TargetTopic) {
  const parseRecord = createRecordParser(options)
  const throttle = options.rate === undefined ? null : new RateThrottle(session.io.environment, options.rate)
  let line = 0
  let count = 0
  for await (const inputs of readInputs(session, options)) {
    const records: OutgoingRecord[] = []
    try {
      for (const input of inputs) {
        const record = parseRecord(input, ++line)
        if (record === null) continue
        if (++count === 1) await checkPartitions(session, options, await target.ensureExists())
        if (record.timestampMs !== undefined && !options.allowExpired)
          await target.checkRetention(record.timestampMs, line)
        if (throttle !== null) await throttle.acquire()
        records.push(record)
      }
    } finally {
      yield records
    }
  }
}

/** Returns whether a path can be read twice, unlike a pipe. */
const isFile = (path: string) => statSync(path, { throwIfNoEntry: false })?.isFile()

const encodingError = (message: string) =>
  usageError(`${message}, or pass --binary to send the bytes unchanged`)

/** Rejects an import from files before its first write if any part of them is not text. */
async function checkEncoding({ file = [], binary, singleRecord }: ProduceOptions): Promise<void> {
  if (binary || singleRecord) return
  for (const path of file.filter(isFile))
    for await (const _ of normalizeText(fileChunks(path), path, encodingError));
}

/** Rejects an import from files before its first write if a record names a missing partition. */
async function checkPartitions(
  session: CliSession,
  options: ProduceOptions,
  partitionCount: number,
): Promise<void> {
  if (!(options.fromJson || options.format?.includes('%p')) || !options.file?.every(isFile)) return
  const parseRecord = createRecordParser(options)
  let line = 0
  for await (const inputs of readInputs(session, options))
    for (const input of inputs) {
      const partition = parseRecord(input, ++line)?.partition ?? 0
      if (partition >= partitionCount)
        throw new CliError(
          `input line ${line} is for partition ${partition}, but the topic has only ${formatCount(partitionCount, 'partition')}: add partitions, or pass --partition`,
        )
    }
}

function checkOptions({ fromJson, key, keySeparator, format, singleRecord, binary }: ProduceOptions): void {
  if (binary && fromJson) throw usageError('--binary cannot be used with --from-json, because JSON is text')
  if (key !== undefined && keySeparator !== undefined)
    throw usageError('--key cannot be used with --key-separator')
  if (fromJson === true && (key !== undefined || keySeparator !== undefined))
    throw usageError('--from-json cannot be used with --key or --key-separator')
  if (format !== undefined && (fromJson === true || keySeparator !== undefined))
    throw usageError('--format cannot be used with --from-json or --key-separator')
  if (singleRecord === true && (fromJson === true || keySeparator !== undefined || format !== undefined))
    throw usageError('--single-record cannot be used with --from-json, --format or --key-separator')
}

/**
 * Yields the lines of stdin or of the `--file` inputs, in groups to send at once. With `--single-record`, each input
 * is one line.
 */
async function* readInputs(
  { io }: CliSession,
  { file, singleRecord, binary, rate }: ProduceOptions,
): AsyncGenerator<Buffer[]> {
  for (const path of file ?? [null]) {
    const input = path === null ? io.input(READ_BYTES) : fileChunks(path)
    if (singleRecord === true) yield [await readAll(input)]
    else
      for await (const lines of splitChunks(
        binary ? input : normalizeText(input, path ?? 'stdin', encodingError),
      ))
        yield* rate === undefined ? [lines] : lines.map((line) => [line])
  }
}

async function readAll(chunks: AsyncIterable<Buffer>): Promise<Buffer> {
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

/**
 * The topic that `produce` writes to. A missing topic is auto-created only when the first record is read, and
 * only if the broker allows it.
 */
class TargetTopic {
  readonly #session: CliSession
  readonly #topic: string
  /** Set if the topic does not exist, with an optional "did you mean" hint. Null if the topic exists. */
  #missing: { readonly suggestion: string | null } | null = null
  #retentionMs: number | undefined

  constructor(session: CliSession, topic: string) {
    this.#session = session
    this.#topic = topic
  }

  /** Checks whether the topic exists, without triggering auto-creation. */
  async checkExists(): Promise<void> {
    const { cluster } = this.#session
    try {
      await findTopic(cluster, this.#topic)
    } catch (error) {
      if (!isKafkaError(error)) throw error
      if (error.name === 'UNKNOWN_TOPIC_OR_PARTITION')
        this.#missing = { suggestion: await suggestNames(cluster, { kind: 'topic', name: this.#topic }) }
      else if (!error.retriable) throw error
    }
  }

  /** Warns an interactive user that the topic does not exist, before the first record is typed. */
  warnIfMissing(): void {
    if (this.#missing === null) return
    const { suggestion } = this.#missing
    this.#session.io.log(
      `topic ${this.#topic} does not exist yet${suggestion === null ? '' : ` (${suggestion})`}`,
    )
  }

  /**
   * Auto-creates the topic if necessary. Call it before sending the first record. Resolves to the partition count.
   * @throws CliError if the topic is missing and auto-creation is disabled
   */
  async ensureExists(): Promise<number> {
    const { cluster, io, json } = this.#session
    const topic = this.#topic
    try {
      const policy = { timeoutMs: 5_000, backoffMs: 50, backoffMsMax: 500 }
      const { partitions } = await cluster.withRetries(
        { topics: [topic] },
        () => findOrAutoCreateTopic(cluster, topic),
        policy,
      )
      if (this.#missing === null) return partitions.length
      const { suggestion } = this.#missing
      if (json) io.log(formatJson({ topic, partitions: partitions.length, created: true }))
      else
        io.log(
          `auto-created topic ${topic} with ${formatCount(partitions.length, 'partition')}${suggestion === null ? '' : ` (${suggestion})`}`,
        )
      return partitions.length
    } catch (error) {
      if (!isKafkaError(error, 'UNKNOWN_TOPIC_OR_PARTITION')) throw error
      const suggestion = this.#missing?.suggestion ?? null
      throw new CliError(
        `topic ${topic} does not exist, and automatic topic creation is disabled: ${suggestion ?? `create it with 'millrace topic create ${topic}'`}`,
        EXIT_NOT_FOUND,
      )
    }
  }

  /** @throws CliError if retention would delete a record with this timestamp at its next check */
  async checkRetention(timestampMs: number, line: number): Promise<void> {
    this.#retentionMs ??= await this.#fetchRetentionMs()
    if (timestampMs < 0 || this.#session.io.environment.wallMs() - timestampMs <= this.#retentionMs) return
    throw new CliError(
      `the timestamp of input line ${line} is older than the topic's retention.ms of ${this.#retentionMs}, so retention would delete it: run 'millrace topic alter ${this.#topic} --set retention.ms=-1', or pass --allow-expired`,
    )
  }

  /** Resolves to infinity if a producer's timestamp expires no record, or if the user may not read the configs. */
  async #fetchRetentionMs(): Promise<number> {
    const { cluster } = this.#session
    const name = this.#topic
    const configs = await cluster
      .withRetries({ topics: [name] }, () => describeConfigs(cluster, { kind: 'topic', name }))
      .catch((error) => (isKafkaError(error, 'TOPIC_AUTHORIZATION_FAILED') ? [] : Promise.reject(error)))
    const configOf = (key: string) => configs.find((config) => config.name === key)?.value
    const retentionMs = Number(configOf('retention.ms') ?? -1)
    const expires =
      configOf('cleanup.policy')?.includes('delete') && configOf('message.timestamp.type') === 'CreateTime'
    return expires && retentionMs >= 0 ? retentionMs : Number.POSITIVE_INFINITY
  }

  /** The message to print if the input had no records. */
  get emptyInputMessage(): string {
    const suffix = this.#missing === null ? '' : `, and topic ${this.#topic} was not created`
    return `the input was empty: no records were produced${suffix}`
  }
}

/**
 * Returns a function that converts an input line to a record according to the `produce` options. Line numbers
 * start at 1. The function returns null for a blank line of text.
 */
function createRecordParser(options: ProduceOptions) {
  const { partition, emptyAsNull, fromJson, binary, singleRecord, header = [] } = options
  const headers = header.map(([name, value]) => ({ key: name, value: Buffer.from(value) }))
  const key = options.key === undefined ? null : Buffer.from(options.key)
  const read = createLineParser(options)
  // If the whole line is the value, only an empty line can be a tombstone.
  const keepsEmpty = emptyAsNull && !fromJson && (options.format ?? options.keySeparator) === undefined
  return (line: Buffer, lineNumber: number): OutgoingRecord | null => {
    if (!binary && !singleRecord && isBlank(line) && !(keepsEmpty && line.length === 0)) return null
    const record = read(line, lineNumber)
    const isEmpty = fromJson !== true && record.value?.length === 0
    return {
      key: record.key ?? key,
      value: isEmpty && emptyAsNull === true ? null : (record.value ?? null),
      headers: record.headers?.length ? [...headers, ...record.headers] : headers,
      partition: partition ?? record.partition,
      timestampMs: record.timestampMs,
    }
  }
}

/** Decodes only a line that does not start with a visible ASCII character. */
const isBlank = (line: Buffer) => !(line[0]! > 0x20 && line[0]! < 0x80) && line.toString().trim() === ''

function createLineParser({ format, fromJson, keySeparator }: ProduceOptions): LineParser {
  if (format !== undefined) return compileInputFormat(format)
  if (fromJson === true) return parseJsonRecordLine
  if (keySeparator === undefined) return (line) => ({ key: null, value: line })
  const separator = Buffer.from(keySeparator)
  return (line, lineNumber) => {
    const end = line.indexOf(needleOf(separator))
    if (end < 0)
      throw new CliError(`input line ${lineNumber} does not contain the key separator '${keySeparator}'`)
    return { key: line.subarray(0, end), value: line.subarray(end + separator.length) }
  }
}

async function* fileChunks(path: string): AsyncGenerator<Buffer> {
  try {
    for await (const chunk of createReadStream(path, { highWaterMark: READ_BYTES })) yield chunk as Buffer
  } catch (error) {
    throw fileReadError(path, error)
  }
}

/** Tracks the acknowledgments and failures of produced records, and reports their offsets. */
class SendTracker implements SendListener {
  readonly #session: CliSession
  readonly #topic: string
  readonly #ranges = new Map<number, { count: number; first: number; last: number }>()
  readonly #lines: string[] = []
  #wake: (() => void) | null = null
  #isStopped = false
  #pendingCount = 0
  /** The first error, or null. An error stops the reading of input. */
  failure: unknown = null

  constructor(session: CliSession, topic: string) {
    this.#session = session
    this.#topic = topic
  }

  send(producer: Producer, records: readonly OutgoingRecord[]): void {
    this.#pendingCount += records.length
    if (records.length > 0) producer.sendAll(this.#topic, records, this)
  }

  onFailed(error: unknown): void {
    this.#pendingCount--
    this.fail(error)
  }

  fail(error: unknown): void {
    this.failure ??= error
    this.stop()
  }

  /** Records a failure if any records are still unacknowledged. */
  failPending(): void {
    const pendingCount = this.#pendingCount
    if (pendingCount === 0) return
    const [records, pronoun] =
      pendingCount === 1 ? ['1 record was', 'it'] : [`${pendingCount} records were`, 'they']
    this.fail(
      new CliError(`interrupted before ${records} acknowledged: ${pronoun} may or may not have been stored`),
    )
  }

  get isStopped(): boolean {
    return this.#isStopped
  }

  /** Writes the buffered `--json` acknowledgment lines to stdout. */
  async flushOutput(): Promise<void> {
    if (this.#lines.length > 0) await this.#session.io.out(this.#lines.splice(0).join(''))
  }

  stop(): void {
    this.#isStopped = true
    this.#wake?.()
  }

  /** Yields input lines until `stop` is called. A pending read is then abandoned. */
  async *untilStopped<Line>(lines: AsyncGenerator<Line>): AsyncGenerator<Line> {
    while (!this.#isStopped) {
      const next = await new Promise<IteratorResult<Line> | null>((resolve, reject) => {
        this.#wake = () => resolve(null)
        lines.next().then(resolve, reject)
      })
      if (next === null || next.done === true) return
      yield next.value
    }
  }

  /** The number of records that were sent successfully. */
  get total(): number {
    return [...this.#ranges.values()].reduce((sum, { count }) => sum + count, 0)
  }

  summary(): string[] {
    const { total } = this
    const lines = [`produced ${formatCount(total, 'record')} to ${this.#topic}`]
    for (const [partition, { count, first, last }] of [...this.#ranges].sort(([a], [b]) => a - b)) {
      const offsets =
        first < 0 ? 'offsets unknown' : first === last ? `offset ${first}` : `offsets ${first} to ${last}`
      lines.push(`  partition ${partition}: ${count} (${offsets})`)
    }
    return lines
  }

  onStored(partition: number, offset: number, timestampMs: number): void {
    this.#pendingCount--
    if (this.#session.json)
      this.#lines.push(`${formatJson({ topic: this.#topic, partition, offset, timestamp: timestampMs })}\n`)
    const range = this.#ranges.get(partition)
    if (range === undefined) this.#ranges.set(partition, { count: 1, first: offset, last: offset })
    else {
      range.count++
      range.first = Math.min(range.first, offset)
      range.last = Math.max(range.last, offset)
    }
  }
}

/** Registers the `produce` command. */
export function addProduceCommand(program: CliCommand): void {
  const command: CliCommand = program
    .command('produce')
    .argument('<topic>', 'topic to write to')
    .description('write each line of stdin to a topic as a record')
    .option(
      '-K, --key-separator <text>',
      'split each line into key and value at the first occurrence of this text',
    )
    .option('-k, --key <text>', 'key for every record')
    .option('--from-json', 'read each line as a JSON record, in the format of consume --json')
    .option(
      '-f, --format <text>',
      'parse each line with this pattern (see below)',
      formatOptionParser(compileInputFormat),
    )
    .option('-H, --header <name=value>', 'add this header to every record; repeatable', collectPairs)
    .option(
      '-p, --partition <number>',
      'partition for every record (default: by key hash; sticky without a key)',
      parseNonNegative,
    )
    .addOption(acksOption())
    .choiceOption('-z, --compression <codec>', 'compression codec', COMPRESSIONS, 'none')
    .option(
      '--no-idempotent',
      'disable the idempotent producer, so a retry can store records twice; implied by --acks 1 and --acks 0',
    )
    .option('-Z, --empty-as-null', 'send empty values as null (tombstones in a compacted topic)')
    .option(
      '--allow-expired',
      "accept timestamps that are past the topic's retention, which then deletes the records",
    )
    .option('--rate <number>', 'maximum records per second', parseCount)
    .option('--file <path>', 'read from this file instead of stdin; repeatable', collectStrings)
    .option('--binary', 'split the input only at LF, and send every line byte for byte')
    .option('--single-record', 'send all of stdin, or each file, as one record, byte for byte')
    .allowExcessArguments()
    .kafkaAction(async (session, topic: string, options: ProduceOptions) => {
      const [, ...extraArgs] = command.args
      if (extraArgs.length > 0)
        throw usageError(
          `produce reads records from stdin, not from arguments: echo '${extraArgs.join(' ')}' | millrace produce ${topic}`,
        )
      return produce(session, topic, options)
    })
    .details(...PRODUCE_HELP)
    .examples(
      'echo hello | millrace produce greetings',
      'millrace produce orders --key-separator : --compression zstd --file orders.txt',
      "millrace produce orders --format '%k %v'",
      'millrace consume orders --exit-at-end --json | millrace produce orders-copy --from-json',
    )
}

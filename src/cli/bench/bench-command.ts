import { RateThrottle } from '../../base/rate-throttle.ts'
import { Wakeup } from '../../base/timing.ts'
import {
  createTopic,
  deleteTopic,
  findOrAutoCreateTopic,
  findTopic,
} from '../../kafka-client/admin/topic-admin.ts'
import { Consumer } from '../../kafka-client/consume/consumer.ts'
import { offsetsAt } from '../../kafka-client/consume/offset-lookup.ts'
import { Producer } from '../../kafka-client/produce/producer.ts'
import { partitionKey } from '../../kafka-client/topic-partition.ts'
import { COMPRESSIONS, type Compression } from '../../protocol/record-batch.ts'
import { acksOption } from '../common/acks-option.ts'
import { EXIT_FAILED, EXIT_OK } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { formatBytes } from '../common/io/format-quantities.ts'
import { ProgressBar } from '../common/io/progress-bar.ts'
import { listTopicPartitions } from '../common/names/resolve-partitions.ts'
import { parseBytes, parseCount } from '../common/option-parsers.ts'
import { LatencySamples } from './latency-samples.ts'

/** The options of `bench`. */
interface BenchOptions {
  readonly records: number
  readonly recordBytes: number
  readonly partitions: number
  readonly acks: -1 | 0 | 1
  readonly compression: Compression
  readonly rate?: number
  readonly topic?: string
  readonly keep?: boolean
}

/** Measurements from the produce or consume phase of a benchmark. */
interface PhaseResult {
  readonly phase: 'produce' | 'consume'
  readonly records: number
  readonly seconds: number
  readonly bytes: number
  /** The p50, p95, p99, p99.9 and maximum latency in ms, or null for the consume phase. */
  readonly latencies: readonly (number | null)[] | null
}

const PERCENTILES = [0.5, 0.95, 0.99, 0.999, 1]
/**
 * Maximum number of unacknowledged records. It is high enough to fill batches, and low enough that queueing
 * does not dominate latency.
 */
const IN_FLIGHT_MAX = 10_000
const POLL_TIMEOUT_MS = 500

/** Implements `bench`: produces records to a topic, consumes them, and prints throughput and latency. */
async function bench(session: CliSession, options: BenchOptions): Promise<number> {
  const { io, json, output, cluster } = session
  const topic = options.topic ?? `millrace-bench-${io.environment.randomBytes(6).toString('hex')}`
  let stopped = false
  const unsubscribe = io.onInterrupt(() => {
    stopped = true
  })
  if (options.topic !== undefined) await findTopic(cluster, topic)
  else await createTopic(cluster, { name: topic, partitions: options.partitions })
  await cluster.withRetries({ topics: [topic] }, () => findOrAutoCreateTopic(cluster, topic))
  try {
    const starts = await fetchEndOffsets(session, topic)
    const isStopped = (): boolean => stopped
    const produced = await produceLoad(session, topic, options, isStopped)
    await printJsonResult(session, produced)
    const consumed = await consumeLoad(session, topic, starts, isStopped)
    await printJsonResult(session, consumed)
    if (!json) await io.out(formatResults(session, options, [produced, consumed]))
    return stopped ? EXIT_FAILED : EXIT_OK
  } finally {
    unsubscribe()
    if (options.topic === undefined && options.keep !== true) await deleteTopic(cluster, topic)
    else output.info(`the benchmark records are in topic ${topic}`)
  }
}

async function fetchEndOffsets({ cluster }: CliSession, topic: string): Promise<Map<string, number>> {
  return offsetsAt(cluster, await listTopicPartitions(cluster, topic), { kind: 'latest' })
}

async function produceLoad(
  { io, cluster }: CliSession,
  topic: string,
  options: BenchOptions,
  isStopped: () => boolean,
): Promise<PhaseResult> {
  const { environment } = io
  const { acks, compression, records, recordBytes } = options
  const producer = new Producer(cluster, { acks, compression })
  const latencies = new LatencySamples()
  const throttle = options.rate === undefined ? null : new RateThrottle(environment, options.rate)
  const progress = new ProgressBar(io, 'producing')
  const values = createPayloads(environment.randomBytes(recordBytes * 2), recordBytes)
  const startMs = environment.monotonicMs()
  let sent = 0
  let settled = 0
  let failure: unknown = null
  const wakeup = new Wakeup()
  const settle = (sentMs: number): void => {
    settled++
    latencies.add(environment.monotonicMs() - sentMs)
    if (sent - settled < IN_FLIGHT_MAX / 2) wakeup.wake()
  }
  const fail = (error: unknown): void => {
    settled++
    failure ??= error
    wakeup.wake()
  }
  while (sent < records && failure === null && !isStopped()) {
    if (throttle !== null) await throttle.acquire()
    const sentMs = environment.monotonicMs()
    producer.send(topic, { value: values[sent % values.length]! }).then(() => settle(sentMs), fail)
    sent++
    if (sent - settled >= IN_FLIGHT_MAX) await wakeup.wait()
    progress.update(settled, records, `${settled} records`)
  }
  await producer.close()
  const seconds = (environment.monotonicMs() - startMs) / 1_000
  progress.clear()
  if (failure !== null) throw failure
  const bytes = sent * recordBytes
  return { phase: 'produce', records: sent, seconds, bytes, latencies: latencies.percentiles(PERCENTILES) }
}

/**
 * Returns 64 reusable record values, sliced from random text. They compress poorly and need no allocation per
 * record.
 */
function createPayloads(random: Buffer, recordBytes: number): Buffer[] {
  const text = Buffer.from(random.toString('base64'))
  const step = Math.max(1, Math.floor((text.length - recordBytes) / 64))
  return Array.from({ length: 64 }, (_, index) => {
    const start = Math.min(index * step, text.length - recordBytes)
    return text.subarray(start, start + recordBytes)
  })
}

async function consumeLoad(
  session: CliSession,
  topic: string,
  starts: ReadonlyMap<string, number>,
  isStopped: () => boolean,
): Promise<PhaseResult> {
  const { io, cluster } = session
  const { environment } = io
  const ends = await fetchEndOffsets(session, topic)
  const { partitions } = await findTopic(cluster, topic)
  const total = [...ends].reduce((sum, [key, end]) => sum + end - (starts.get(key) ?? 0), 0)
  const consumer = new Consumer(cluster, { offsetReset: 'earliest' })
  const progress = new ProgressBar(io, 'consuming')
  const startMs = environment.monotonicMs()
  let records = 0
  let bytes = 0
  consumer.assign(
    partitions.map(({ index }) => ({
      topic,
      partition: index,
      offset: starts.get(partitionKey(topic, index)) ?? 0,
    })),
  )
  const isBehind = (): boolean =>
    consumer
      .positions()
      .some(({ partition, offset }) => offset < (ends.get(partitionKey(topic, partition)) ?? 0))
  try {
    while (!isStopped() && isBehind()) {
      const polled = await consumer.poll(POLL_TIMEOUT_MS)
      records += polled.length
      for (const { key, value } of polled) bytes += (key?.length ?? 0) + (value?.length ?? 0)
      progress.update(records, total, `${records} records`)
    }
  } finally {
    consumer.close()
    progress.clear()
  }
  const seconds = (environment.monotonicMs() - startMs) / 1_000
  return { phase: 'consume', records, seconds, bytes, latencies: null }
}

async function printJsonResult({ json, output }: CliSession, result: PhaseResult): Promise<void> {
  if (!json) return
  const { phase, records, seconds, bytes, latencies } = result
  const [p50, p95, p99, p999, max] = latencies ?? []
  const rates = { records_per_second: records / seconds, megabytes_per_second: bytes / seconds / 1e6 }
  const percentiles = latencies === null ? {} : { latency_ms: { p50, p95, p99, p999, max } }
  await output.json({ phase, records, seconds, bytes, ...rates, ...percentiles })
}

function formatResults(session: CliSession, options: BenchOptions, results: readonly PhaseResult[]): string {
  const { output } = session
  const acks = options.acks === -1 ? 'all' : String(options.acks)
  const title = `${options.records} records of ${formatBytes(options.recordBytes)}, acks ${acks}, compression ${options.compression}\n`
  const table = output.formatTable(results, [
    { title: '', value: ({ phase }) => phase },
    { title: 'RECORDS/S', numeric: true, value: ({ records, seconds }) => Math.round(records / seconds) },
    { title: 'MB/S', numeric: true, value: ({ bytes, seconds }) => (bytes / seconds / 1e6).toFixed(1) },
    ...['P50 MS', 'P95 MS', 'P99 MS', 'P99.9 MS', 'MAX MS'].map((name, index) => ({
      title: name,
      numeric: true,
      value: ({ latencies }: PhaseResult) => latencies?.[index]?.toFixed(1),
    })),
  ])
  return title + table
}

/** Registers the `bench` command. */
export function addBenchCommand(program: CliCommand): void {
  program
    .command('bench')
    .description('measure produce and consume throughput and latency')
    .option('--records <count>', 'number of records to produce', parseCount, 100_000)
    .option('--record-bytes <bytes>', 'size of each record, such as 100 or 1KiB', parseBytes, 1_024)
    .option('--partitions <count>', 'number of partitions in the temporary topic', parseCount, 1)
    .addOption(acksOption())
    .choiceOption('--compression <codec>', 'compression codec', COMPRESSIONS, 'none')
    .option(
      '--rate <count>',
      'records to produce per second; set this to measure latency (default: unlimited)',
      parseCount,
    )
    .option('--topic <name>', 'use this existing topic (default: a temporary topic)')
    .option('--keep', 'do not delete the temporary topic after the benchmark')
    .kafkaAction(bench)
    .details(
      'The benchmark runs one client in one process against any Kafka-compatible broker. Without ' +
        '--rate, latencies include the time that records spend in a full send queue.',
    )
    .examples(
      'millrace bench --records 1000000 --partitions 4',
      'millrace bench --rate 1000 --records 10000 --record-bytes 200',
    )
}

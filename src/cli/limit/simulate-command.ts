import { InvalidArgumentError } from 'commander'
import type { ConsumedRecord } from '../../kafka-client/record.ts'
import { usageError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { formatCount } from '../common/io/format-quantities.ts'
import { ProgressBar } from '../common/io/progress-bar.ts'
import { parseCount } from '../common/option-parsers.ts'
import { formatTimestamp, parsePosition } from '../common/time-arguments.ts'
import { type LimitRateOptions, limitRuleFromOptions, withRateOptions } from './limit-options.ts'
import { LimitSimulator } from './limit-simulator.ts'
import { readTopicHistory } from './read-topic-in-time-order.ts'

/** Returns the rate limit key that a record is counted under. */
type KeyExtractor = (record: ConsumedRecord) => string

/** The options of `limit simulate`. */
interface SimulateOptions extends LimitRateOptions {
  readonly by?: KeyExtractor
  readonly from: string
  readonly until: string
  readonly top: number
}

/**
 * Implements `limit simulate`: replays a topic's records against a rate limit and prints the keys that would
 * have been rejected.
 */
async function limitSimulate(session: CliSession, topic: string, options: SimulateOptions): Promise<void> {
  const { io, json, output, cluster, interruptSignal } = session
  const { by = extractRecordKey, top } = options
  if (options.algorithm === 'concurrency')
    throw usageError(
      'cannot simulate a concurrency limit because records do not show how long each request took; choose another --algorithm',
    )
  const definition = limitRuleFromOptions('simulated', options)
  const nowMs = io.environment.wallMs()
  const from = parsePosition(options.from, nowMs)
  const until = parsePosition(options.until, nowMs, '--until')
  const simulator = new LimitSimulator(definition, io.environment.random())
  const progress = new ProgressBar(io, 'reading')
  const interrupted = interruptSignal()
  try {
    for await (const records of readTopicHistory(cluster, topic, from, until)) {
      for (const record of records) simulator.check(by(record), record.timestampMs)
      progress.update(simulator.checked, null, `${simulator.checked} records`)
      if (interrupted.aborted) break
    }
  } finally {
    progress.clear()
  }
  const { checked, rejected, rejectedKeyCount } = simulator
  const keys = simulator.mostRejected(top)
  if (json) return output.json({ topic, records: checked, rejected, rejectedKeys: rejectedKeyCount, keys })
  await output.list(keys, {
    columns: [
      { title: 'KEY', name: true, value: (entry) => entry.key || null },
      { title: 'REJECTED', numeric: true, value: (entry) => entry.rejected },
      { title: 'FIRST', value: (entry) => formatTimestamp(entry.firstMs) },
    ],
  })
  const keySummary = rejected === 0 ? '' : `, from ${formatCount(rejectedKeyCount, 'key')}`
  io.log(`the rate limit would have rejected ${rejected} of ${checked} records${keySummary}`)
}

function extractRecordKey({ key }: ConsumedRecord): string {
  return key?.toString() ?? ''
}

/** Parses `--by`, the source of the rate limit key: `key`, `all`, `header:NAME` or `value:FIELD`. */
function parseKeyExtractor(text: string): KeyExtractor {
  if (text === 'key') return extractRecordKey
  if (text === 'all') return () => ''
  const [, part, name = ''] = /^(header|value):(.+)$/s.exec(text) ?? []
  if (part === 'header')
    return ({ headers }) => headers.find(({ key }) => key === name)?.value?.toString() ?? ''
  if (part === 'value') return ({ value }) => extractJsonField(value, name.split('.'))
  throw new InvalidArgumentError('expected key, all, header:NAME or value:FIELD.')
}

/**
 * Returns the field at `path` in a JSON record value as text, or an empty string if the field is missing or
 * the JSON is invalid.
 */
function extractJsonField(value: Buffer | null, path: readonly string[]): string {
  let current: unknown
  try {
    current = JSON.parse(value?.toString() ?? '')
  } catch {
    return ''
  }
  for (const name of path) {
    if (typeof current !== 'object' || current === null || !Object.hasOwn(current, name)) return ''
    current = (current as Readonly<Record<string, unknown>>)[name]
  }
  return typeof current === 'string' ? current : JSON.stringify(current)
}

/** Registers the `limit simulate` command. */
export function addLimitSimulateCommand(group: CliCommand): void {
  withRateOptions(group.command('simulate <topic>'))
    .description('replay a topic against a rate limit to see which keys it would reject')
    .option(
      '--by <source>',
      'what to rate-limit records by: key (default), all, header:NAME or value:FIELD (JSON)',
      parseKeyExtractor,
    )
    .option(
      '--from <position>',
      'position in the topic to start at, in the same format as consume --from',
      'beginning',
    )
    .option('--until <position>', 'position in the topic to stop at', 'end')
    .option('--top <count>', 'number of most-rejected keys to show', parseCount, 20)
    .kafkaAction(limitSimulate)
    .examples(
      'millrace limit simulate logins --limit 3 --window 1m',
      'millrace limit simulate requests --limit 100 --window 1s --by value:user --from 1d',
    )
}

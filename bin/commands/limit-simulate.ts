import { type Command, InvalidArgumentError } from 'commander'
import type { ConsumedRecord } from '../../src/client/record.ts'
import { CliError, EXIT_OK, EXIT_USAGE } from '../exit-code.ts'
import { historyOf } from '../history.ts'
import type { Io } from '../io.ts'
import { type AmountOptions, ruleOf, withAmountOptions } from '../limit-options.ts'
import { LimitTrial } from '../limit-trial.ts'
import { parseCount } from '../parse.ts'
import { Progress } from '../progress.ts'
import { timeText } from '../record-format.ts'
import type { Session } from '../session.ts'
import { renderTable } from '../table.ts'
import { parseStart } from '../time.ts'
import type { Wiring } from '../wiring.ts'

/** The text by which a record is counted. */
type KeyOf = (record: ConsumedRecord) => string

/** The options of `limit simulate`. */
interface SimulateOptions extends AmountOptions {
  readonly by?: KeyOf
  readonly from: string
  readonly until: string
  readonly top: number
}

/** `limit simulate`: runs the history of a topic against a limit, and says who would have been rejected. */
async function limitSimulate(session: Session, topic: string, options: SimulateOptions): Promise<number> {
  const { io, json, cluster } = session
  const { by = keyText, top } = options
  if (options.algorithm === 'concurrency')
    throw new CliError(
      'cannot simulate a concurrency limit because records do not show how long each request took; choose another --algorithm',
      EXIT_USAGE,
    )
  const definition = ruleOf('simulated', options)
  const nowMs = io.environment.wallMs()
  const from = parseStart(options.from, nowMs)
  const until = parseStart(options.until, nowMs, '--until')
  const trial = new LimitTrial(definition, io.environment.random())
  await runTrial(io, historyOf(cluster, topic, from, until), (record) =>
    trial.take(by(record), record.timestampMs),
  )
  const { checked, rejected, rejectedKeyCount } = trial
  const keys = trial.mostRejected(top)
  if (json) {
    await io.out(
      `${JSON.stringify({ topic, records: checked, rejected, rejectedKeys: rejectedKeyCount, keys })}\n`,
    )
    return EXIT_OK
  }
  const rows = keys.map((one) => [one.key === '' ? '-' : one.key, one.rejected, timeText(one.firstMs)])
  const heading = [{ title: 'KEY', name: true }, { title: 'REJECTED', numeric: true }, { title: 'FIRST' }]
  if (rows.length > 0) await io.out(renderTable(heading, rows, { columns: io.columns, colour: io.colourOut }))
  const whose = rejected === 0 ? '' : `, from ${rejectedKeyCount} ${rejectedKeyCount === 1 ? 'key' : 'keys'}`
  io.note(`the rate limit would have rejected ${rejected} of ${checked} records${whose}`)
  return EXIT_OK
}

/** Takes one record after the other, until the user has seen enough. */
async function runTrial(
  io: Io,
  history: AsyncIterable<readonly ConsumedRecord[]>,
  take: (record: ConsumedRecord) => void,
): Promise<void> {
  const progress = new Progress(io, 'reading')
  let isStopped = false
  const unsubscribe = io.onInterrupt(() => {
    isStopped = true
  })
  let count = 0
  try {
    for await (const records of history) {
      for (const record of records) take(record)
      count += records.length
      progress.show(count, null, `${count} records`)
      if (isStopped) break
    }
  } finally {
    unsubscribe()
    progress.end()
  }
}

function keyText({ key }: ConsumedRecord): string {
  return key?.toString() ?? ''
}

/** Parses what records are counted by: `key`, `all`, `header:NAME` or `value:FIELD`. */
function parseBy(text: string): KeyOf {
  if (text === 'key') return keyText
  if (text === 'all') return () => ''
  const [, part, name = ''] = /^(header|value):(.+)$/s.exec(text) ?? []
  if (part === 'header')
    return ({ headers }) => headers.find(({ key }) => key === name)?.value?.toString() ?? ''
  if (part === 'value') return ({ value }) => fieldText(value, name.split('.'))
  throw new InvalidArgumentError('expected key, all, header:NAME or value:FIELD.')
}

/** A field of a JSON text, by the way to it; '' where there is none. */
function fieldText(value: Buffer | null, path: readonly string[]): string {
  let found: unknown
  try {
    found = JSON.parse(value?.toString() ?? '')
  } catch {
    return ''
  }
  for (const name of path) {
    if (typeof found !== 'object' || found === null || !Object.hasOwn(found, name)) return ''
    found = (found as Readonly<Record<string, unknown>>)[name]
  }
  return typeof found === 'string' ? found : JSON.stringify(found)
}

/** The `limit simulate` command. */
export function limitSimulateCommand(group: Command, wiring: Wiring): void {
  const command = withAmountOptions(group.command('simulate <topic>'))
    .description('replay a topic against a rate limit to see which keys it would reject')
    .option(
      '--by <source>',
      'what to rate-limit records by: key (default), all, header:NAME or value:FIELD (JSON)',
      parseBy,
    )
    .option(
      '--from <position>',
      'position in the topic to start at, in the same format as consume --from',
      'beginning',
    )
    .option('--until <position>', 'position in the topic to stop at', 'end')
    .option('--top <count>', 'number of most-rejected keys to show', parseCount, 20)
    .action((topic: string, options: SimulateOptions) =>
      wiring.client(command, (session) => limitSimulate(session, topic, options)),
    )
  wiring.example(
    command,
    'millrace limit simulate logins --limit 3 --window 1m',
    'millrace limit simulate requests --limit 100 --window 1s --by value:user --from 1d',
  )
}

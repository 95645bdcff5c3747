import { EXIT_OK } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { BrokerHttpClient, bodyOrThrow, type HttpOption } from '../common/http/broker-http-client.ts'
import { renderTable } from '../common/io/table.ts'
import { parseCount } from '../common/option-parsers.ts'
import { formatTimestamp } from '../common/time-arguments.ts'
import { counterPath } from './counter-api.ts'

interface AddOption extends HttpOption {
  readonly add?: readonly string[]
}

interface UniqOptions extends AddOption {
  readonly union?: true
  readonly window?: string
}

interface TopOptions extends AddOption {
  readonly count: number
}

interface QuantileOptions extends AddOption {
  readonly at: string
}

interface UniquesResponse {
  readonly name: string
  readonly uniques: number
  /** The distinct count within the requested time window. */
  readonly window?: { readonly uniques: number; readonly since_ms: number }
}

interface TopItemsResponse {
  readonly top: readonly { readonly item: string; readonly count: number; readonly error: number }[]
}

interface QuantilesResponse {
  readonly count: number
  readonly quantiles: readonly { readonly q: number; readonly value: number | null }[]
}

/**
 * Implements `counter uniq`: estimates the number of distinct elements of each counter, or of their union.
 */
async function counterUniq(
  { io, json }: CommandContext,
  namespace: string,
  names: readonly string[],
  { add = [], union, window, ...options }: UniqOptions,
): Promise<number> {
  const http = new BrokerHttpClient(io, options)
  const pathOf = (name: string) => counterPath(namespace, name, 'uniques')
  if (add.length > 0) for (const name of names) bodyOrThrow(await http.requestJson('POST', pathOf(name), add))
  const [first, ...others] = names as [string, ...string[]]
  const list = others.map(encodeURIComponent).join(',')
  const isUnion = union === true && list !== ''
  const query = new URLSearchParams({
    ...(isUnion && { names: list }),
    ...(window !== undefined && { window }),
  })
  for (const name of isUnion ? [first] : names) {
    const body = bodyOrThrow(await http.requestJson('GET', `${pathOf(name)}?${query}`)) as UniquesResponse
    const label = union === true ? 'union' : body.name
    const since =
      body.window === undefined
        ? ''
        : `, ${body.window.uniques} since ${formatTimestamp(body.window.since_ms)}`
    await io.out(json ? `${JSON.stringify(body)}\n` : `${label} ${body.uniques}${since}\n`)
  }
  return EXIT_OK
}

/**
 * Adds the `--add` values to a counter's top-k or quantile sketch, then prints the sketch as JSON or a table.
 */
async function updateAndPrintSketch<Body extends object>(
  { io, json }: CommandContext,
  path: string,
  { add, query, options }: { add: readonly unknown[]; query: Record<string, string>; options: HttpOption },
  toRows: (body: Body) => readonly (readonly (string | number)[])[],
  columns: Parameters<typeof renderTable>[0],
): Promise<number> {
  const http = new BrokerHttpClient(io, options)
  if (add.length > 0) bodyOrThrow(await http.requestJson('POST', path, add))
  const body = bodyOrThrow(await http.requestJson('GET', `${path}?${new URLSearchParams(query)}`)) as Body
  const rows = toRows(body)
  if (json) await io.out(`${JSON.stringify(body)}\n`)
  else if (rows.length === 0) io.log('this counter has no top-k or quantile data yet; use --add to add some')
  else await io.out(renderTable(columns, rows, { columns: io.columns, colour: io.stdoutColour }))
  return EXIT_OK
}

/** Implements `counter top`: prints the items that were added to a counter most often. */
function counterTop(
  context: CommandContext,
  path: string,
  { add = [], count, ...options }: TopOptions,
): Promise<number> {
  const columns = [
    { title: 'ITEM', name: true },
    { title: 'COUNT', numeric: true },
    { title: 'ERROR', numeric: true },
  ]
  const toRows = ({ top }: TopItemsResponse) => top.map((entry) => [entry.item, entry.count, entry.error])
  return updateAndPrintSketch(context, path, { add, query: { k: `${count}` }, options }, toRows, columns)
}

/** Implements `counter quantile`: prints quantiles of the values that were added to a counter. */
function counterQuantile(
  context: CommandContext,
  path: string,
  { add = [], at, ...options }: QuantileOptions,
): Promise<number> {
  const columns = [
    { title: 'QUANTILE', numeric: true },
    { title: 'VALUE', numeric: true },
  ]
  const toRows = ({ count, quantiles }: QuantilesResponse) =>
    count === 0 ? [] : quantiles.map(({ q, value }) => [q, value!])
  return updateAndPrintSketch(
    context,
    path,
    { add: add.map(Number), query: { q: at }, options },
    toRows,
    columns,
  )
}

/**
 * Registers `counter uniq`, `top` and `quantile`. `createCommand` creates a subcommand with the group's
 * common options.
 */
export function addCounterSketchCommands(createCommand: (usage: string) => CliCommand): void {
  withAddOption(createCommand('uniq <namespace> <name...>'), 'element')
    .description('estimate the number of distinct elements added to counters')
    .option('--union', 'show one distinct count for the union of all the named counters')
    .option('--window <duration>', 'also show the distinct count for a recent time window, such as 5m')
    .localAction(counterUniq)
    .examples(
      'millrace counter uniq web home --add ann',
      'millrace counter uniq web home about --union',
      'millrace counter uniq web home --window 5m',
    )
  withAddOption(createCommand('top <namespace> <name>'), 'item')
    .description('show the most frequent items added to a counter (top-k)')
    .option('--count <count>', 'maximum number of items to show', parseCount, 10)
    .localAction((context, namespace: string, name: string, options: TopOptions) =>
      counterTop(context, counterPath(namespace, name, 'top'), options),
    )
    .examples('millrace counter top web searches --count 3')
  withAddOption(createCommand('quantile <namespace> <name>'), 'value')
    .description('show quantiles (percentiles) of the values added to a counter')
    .option('--at <quantiles>', 'comma-separated quantiles from 0 to 1', '0.5,0.9,0.99')
    .localAction((context, namespace: string, name: string, options: QuantileOptions) =>
      counterQuantile(context, counterPath(namespace, name, 'quantiles'), options),
    )
    .examples('millrace counter quantile web latency --at 0.5,0.999')
}

function withAddOption(command: CliCommand, noun: string): CliCommand {
  return command.option(
    `--add <${noun}>`,
    `add this ${noun} to the counter before reading it; repeatable`,
    (entry, previous: readonly string[] = []) => [...previous, entry],
  )
}

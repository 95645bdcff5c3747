import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { collectStrings, parseCount } from '../common/option-parsers.ts'
import { formatTimestamp } from '../common/time-arguments.ts'
import { counterPath } from './counter-url-params.ts'

interface AddOption {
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

const EMPTY_SKETCH = 'this counter has no top-k or quantile data yet; use --add to add some'

/**
 * Implements `counter uniq`: estimates the number of distinct elements of each counter, or of their union.
 */
async function counterUniq(
  { output, http }: HttpContext,
  namespace: string,
  names: readonly string[],
  { add, union, window }: UniqOptions,
): Promise<void> {
  const route = '/v1/counters/{namespace}/{name}/uniques'
  if (add !== undefined)
    for (const name of names)
      await http.POST(route, { params: { path: counterPath(namespace, name) }, body: add })
  const others = names.slice(1).map(encodeURIComponent).join(',')
  const isUnion = union === true && others !== ''
  const query = { names: isUnion ? others : undefined, window }
  for (const name of isUnion ? names.slice(0, 1) : names) {
    const { data } = await http.GET(route, { params: { path: counterPath(namespace, name), query } })
    const since = data.window ? `, ${data.window.uniques} since ${formatTimestamp(data.window.since_ms)}` : ''
    await output.data(data, `${union ? 'union' : data.name} ${data.uniques}${since}`)
  }
}

/** Implements `counter top`: prints the items that were added to a counter most often. */
async function counterTop(
  { json, output, http }: HttpContext,
  namespace: string,
  name: string,
  { add, count }: TopOptions,
): Promise<void> {
  const route = '/v1/counters/{namespace}/{name}/top'
  const path = counterPath(namespace, name)
  if (add !== undefined) await http.POST(route, { params: { path }, body: add })
  const { data } = await http.GET(route, { params: { path, query: { k: count } } })
  if (json) return output.json(data)
  await output.list(data.top, {
    empty: EMPTY_SKETCH,
    columns: [
      { title: 'ITEM', name: true, value: (entry) => entry.item },
      { title: 'COUNT', numeric: true, value: (entry) => entry.count },
      { title: 'ERROR', numeric: true, value: (entry) => entry.error },
    ],
  })
}

/** Implements `counter quantile`: prints quantiles of the values that were added to a counter. */
async function counterQuantile(
  { json, output, http }: HttpContext,
  namespace: string,
  name: string,
  { add, at }: QuantileOptions,
): Promise<void> {
  const route = '/v1/counters/{namespace}/{name}/quantiles'
  const path = counterPath(namespace, name)
  if (add !== undefined) await http.POST(route, { params: { path }, body: add.map(Number) })
  const { data } = await http.GET(route, { params: { path, query: { q: at } } })
  if (json) return output.json(data)
  await output.list(data.count === 0 ? [] : data.quantiles, {
    empty: EMPTY_SKETCH,
    columns: [
      { title: 'QUANTILE', numeric: true, value: (quantile) => quantile.q },
      { title: 'VALUE', numeric: true, value: (quantile) => quantile.value },
    ],
  })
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
    .httpAction(counterUniq)
    .examples(
      'millrace counter uniq web home --add ann',
      'millrace counter uniq web home about --union',
      'millrace counter uniq web home --window 5m',
    )
  withAddOption(createCommand('top <namespace> <name>'), 'item')
    .description('show the most frequent items added to a counter (top-k)')
    .option('--count <count>', 'maximum number of items to show', parseCount, 10)
    .httpAction(counterTop)
    .examples('millrace counter top web searches --count 3')
  withAddOption(createCommand('quantile <namespace> <name>'), 'value')
    .description('show quantiles (percentiles) of the values added to a counter')
    .option('--at <quantiles>', 'comma-separated quantiles from 0 to 1', '0.5,0.9,0.99')
    .httpAction(counterQuantile)
    .examples('millrace counter quantile web latency --at 0.5,0.999')
}

function withAddOption(command: CliCommand, noun: string): CliCommand {
  return command.option(
    `--add <${noun}>`,
    `add this ${noun} to the counter before reading it; repeatable`,
    collectStrings,
  )
}

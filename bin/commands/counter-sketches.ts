import type { Command } from 'commander'
import { BrokerHttp, type HttpOption } from '../broker-http.ts'
import { counterPath, rightOf } from '../counter-http.ts'
import { EXIT_OK } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { parseCount } from '../parse.ts'
import { timeText } from '../record-format.ts'
import { renderTable } from '../table.ts'
import type { Wiring } from '../wiring.ts'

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

interface ShownUniques {
  readonly name: string
  readonly uniques: number
  /** The number of those in the window that was asked for. */
  readonly window?: { readonly uniques: number; readonly since_ms: number }
}

interface ShownTop {
  readonly top: readonly { readonly item: string; readonly count: number; readonly error: number }[]
}

interface ShownQuantiles {
  readonly count: number
  readonly quantiles: readonly { readonly q: number; readonly value: number | null }[]
}

/** `counter uniq`: the number of different elements that were added to counters, to each of them or to all. */
async function counterUniq(
  io: Io,
  json: boolean,
  namespace: string,
  names: readonly string[],
  { add = [], union, window, ...options }: UniqOptions,
): Promise<number> {
  const http = new BrokerHttp(io, options)
  const pathOf = (name: string) => counterPath(namespace, name, 'uniques')
  if (add.length > 0) for (const name of names) rightOf(await http.askJson('POST', pathOf(name), add))
  const [first, ...others] = names as [string, ...string[]]
  const list = others.map(encodeURIComponent).join(',')
  const isOne = union === true && list !== ''
  const query = new URLSearchParams({
    ...(isOne && { names: list }),
    ...(window !== undefined && { window }),
  })
  for (const one of isOne ? [first] : names) {
    const body = rightOf(await http.askJson('GET', `${pathOf(one)}?${query}`)) as ShownUniques
    const label = union === true ? 'union' : body.name
    const since =
      body.window === undefined ? '' : `, ${body.window.uniques} since ${timeText(body.window.since_ms)}`
    await io.out(json ? `${JSON.stringify(body)}\n` : `${label} ${body.uniques}${since}\n`)
  }
  return EXIT_OK
}

/** Adds to a sketch of a counter where that is asked for, and shows it: as JSON, or the rows of a table. */
async function show<Shown extends object>(
  io: Io,
  json: boolean,
  path: string,
  { add, query, options }: { add: readonly unknown[]; query: Record<string, string>; options: HttpOption },
  rowsOf: (shown: Shown) => readonly (readonly (string | number)[])[],
  heading: Parameters<typeof renderTable>[0],
): Promise<number> {
  const http = new BrokerHttp(io, options)
  if (add.length > 0) rightOf(await http.askJson('POST', path, add))
  const shown = rightOf(await http.askJson('GET', `${path}?${new URLSearchParams(query)}`)) as Shown
  const rows = rowsOf(shown)
  if (json) await io.out(`${JSON.stringify(shown)}\n`)
  else if (rows.length === 0) io.note('this counter has no top-k or quantile data yet; use --add to add some')
  else await io.out(renderTable(heading, rows, { columns: io.columns, colour: io.colourOut }))
  return EXIT_OK
}

/** `counter top`: the items that were added to a counter most. */
function counterTop(
  io: Io,
  json: boolean,
  path: string,
  { add = [], count, ...options }: TopOptions,
): Promise<number> {
  const heading = [
    { title: 'ITEM', name: true },
    { title: 'COUNT', numeric: true },
    { title: 'ERROR', numeric: true },
  ]
  const rowsOf = ({ top }: ShownTop) => top.map((one) => [one.item, one.count, one.error])
  return show(io, json, path, { add, query: { k: `${count}` }, options }, rowsOf, heading)
}

/** `counter quantile`: the spread of the values that were added to a counter. */
function counterQuantile(
  io: Io,
  json: boolean,
  path: string,
  { add = [], at, ...options }: QuantileOptions,
): Promise<number> {
  const heading = [
    { title: 'QUANTILE', numeric: true },
    { title: 'VALUE', numeric: true },
  ]
  const rowsOf = ({ count, quantiles }: ShownQuantiles) =>
    count === 0 ? [] : quantiles.map(({ q, value }) => [q, value!])
  return show(io, json, path, { add: add.map(Number), query: { q: at }, options }, rowsOf, heading)
}

/** The commands about what counters know beside their sums. `command` makes one of the group. */
export function counterSketchCommands(command: (words: string) => Command, wiring: Wiring): void {
  const uniq = withAddOption(command('uniq <namespace> <name...>'), 'element')
    .description('estimate the number of distinct elements added to counters')
    .option('--union', 'show one distinct count for the union of all the named counters')
    .option('--window <duration>', 'also show the distinct count for a recent time window, such as 5m')
    .action((namespace: string, names: string[], options: UniqOptions) =>
      wiring.local(uniq, (io, json) => counterUniq(io, json, namespace, names, options)),
    )
  wiring.example(
    uniq,
    'millrace counter uniq web home --add ann',
    'millrace counter uniq web home about --union',
    'millrace counter uniq web home --window 5m',
  )
  const top = withAddOption(command('top <namespace> <name>'), 'item')
    .description('show the most frequent items added to a counter (top-k)')
    .option('--count <count>', 'maximum number of items to show', parseCount, 10)
    .action((namespace: string, name: string, options: TopOptions) =>
      wiring.local(top, (io, json) => counterTop(io, json, counterPath(namespace, name, 'top'), options)),
    )
  wiring.example(top, 'millrace counter top web searches --count 3')
  const quantile = withAddOption(command('quantile <namespace> <name>'), 'value')
    .description('show quantiles (percentiles) of the values added to a counter')
    .option('--at <quantiles>', 'comma-separated quantiles from 0 to 1', '0.5,0.9,0.99')
    .action((namespace: string, name: string, options: QuantileOptions) =>
      wiring.local(quantile, (io, json) =>
        counterQuantile(io, json, counterPath(namespace, name, 'quantiles'), options),
      ),
    )
  wiring.example(quantile, 'millrace counter quantile web latency --at 0.5,0.999')
}

function withAddOption(command: Command, what: string): Command {
  return command.option(
    `--add <${what}>`,
    `add this ${what} to the counter before reading it; repeatable`,
    (one, before: readonly string[] = []) => [...before, one],
  )
}

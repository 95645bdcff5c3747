import { EXIT_OK } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { BrokerHttpClient, type HttpOption } from '../common/http/broker-http-client.ts'
import { fetchPages } from '../common/http/fetch-pages.ts'
import { renderTable } from '../common/io/table.ts'
import { parseCount } from '../common/option-parsers.ts'
import { formatNamespaceSettings, type NamespaceSettingsJson } from './configure-command.ts'
import { counterPath } from './counter-api.ts'

interface ListOptions extends HttpOption {
  readonly prefix: string
  readonly count: number
}

/** An entry in the HTTP API's list of counters. */
interface ListedCounter {
  readonly name: string
  readonly value: string
}

/** An entry in the HTTP API's list of counter namespaces. */
interface ListedNamespace {
  readonly name: string
  readonly counters: number
  readonly settings?: NamespaceSettingsJson
}

const COUNTER_COLUMNS = [
  { title: 'NAME', name: true },
  { title: 'VALUE', numeric: true },
]
const NAMESPACE_COLUMNS = [
  { title: 'NAMESPACE', name: true },
  { title: 'COUNTERS', numeric: true },
  { title: 'SETTINGS' },
]

/** Implements `counter list`: lists the counters in a namespace, or all namespaces, by name. */
async function counterList(
  { io, json }: CommandContext,
  namespace: string | undefined,
  { prefix, count, ...options }: ListOptions,
): Promise<number> {
  const http = new BrokerHttpClient(io, options)
  const itemsField = namespace === undefined ? 'namespaces' : 'counters'
  const { items, hasMore } = await fetchPages<ListedCounter | ListedNamespace>(
    http,
    counterPath(namespace),
    itemsField,
    count,
    { prefix },
  )
  if (json) {
    for (const item of items) await io.out(`${JSON.stringify(item)}\n`)
    return EXIT_OK
  }
  if (items.length === 0) io.log('no counters')
  else {
    const columns = namespace === undefined ? NAMESPACE_COLUMNS : COUNTER_COLUMNS
    await io.out(renderTable(columns, items.map(toRow), { columns: io.columns, colour: io.stdoutColour }))
  }
  if (hasMore) io.log(`showing the first ${count} results; increase --count to see more`)
  return EXIT_OK
}

function toRow(item: ListedCounter | ListedNamespace): readonly (string | number)[] {
  if ('value' in item) return [item.name, item.value]
  return [
    item.name,
    item.counters,
    item.settings === undefined ? '-' : formatNamespaceSettings(item.settings),
  ]
}

/** Registers `counter list`. `createCommand` creates a subcommand with the group's common options. */
export function addCounterListCommand(createCommand: (usage: string) => CliCommand): void {
  createCommand('list [namespace]')
    .alias('ls')
    .description('list the counters in a namespace, or list all namespaces')
    .option('--prefix <prefix>', 'list only names that start with this prefix', '')
    .option('--count <count>', 'maximum number of results', parseCount, 100)
    .localAction(counterList)
    .examples('millrace counter list', 'millrace counter list web --prefix blog/')
}

import type { Command } from 'commander'
import { BrokerHttp, type HttpOption } from '../broker-http.ts'
import { counterPath } from '../counter-http.ts'
import { EXIT_OK } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { listed } from '../listed.ts'
import { parseCount } from '../parse.ts'
import { renderTable } from '../table.ts'
import type { Wiring } from '../wiring.ts'
import { type Settings, settingsText } from './counter-configure.ts'

interface ListOptions extends HttpOption {
  readonly prefix: string
  readonly count: number
}

/** A counter as a broker lists it. */
interface ListedCounter {
  readonly name: string
  readonly value: string
}

/** A namespace as a broker lists it. */
interface ListedNamespace {
  readonly name: string
  readonly counters: number
  readonly settings?: Settings
}

const COUNTERS = [
  { title: 'NAME', name: true },
  { title: 'VALUE', numeric: true },
]
const NAMESPACES = [
  { title: 'NAMESPACE', name: true },
  { title: 'COUNTERS', numeric: true },
  { title: 'SETTINGS' },
]

/** `counter list`: the counters of a namespace, or the namespaces, by their names. */
async function counterList(
  io: Io,
  json: boolean,
  namespace: string | undefined,
  { prefix, count, ...options }: ListOptions,
): Promise<number> {
  const http = new BrokerHttp(io, options)
  const member = namespace === undefined ? 'namespaces' : 'counters'
  const { things: found, hasMore } = await listed<ListedCounter | ListedNamespace>(
    http,
    counterPath(namespace),
    member,
    count,
    { prefix },
  )
  if (json) {
    for (const one of found) await io.out(`${JSON.stringify(one)}\n`)
    return EXIT_OK
  }
  if (found.length === 0) io.note('no counters')
  else {
    const heading = namespace === undefined ? NAMESPACES : COUNTERS
    await io.out(renderTable(heading, found.map(rowOf), { columns: io.columns, colour: io.colourOut }))
  }
  if (hasMore) io.note(`showing the first ${count} results; increase --count to see more`)
  return EXIT_OK
}

function rowOf(one: ListedCounter | ListedNamespace): readonly (string | number)[] {
  if ('value' in one) return [one.name, one.value]
  return [one.name, one.counters, one.settings === undefined ? '-' : settingsText(one.settings)]
}

/** Adds the command to its group. `command` makes one of it. */
export function counterListCommand(command: (words: string) => Command, wiring: Wiring): void {
  const list = command('list [namespace]')
    .alias('ls')
    .description('list the counters in a namespace, or list all namespaces')
    .option('--prefix <prefix>', 'list only names that start with this prefix', '')
    .option('--count <count>', 'maximum number of results', parseCount, 100)
    .action((namespace: string | undefined, options: ListOptions) =>
      wiring.local(list, (io, json) => counterList(io, json, namespace, options)),
    )
  wiring.example(list, 'millrace counter list', 'millrace counter list web --prefix blog/')
}

import { type Command, Option } from 'commander'
import { nameFault } from '../../src/extensions/counters/counter-name.ts'
import { BrokerHttp, type HttpOption, problemError, withHttpOption } from '../broker-http.ts'
import { CliError, EXIT_OK, EXIT_USAGE } from '../exit-code.ts'
import type { Io } from '../io.ts'
import type { Wiring } from '../wiring.ts'

/** The settings of a namespace as a broker shows them. */
export type Settings = Readonly<Record<string, unknown>>

interface ConfigureOptions extends HttpOption {
  readonly windows?: string
  readonly zone?: string
  readonly ttl?: string
  readonly historyRetention?: string
  readonly clear?: true
}

const NOT_FOUND = 404
/** The values by which an option takes its setting back. */
const NONE: readonly string[] = ['none', 'off']

/** `counter configure`: shows the settings of a namespace, or changes some and leaves the others. */
async function counterConfigure(
  io: Io,
  json: boolean,
  namespace: string,
  { http, clear, ...options }: ConfigureOptions,
): Promise<number> {
  const fault = nameFault(namespace)
  if (fault !== null) throw new CliError(fault, EXIT_USAGE)
  const broker = new BrokerHttp(io, http === undefined ? {} : { http })
  const path = `/v1/counter-namespaces/${namespace}`
  const response = await broker.ask(path)
  const known = await broker.jsonOf(response)
  if (!known.isOk && known.status !== NOT_FOUND) throw problemError(known)
  const { owner: _, blocked_reason: reason, ...before }: Settings = known.isOk ? (known.body as Settings) : {}
  const after = clear === true ? {} : changed(before, options)
  const isChange = clear === true || Object.keys(options).length > 0
  if (isChange && (known.isOk || Object.keys(after).length > 0)) {
    const etag = response.headers.get('etag')
    const condition = etag === null ? { 'if-none-match': '*' } : { 'if-match': etag }
    const isNone = Object.keys(after).length === 0
    const answer = await broker.ask(path, {
      method: isNone ? 'DELETE' : 'PUT',
      headers: { ...condition, ...(isNone ? {} : { 'content-type': 'application/json' }) },
      ...(isNone ? {} : { body: JSON.stringify(after) }),
    })
    const done = await broker.jsonOf(answer)
    if (!done.isOk) throw problemError(done)
  }
  if (!isChange && reason !== undefined) io.note(`the counters of ${namespace} do not expire: ${reason}`)
  if (json) await io.out(`${JSON.stringify(after)}\n`)
  else await io.out(`${namespace}: ${settingsText(after)}\n`)
  return EXIT_OK
}

/** The settings with what the options change of them. */
function changed(before: Settings, options: Omit<ConfigureOptions, 'http' | 'clear'>): Settings {
  const after: Record<string, unknown> = { ...before }
  const { historyRetention, ...others } = options
  const given = historyRetention === undefined ? others : { ...others, history_retention: historyRetention }
  for (const [name, value] of Object.entries(given))
    if (NONE.includes(value)) delete after[name]
    else after[name] = value === 'on' ? true : value
  // The days of no windows have no zone; one that is given without them is for the broker to refuse.
  if (after['windows'] === undefined && options.zone === undefined) delete after['zone']
  return after
}

/** The settings of a namespace in a line. */
export function settingsText(settings: Settings): string {
  const parts = Object.entries(settings).map(([name, value]) => `${name} ${value === true ? 'on' : value}`)
  return parts.length === 0 ? 'no settings' : parts.join(', ')
}

/** Adds the command to its group. */
export function counterConfigureCommand(group: Command, wiring: Wiring): void {
  const configure = withHttpOption(group.command('configure <namespace>'))
    .description('show or change the settings of a counter namespace')
    .addOption(
      new Option(
        '--windows <on|off>',
        'track recent totals (time windows) for every counter in the namespace',
      ).choices(['on', 'off']),
    )
    .option(
      '--zone <name|none>',
      "time zone for day boundaries in the counters' time windows, such as Europe/Berlin",
    )
    .option('--ttl <duration|none>', 'delete counters that have not changed for this long, such as 30d')
    .option(
      '--history-retention <duration|none>',
      "how long to keep the increment history that 'counter recount' needs to verify counters",
    )
    .option('--clear', 'remove all settings of the counter namespace')
    .action((namespace: string, options: ConfigureOptions) =>
      wiring.local(configure, (io, json) => counterConfigure(io, json, namespace, options)),
    )
  wiring.example(
    configure,
    'millrace counter configure web --windows on --ttl 30d',
    'millrace counter configure web',
  )
}

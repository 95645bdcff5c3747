import { validateCounterName } from '../../extensions/counters/counter-name.ts'
import { CliError, EXIT_OK, EXIT_USAGE } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { BrokerHttpClient, type HttpOption, problemError } from '../common/http/broker-http-client.ts'
import { withHttpOption } from '../common/http/http-options.ts'

/** The settings of a counter namespace, as returned by the HTTP API. */
export type NamespaceSettingsJson = Readonly<Record<string, unknown>>

interface ConfigureOptions extends HttpOption {
  readonly windows?: string
  readonly zone?: string
  readonly ttl?: string
  readonly historyRetention?: string
  readonly clear?: true
}

const NOT_FOUND = 404
/** Option values that remove a counter namespace setting. */
const UNSET_VALUES: readonly string[] = ['none', 'off']

/** Implements `counter configure`: shows a counter namespace's settings, or changes the specified ones. */
async function counterConfigure(
  { io, json }: CommandContext,
  namespace: string,
  { http, clear, ...options }: ConfigureOptions,
): Promise<number> {
  const errorMessage = validateCounterName(namespace)
  if (errorMessage !== null) throw new CliError(errorMessage, EXIT_USAGE)
  const broker = new BrokerHttpClient(io, http === undefined ? {} : { http })
  const path = `/v1/counter-namespaces/${namespace}`
  const response = await broker.request(path)
  const current = await broker.readJson(response)
  if (!current.isOk && current.status !== NOT_FOUND) throw problemError(current)
  const {
    owner: _,
    blocked_reason: reason,
    ...before
  }: NamespaceSettingsJson = current.isOk ? (current.body as NamespaceSettingsJson) : {}
  const after = clear === true ? {} : applyOptions(before, options)
  const isChange = clear === true || Object.keys(options).length > 0
  if (isChange && (current.isOk || Object.keys(after).length > 0)) {
    const etag = response.headers.get('etag')
    const condition = etag === null ? { 'if-none-match': '*' } : { 'if-match': etag }
    const isEmpty = Object.keys(after).length === 0
    const updateResponse = await broker.request(path, {
      method: isEmpty ? 'DELETE' : 'PUT',
      headers: { ...condition, ...(isEmpty ? {} : { 'content-type': 'application/json' }) },
      ...(isEmpty ? {} : { body: JSON.stringify(after) }),
    })
    const updated = await broker.readJson(updateResponse)
    if (!updated.isOk) throw problemError(updated)
  }
  if (!isChange && reason !== undefined) io.log(`the counters of ${namespace} do not expire: ${reason}`)
  if (json) await io.out(`${JSON.stringify(after)}\n`)
  else await io.out(`${namespace}: ${formatNamespaceSettings(after)}\n`)
  return EXIT_OK
}

/** Returns a copy of a counter namespace's settings with the command-line options applied. */
function applyOptions(
  before: NamespaceSettingsJson,
  options: Omit<ConfigureOptions, 'http' | 'clear'>,
): NamespaceSettingsJson {
  const after: Record<string, unknown> = { ...before }
  const { historyRetention, ...rest } = options
  const updates = historyRetention === undefined ? rest : { ...rest, history_retention: historyRetention }
  for (const [name, value] of Object.entries(updates))
    if (UNSET_VALUES.includes(value)) delete after[name]
    else after[name] = value === 'on' ? true : value
  // The time zone only applies to windows, so remove it with them. Keep an explicit --zone, so that the
  // broker rejects it.
  if (after['windows'] === undefined && options.zone === undefined) delete after['zone']
  return after
}

/** Formats a counter namespace's settings as one line. */
export function formatNamespaceSettings(settings: NamespaceSettingsJson): string {
  const parts = Object.entries(settings).map(([name, value]) => `${name} ${value === true ? 'on' : value}`)
  return parts.length === 0 ? 'no settings' : parts.join(', ')
}

/** Registers the `counter configure` command. */
export function addCounterConfigureCommand(group: CliCommand): void {
  withHttpOption(group.command('configure <namespace>'))
    .description('show or change the settings of a counter namespace')
    .choiceOption(
      '--windows <on|off>',
      'track recent totals (time windows) for every counter in the namespace',
      ['on', 'off'],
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
    .localAction(counterConfigure)
    .examples('millrace counter configure web --windows on --ttl 30d', 'millrace counter configure web')
}

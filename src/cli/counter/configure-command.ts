import type { CounterSettings } from '../../../sdk/javascript/src/generated/paths.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { HttpOptions } from '../common/http/broker-http-client.ts'
import { nullIfNotFound } from '../common/http/broker-http-error.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import { checkCounterName } from './counter-url-params.ts'

interface ConfigureOptions extends Pick<HttpOptions, 'http'> {
  readonly windows?: string
  readonly zone?: string
  readonly ttl?: string
  readonly clear?: true
}

/** Option values that remove a counter namespace setting. */
const UNSET_VALUES: readonly string[] = ['none', 'off']

/** Implements `counter configure`: shows a counter namespace's settings, or changes the specified ones. */
async function counterConfigure(
  { io, output, http }: HttpContext,
  namespace: string,
  options: ConfigureOptions,
): Promise<void> {
  checkCounterName(namespace)
  const route = '/v1/counter-namespaces/{namespace}'
  const path = { namespace }
  const current = await http.GET(route, { params: { path } }).catch(nullIfNotFound)
  const { owner: _, blocked_reason: reason, ...before }: CounterSettings = current?.data ?? {}
  const after = options.clear ? {} : applyOptions(before, options)
  const isChange = Object.keys(options).some((name) => name !== 'http')
  if (isChange) {
    const etag = current?.response.headers.get('etag')
    const params = { path, header: etag ? { 'If-Match': etag } : { 'If-None-Match': '*' } }
    if (Object.keys(after).length > 0) await http.PUT(route, { params, body: after })
    else if (current !== null) await http.DELETE(route, { params })
  } else if (reason !== undefined) io.log(`the counters of ${namespace} do not expire: ${reason}`)
  await output.data(after, `${namespace}: ${formatNamespaceSettings(after)}`)
}

/** Returns a copy of a counter namespace's settings with the command-line options applied. */
function applyOptions(before: CounterSettings, options: Omit<ConfigureOptions, 'clear'>): CounterSettings {
  const after: Record<string, unknown> = { ...before }
  const { http: _, ...updates } = options
  for (const [name, value] of Object.entries(updates))
    if (UNSET_VALUES.includes(value)) delete after[name]
    else after[name] = value === 'on' ? true : value
  // The time zone only applies to windows, so remove it with them. Keep an explicit --zone, so that the
  // broker rejects it.
  if (after['windows'] === undefined && options.zone === undefined) delete after['zone']
  return after
}

/** Formats a counter namespace's settings as one line. */
export function formatNamespaceSettings(settings: CounterSettings): string {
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
    .option('--clear', 'remove all settings of the counter namespace')
    .httpAction(counterConfigure)
    .examples('millrace counter configure web --windows on --ttl 30d', 'millrace counter configure web')
}

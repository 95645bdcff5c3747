import type { Counter, CounterDetails } from '../../../sdk/javascript/src/generated/paths.ts'
import { CliError, usageError } from '../common/cli-error.ts'
import type { CommandContext, HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { countOption, fetchPages, type ListOptions } from '../common/http/fetch-pages.ts'
import { withHttpOption, withLockOptions } from '../common/http/http-options.ts'
import { parseInt64Text } from '../common/option-parsers.ts'
import { formatTimestamp } from '../common/time-arguments.ts'
import { addCounterConfigureCommand, formatNamespaceSettings } from './configure-command.ts'
import { checkCounterName, counterPath } from './counter-url-params.ts'
import { addCounterSketchCommands } from './sketch-commands.ts'

interface AddOptions {
  readonly by: string
  readonly idempotencyKey?: string
}

/** Implements `counter add`: increments counters and prints their new values. */
async function counterAdd(
  context: HttpContext,
  namespace: string,
  names: readonly string[],
  { by, idempotencyKey }: AddOptions,
): Promise<void> {
  const { http } = context
  checkCounterName(namespace)
  // The HTTP client throws a TypeError for a header value that it cannot encode.
  if (idempotencyKey !== undefined && /[\r\n\u0100-\uffff]/.test(idempotencyKey))
    throw usageError(`invalid --idempotency-key '${idempotencyKey}': use printable ASCII characters`)
  const { data } = await http.POST('/v1/counters/{namespace}', {
    params: { path: { namespace }, header: { 'Idempotency-Key': idempotencyKey } },
    body: names.map((name) => ({ name, by, get: true })),
  })
  const results = 'results' in data ? data.results : [data]
  for (const result of results) if (result.error === undefined) await printCounter(context, result)
  const failed = results.find(({ error }) => error !== undefined)
  if (failed !== undefined) throw new CliError(`failed to increment counter ${failed.name}: ${failed.error}`)
}

interface GetOptions {
  readonly window?: string
}

type CounterRequest = (
  http: HttpContext['http'],
  path: ReturnType<typeof counterPath>,
  options: GetOptions,
) => Promise<{ readonly data: Partial<CounterDetails> }>

/** Returns an action that sends `request` for each named counter, and prints the counter. */
function forEachCounter(request: CounterRequest) {
  return async (context: HttpContext, namespace: string, names: readonly string[], options: GetOptions) => {
    for (const name of names)
      await printCounter(context, (await request(context.http, counterPath(namespace, name), options)).data)
  }
}

const counterGet = forEachCounter((http, path, { window }) =>
  http.GET('/v1/counters/{namespace}/{name}', { params: { path, query: { window } } }),
)
const counterReset = forEachCounter((http, path) =>
  http.POST('/v1/counters/{namespace}/{name}/reset', { params: { path } }),
)
const counterDelete = forEachCounter((http, path) =>
  http.DELETE('/v1/counters/{namespace}/{name}', { params: { path } }),
)

async function printCounter({ io, output }: CommandContext, counter: Partial<CounterDetails>): Promise<void> {
  const { name, value, window, blocked_reason: reason } = counter
  if (reason !== undefined)
    io.log(`counting of the topic is paused, so ${name} may be out of date: ${reason}`)
  const since = window === undefined ? '' : `, ${window.value} since ${formatTimestamp(window.since_ms)}`
  await output.data(counter, `${name} ${value}${since}`)
}

/** Implements `counter watch`: prints a counter's value each time it changes. */
async function counterWatch(context: HttpContext, namespace: string, name: string): Promise<void> {
  const { io, output, http, interruptSignal } = context
  const params = { path: counterPath(namespace, name) }
  const events = http.watch<Counter>(interruptSignal(), (client) =>
    client.GET('/v1/counters/{namespace}/{name}/watch', { params }),
  )
  let lastValue = ''
  for await (const counter of events) {
    // After a reconnect, the stream repeats the current value.
    if (counter.value === lastValue) continue
    lastValue = counter.value
    const atMs = io.environment.wallMs()
    await output.data({ at_ms: atMs, ...counter }, `${formatTimestamp(atMs)}  ${name} ${counter.value}`)
  }
}

/** Implements `counter list`: lists the counters in a namespace, or all namespaces, by name. */
async function counterList(
  context: HttpContext,
  namespace: string | undefined,
  options: ListOptions,
): Promise<void> {
  await (namespace === undefined
    ? printNamespaces(context, options)
    : printNamespaceCounters(context, namespace, options))
}

async function printNamespaces(context: HttpContext, { prefix, count }: ListOptions): Promise<void> {
  const { output, http } = context
  const { items, hasMore } = await fetchPages('namespaces', count, (page) =>
    http.GET('/v1/counters', { params: { query: { prefix, ...page } } }),
  )
  await output.list(items, {
    hasMore,
    empty: 'no counters',
    columns: [
      { title: 'NAMESPACE', name: true, value: (entry) => entry.name },
      { title: 'COUNTERS', numeric: true, value: (entry) => entry.counters },
      { title: 'SETTINGS', value: (entry) => entry.settings && formatNamespaceSettings(entry.settings) },
    ],
  })
}

async function printNamespaceCounters(
  { output, http }: HttpContext,
  namespace: string,
  { prefix, count }: ListOptions,
): Promise<void> {
  checkCounterName(namespace)
  const { items, hasMore } = await fetchPages('counters', count, (page) =>
    http.GET('/v1/counters/{namespace}', { params: { path: { namespace }, query: { prefix, ...page } } }),
  )
  await output.list(items, {
    hasMore,
    empty: 'no counters',
    columns: [
      { title: 'NAME', name: true, value: (counter) => counter.name },
      { title: 'VALUE', numeric: true, value: (counter) => counter.value },
    ],
  })
}

/** Registers `counter list`. `createCommand` creates a subcommand with the group's common options. */
function addCounterListCommand(createCommand: (usage: string) => CliCommand): void {
  createCommand('list [namespace]')
    .alias('ls')
    .description('list the counters in a namespace, or list all namespaces')
    .option('--prefix <prefix>', 'list only names that start with this prefix', '')
    .addOption(countOption('results'))
    .httpAction(counterList)
    .examples('millrace counter list', 'millrace counter list web --prefix blog/')
}

/** Registers the `counter` command and its subcommands. */
export function addCounterCommands(program: CliCommand): void {
  const group = program.command('counter').description('manage durable counters')
  const command = (usage: string): CliCommand => withHttpOption(group.command(usage))
  withLockOptions(command('add <namespace> <name...>'))
    .description('increment counters and show their new values')
    .option('--by <number>', 'amount to add to each counter; can be negative', parseInt64Text, '1')
    .option(
      '--idempotency-key <key>',
      'make retries safe: a repeated command with this key increments the counters only once',
    )
    .httpAction(counterAdd)
    .examples('millrace counter add web home', 'millrace counter add stock apples --by -4')
  command('get <namespace> <name...>')
    .description('show counter values')
    .option(
      '--window <duration>',
      'also show the amount added to each counter in a recent time window, such as 5m',
    )
    .httpAction(counterGet)
    .examples('millrace counter get web home', 'millrace counter get web home --window 5m')
  addCounterListCommand(command)
  addCounterSketchCommands(command)
  withLockOptions(command('reset <namespace> <name...>'))
    .description('reset counters to 0 and show their previous values')
    .httpAction(counterReset)
    .examples('millrace counter reset web home')
  withLockOptions(command('delete <namespace> <name...>'))
    .description('delete counters and show their last values')
    .httpAction(counterDelete)
    .examples('millrace counter delete web home')
  command('watch <namespace> <name>')
    .description("print a counter's value when it changes, at most once per second")
    .httpAction(counterWatch)
    .examples('millrace counter watch web home')
  addCounterConfigureCommand(group)
}

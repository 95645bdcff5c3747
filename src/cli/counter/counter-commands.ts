import { CliError, EXIT_OK } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import {
  BrokerHttpClient,
  bodyOrThrow,
  type FencedHttpOptions,
  type HttpOption,
} from '../common/http/broker-http-client.ts'
import { withHttpOption, withLockOptions } from '../common/http/http-options.ts'
import { parseInt64Text } from '../common/option-parsers.ts'
import { formatTimestamp } from '../common/time-arguments.ts'
import { addCounterConfigureCommand } from './configure-command.ts'
import { counterPath } from './counter-api.ts'
import { addCounterListCommand } from './list-command.ts'
import { addCounterMergeCommand } from './merge-command.ts'
import { addCounterRecountCommand } from './recount-command.ts'
import { addCounterSketchCommands } from './sketch-commands.ts'

/** A counter, as returned by the HTTP API. */
interface CounterResponse {
  readonly name: string
  /** The counter's 64-bit value as a decimal string. */
  readonly value: string
  readonly blocked_reason?: string
  /** The sum of the increments within the requested time window. */
  readonly window?: { readonly value: string; readonly since_ms: number }
}

interface AddOptions extends FencedHttpOptions {
  readonly by: string
  readonly idempotencyKey?: string
}

interface GetOptions extends HttpOption {
  readonly window?: string
}

/** Implements `counter add`: increments counters and prints their new values. */
async function counterAdd(
  context: CommandContext,
  namespace: string,
  names: readonly string[],
  { by, idempotencyKey, ...options }: AddOptions,
): Promise<number> {
  const { io } = context
  const additions = names.map((name) => ({ name, by, get: true }))
  const headers = idempotencyKey === undefined ? {} : { 'idempotency-key': idempotencyKey }
  const http = new BrokerHttpClient(io, options)
  const body = bodyOrThrow(await http.requestJson('POST', counterPath(namespace), additions, headers))
  const { results } = body as { readonly results: readonly (CounterResponse & { readonly error?: string })[] }
  const succeeded = results.filter(({ error }) => error === undefined)
  await printCounters(context, succeeded)
  const failed = results.find(({ error }) => error !== undefined)
  if (failed !== undefined) throw new CliError(`failed to increment counter ${failed.name}: ${failed.error}`)
  return EXIT_OK
}

/** Sends one HTTP request per counter name, in order, and prints each returned counter. */
async function requestEach(
  context: CommandContext,
  names: readonly string[],
  options: FencedHttpOptions,
  buildRequest: (name: string) => readonly [method: string, path: string],
): Promise<number> {
  const { io } = context
  const http = new BrokerHttpClient(io, options)
  for (const name of names)
    await printCounters(context, [
      bodyOrThrow(await http.requestJson(...buildRequest(name))) as CounterResponse,
    ])
  return EXIT_OK
}

async function printCounters(context: CommandContext, counters: readonly CounterResponse[]): Promise<void> {
  const { io, json } = context
  for (const counter of counters) {
    const { name, value, window, blocked_reason: reason } = counter
    if (reason !== undefined)
      io.log(`counting of the topic is paused, so ${name} may be out of date: ${reason}`)
    const since = window === undefined ? '' : `, ${window.value} since ${formatTimestamp(window.since_ms)}`
    await io.out(json ? `${JSON.stringify(counter)}\n` : `${name} ${value}${since}\n`)
  }
}

/** Implements `counter watch`: prints a counter's value each time it changes. */
async function counterWatch(
  { io, json }: CommandContext,
  namespace: string,
  name: string,
  options: HttpOption,
): Promise<number> {
  const stop = new AbortController()
  const unsubscribe = io.onInterrupt(() => stop.abort())
  const http = new BrokerHttpClient(io, options)
  try {
    let lastValue = ''
    for await (const event of http.events(counterPath(namespace, name, 'watch'), stop.signal)) {
      const counter = event as CounterResponse
      // After a reconnect, the stream repeats the current value.
      if (counter.value === lastValue) continue
      lastValue = counter.value
      const atMs = io.environment.wallMs()
      const line = json
        ? JSON.stringify({ atMs, ...counter })
        : `${formatTimestamp(atMs)}  ${name} ${counter.value}`
      await io.out(`${line}\n`)
    }
  } finally {
    unsubscribe()
  }
  return EXIT_OK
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
    .localAction(counterAdd)
    .examples('millrace counter add web home', 'millrace counter add stock apples --by -4')
  command('get <namespace> <name...>')
    .description('show counter values')
    .option(
      '--window <duration>',
      'also show the amount added to each counter in a recent time window, such as 5m',
    )
    .localAction((context, namespace: string, names: string[], { window, ...options }: GetOptions) =>
      requestEach(context, names, options, (name) => [
        'GET',
        `${counterPath(namespace, name)}?${new URLSearchParams(window === undefined ? {} : { window })}`,
      ]),
    )
    .examples('millrace counter get web home', 'millrace counter get web home --window 5m')
  addCounterListCommand(command)
  addCounterSketchCommands(command)
  withLockOptions(command('reset <namespace> <name...>'))
    .description('reset counters to 0 and show their previous values')
    .localAction((context, namespace: string, names: string[], options: FencedHttpOptions) =>
      requestEach(context, names, options, (name) => ['POST', counterPath(namespace, name, 'reset')]),
    )
    .examples('millrace counter reset web home')
  withLockOptions(command('delete <namespace> <name...>'))
    .description('delete counters and show their last values')
    .localAction((context, namespace: string, names: string[], options: FencedHttpOptions) =>
      requestEach(context, names, options, (name) => ['DELETE', counterPath(namespace, name)]),
    )
    .examples('millrace counter delete web home')
  command('watch <namespace> <name>')
    .description("print a counter's value when it changes, at most once per second")
    .localAction(counterWatch)
    .examples('millrace counter watch web home')
  addCounterConfigureCommand(group)
  addCounterRecountCommand(group)
  addCounterMergeCommand(group)
}

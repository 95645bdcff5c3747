import type { Command } from 'commander'
import {
  BrokerHttp,
  type ChangeOptions,
  type HttpOption,
  withHttpOption,
  withLockOptions,
} from '../broker-http.ts'
import { counterPath, rightOf } from '../counter-http.ts'
import { CliError, EXIT_OK } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { parseAmount } from '../parse.ts'
import { timeText } from '../record-format.ts'
import type { Wiring } from '../wiring.ts'
import { counterConfigureCommand } from './counter-configure.ts'
import { counterListCommand } from './counter-list.ts'
import { counterMergeCommand } from './counter-merge.ts'
import { counterRecountCommand } from './counter-recount.ts'
import { counterSketchCommands } from './counter-sketches.ts'

/** A counter as a broker shows it. */
interface ShownCounter {
  readonly name: string
  /** A decimal text of up to 64 bits. */
  readonly value: string
  readonly blocked_reason?: string
  /** The sum of what was added in the window that was asked for. */
  readonly window?: { readonly value: string; readonly since_ms: number }
}

interface AddOptions extends ChangeOptions {
  readonly by: string
  readonly idempotencyKey?: string
}

interface GetOptions extends HttpOption {
  readonly window?: string
}

/** `counter add`: adds to counters, and shows what they come to. */
async function counterAdd(
  io: Io,
  json: boolean,
  namespace: string,
  names: readonly string[],
  { by, idempotencyKey, ...options }: AddOptions,
): Promise<number> {
  const additions = names.map((name) => ({ name, by, get: true }))
  const headers = idempotencyKey === undefined ? {} : { 'idempotency-key': idempotencyKey }
  const http = new BrokerHttp(io, options)
  const body = rightOf(await http.askJson('POST', counterPath(namespace), additions, headers))
  const { results } = body as { readonly results: readonly (ShownCounter & { readonly error?: string })[] }
  const counted = results.filter(({ error }) => error === undefined)
  await show(io, json, counted)
  const failed = results.find(({ error }) => error !== undefined)
  if (failed !== undefined) throw new CliError(`failed to increment counter ${failed.name}: ${failed.error}`)
  return EXIT_OK
}

/** Asks for one counter after the other, and shows each. */
async function forEach(
  io: Io,
  json: boolean,
  names: readonly string[],
  options: ChangeOptions,
  requestOf: (name: string) => readonly [method: string, path: string],
): Promise<number> {
  const http = new BrokerHttp(io, options)
  for (const name of names)
    await show(io, json, [rightOf(await http.askJson(...requestOf(name))) as ShownCounter])
  return EXIT_OK
}

async function show(io: Io, json: boolean, counters: readonly ShownCounter[]): Promise<void> {
  for (const counter of counters) {
    const { name, value, window, blocked_reason: reason } = counter
    if (reason !== undefined)
      io.note(`counting of the topic is paused, so ${name} may be out of date: ${reason}`)
    const since = window === undefined ? '' : `, ${window.value} since ${timeText(window.since_ms)}`
    await io.out(json ? `${JSON.stringify(counter)}\n` : `${name} ${value}${since}\n`)
  }
}

/** `counter watch`: shows a counter whenever it has changed. */
async function counterWatch(
  io: Io,
  json: boolean,
  namespace: string,
  name: string,
  options: HttpOption,
): Promise<number> {
  const stop = new AbortController()
  const unsubscribe = io.onInterrupt(() => stop.abort())
  const http = new BrokerHttp(io, options)
  try {
    let shown = ''
    for await (const event of http.events(counterPath(namespace, name, 'watch'), stop.signal)) {
      const counter = event as ShownCounter
      // Another broker begins with what this one has told.
      if (counter.value === shown) continue
      shown = counter.value
      const atMs = io.environment.wallMs()
      const line = json ? JSON.stringify({ atMs, ...counter }) : `${timeText(atMs)}  ${name} ${counter.value}`
      await io.out(`${line}\n`)
    }
  } finally {
    unsubscribe()
  }
  return EXIT_OK
}

/** The `counter` group of commands. */
export function counterCommands(program: Command, wiring: Wiring): void {
  const group = program.command('counter').description('manage durable counters')
  const command = (words: string): Command => withHttpOption(group.command(words))
  const add = withLockOptions(command('add <namespace> <name...>'))
    .description('increment counters and show their new values')
    .option('--by <number>', 'amount to add to each counter; can be negative', parseAmount, '1')
    .option(
      '--idempotency-key <key>',
      'make retries safe: a repeated command with this key increments the counters only once',
    )
    .action((namespace: string, names: string[], options: AddOptions) =>
      wiring.local(add, (io, json) => counterAdd(io, json, namespace, names, options)),
    )
  wiring.example(add, 'millrace counter add web home', 'millrace counter add stock apples --by -4')
  const get = command('get <namespace> <name...>')
    .description('show counter values')
    .option(
      '--window <duration>',
      'also show the amount added to each counter in a recent time window, such as 5m',
    )
    .action((namespace: string, names: string[], { window, ...options }: GetOptions) =>
      wiring.local(get, (io, json) =>
        forEach(io, json, names, options, (name) => [
          'GET',
          `${counterPath(namespace, name)}?${new URLSearchParams(window === undefined ? {} : { window })}`,
        ]),
      ),
    )
  wiring.example(get, 'millrace counter get web home', 'millrace counter get web home --window 5m')
  counterListCommand(command, wiring)
  counterSketchCommands(command, wiring)
  const reset = withLockOptions(command('reset <namespace> <name...>'))
    .description('reset counters to 0 and show their previous values')
    .action((namespace: string, names: string[], options: ChangeOptions) =>
      wiring.local(reset, (io, json) =>
        forEach(io, json, names, options, (name) => ['POST', counterPath(namespace, name, 'reset')]),
      ),
    )
  wiring.example(reset, 'millrace counter reset web home')
  const remove = withLockOptions(command('delete <namespace> <name...>'))
    .description('delete counters and show their last values')
    .action((namespace: string, names: string[], options: ChangeOptions) =>
      wiring.local(remove, (io, json) =>
        forEach(io, json, names, options, (name) => ['DELETE', counterPath(namespace, name)]),
      ),
    )
  wiring.example(remove, 'millrace counter delete web home')
  const watch = command('watch <namespace> <name>')
    .description("print a counter's value when it changes, at most once per second")
    .action((namespace: string, name: string, options: HttpOption) =>
      wiring.local(watch, (io, json) => counterWatch(io, json, namespace, name, options)),
    )
  wiring.example(watch, 'millrace counter watch web home')
  counterConfigureCommand(group, wiring)
  counterRecountCommand(group, wiring)
  counterMergeCommand(group, wiring)
}

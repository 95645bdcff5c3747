import { type Command, InvalidArgumentError, Option } from 'commander'
import {
  createClient,
  type HttpClient,
  HttpProblemError,
  type LockOptions,
} from '../src/http-client/client.ts'
import { BrokerHttp, type HttpOption, problemError } from './broker-http.ts'
import { CliError } from './exit-code.ts'
import type { Io } from './io.ts'
import { parseCount } from './parse.ts'
import { formatDuration, parseDuration } from './time.ts'

const UNNAMED_OWNER = 'an unnamed client'

/** Somebody who holds a lock, as a broker shows it. */
interface ShownHolder {
  readonly token: number
  readonly owner: string
  readonly data: string
  readonly expires_in_ms: number
}

/** A lock as a broker shows it. */
export interface ShownLock {
  readonly name: string
  readonly holders: readonly ShownHolder[]
  readonly waiting: number
}

/** The options of a request for a lock. */
export interface AskOptions extends HttpOption {
  readonly owner?: string
  readonly data?: string
  readonly ttl: number
  readonly delay?: number
  readonly limit?: number
  readonly wait?: number
}

/** Adds the options of whoever asks for a lock. */
export function withAskOptions(command: Command): Command {
  return command
    .option('--owner <text>', 'name of the lock holder, visible to other clients')
    .option('--data <text>', 'extra information about the lock holder for other clients, such as its address')
    .addOption(
      new Option('--ttl <duration>', 'lease duration; the lock expires unless it is renewed within this time')
        .argParser(parseLength)
        .default(30_000, '30s'),
    )
    .option(
      '--delay <duration>',
      'keep the lock unavailable for this long after the lease expires (default: 0s)',
      parseLength,
    )
    .option(
      '--limit <count>',
      'maximum number of concurrent lock holders, including you (default: 1)',
      parseCount,
    )
}

/** A length such as 30s, in ms. */
export function parseLength(text: string): number {
  const lengthMs = parseDuration(text)
  if (lengthMs === null) throw new InvalidArgumentError('expected a duration such as 500ms, 30s or 1h30m.')
  return lengthMs
}

/**
 * Does something with the lock `name` by the typed client, which waits for it and renews it; an interrupt ends the waiting. Throws
 * CliError with what the broker says.
 */
export async function withLockClient<Result>(
  io: Io,
  name: string,
  { owner, data, ttl, delay, limit, wait, ...options }: AskOptions,
  work: (client: HttpClient, ask: LockOptions & { readonly signal: AbortSignal }) => Promise<Result>,
): Promise<Result> {
  const http = new BrokerHttp(io, options)
  const client = createClient('http://broker', { fetch: (request) => answerTo(http, request) })
  const stop = new AbortController()
  const unsubscribe = io.onInterrupt(() => stop.abort())
  const asked = { owner, data, ttl_ms: ttl, delay_ms: delay, limit, wait_ms: wait }
  const given = Object.fromEntries(Object.entries(asked).filter(([, value]) => value !== undefined))
  try {
    return await work(client, { ...given, signal: stop.signal, time: io.environment })
  } catch (error) {
    if (error === stop.signal.reason) throw new CliError(`interrupted while waiting for lock ${name}`)
    if (!(error instanceof HttpProblemError)) throw error
    const { status, problem } = error
    if ('holders' in problem)
      throw new CliError(heldText(name, problem.holders as readonly ShownHolder[], wait))
    throw problemError({ status, isOk: false, body: problem })
  } finally {
    unsubscribe()
  }
}

/** Says by whom a lock is held that was not to be had, and how to wait for it where nobody did. */
function heldText(name: string, holders: readonly ShownHolder[], waitMs = 0): string {
  const owners = holders.map(({ owner }) => (owner === '' ? UNNAMED_OWNER : owner))
  return `lock ${name} is held by ${owners.join(', ')}${waitMs === 0 ? '; use --wait 30s to wait for it' : ''}`
}

/** Asks the broker that `--http` names, or the next one. */
async function answerTo(http: BrokerHttp, request: Request): Promise<Response> {
  const { pathname, search } = new URL(request.url)
  const { method, headers, signal } = request
  const body = request.body === null ? null : await request.text()
  try {
    return await http.ask(`${pathname}${search}`, { method, headers, signal, body })
  } catch (error) {
    signal.throwIfAborted()
    throw error
  }
}

/** The path of a lock, or of what can be done with it. */
export function lockPath(name: string, deed = ''): string {
  return `/v1/locks/${encodeURIComponent(name)}${deed}`
}

/** A lock in one line. */
export function lockLine({ name, holders, waiting }: ShownLock): string {
  const held = holders.map(
    ({ token, owner, expires_in_ms: leftMs }) =>
      `${owner === '' ? UNNAMED_OWNER : owner} (fencing token ${token}, expires in ${formatDuration(leftMs)})`,
  )
  const by = held.length === 0 ? 'free' : `held by ${held.join(', ')}`
  return `${name} ${by}${waiting === 0 ? '' : `; ${waiting} waiting`}`
}

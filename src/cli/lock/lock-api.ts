import { Option } from 'commander'
import { createClient, type HttpClient, HttpProblemError, type LockOptions } from '../../sdk/http/client.ts'
import { CliError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { BrokerHttpClient, type HttpOption, problemError } from '../common/http/broker-http-client.ts'
import type { Io } from '../common/io/io.ts'
import { parseCount, parseDurationMs } from '../common/option-parsers.ts'
import { formatDuration } from '../common/time-arguments.ts'

const UNNAMED_OWNER = 'an unnamed client'

/** A holder of a distributed lock, as returned by the HTTP API. */
interface LockHolderResponse {
  readonly token: number
  readonly owner: string
  readonly data: string
  readonly expires_in_ms: number
}

/** A distributed lock, as returned by the HTTP API. */
export interface LockResponse {
  readonly name: string
  readonly holders: readonly LockHolderResponse[]
  readonly waiting: number
}

/** Command-line options for acquiring a distributed lock. Durations are in ms. */
export interface LockAcquireOptions extends HttpOption {
  readonly owner?: string
  readonly data?: string
  readonly ttl: number
  readonly delay?: number
  readonly limit?: number
  readonly wait?: number
}

/** Adds the options that `lock acquire` and `lock run` share. */
export function withAcquireOptions(command: CliCommand): CliCommand {
  return command
    .option('--owner <text>', 'name of the lock holder, visible to other clients')
    .option('--data <text>', 'extra information about the lock holder for other clients, such as its address')
    .addOption(
      new Option('--ttl <duration>', 'lease duration; the lock expires unless it is renewed within this time')
        .argParser(parseDurationMs)
        .default(30_000, '30s'),
    )
    .option(
      '--delay <duration>',
      'keep the lock unavailable for this long after the lease expires (default: 0s)',
      parseDurationMs,
    )
    .option(
      '--limit <count>',
      'maximum number of concurrent lock holders, including you (default: 1)',
      parseCount,
    )
}

/**
 * Runs `work` with the HTTP SDK client and the options for acquiring and renewing the lock `name`. SIGINT or
 * SIGTERM aborts the wait for the lock.
 * @throws CliError if the broker rejects a request or the wait is interrupted
 */
export async function withLockClient<Result>(
  io: Io,
  name: string,
  { owner, data, ttl, delay, limit, wait, ...options }: LockAcquireOptions,
  work: (client: HttpClient, lockOptions: LockOptions & { readonly signal: AbortSignal }) => Promise<Result>,
): Promise<Result> {
  const http = new BrokerHttpClient(io, options)
  const client = createClient('http://broker', { fetch: (request) => forwardRequest(http, request) })
  const stop = new AbortController()
  const unsubscribe = io.onInterrupt(() => stop.abort())
  const fields = { owner, data, ttl_ms: ttl, delay_ms: delay, limit, wait_ms: wait }
  const definedFields = Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined))
  try {
    return await work(client, { ...definedFields, signal: stop.signal, time: io.environment })
  } catch (error) {
    if (error === stop.signal.reason) throw new CliError(`interrupted while waiting for lock ${name}`)
    if (!(error instanceof HttpProblemError)) throw error
    const { status, problem } = error
    if ('holders' in problem)
      throw new CliError(formatLockHeldError(name, problem.holders as readonly LockHolderResponse[], wait))
    throw problemError({ status, isOk: false, body: problem })
  } finally {
    unsubscribe()
  }
}

/**
 * Formats the error for a lock that could not be acquired. Names the holders, and suggests `--wait` if the
 * user did not wait.
 */
function formatLockHeldError(name: string, holders: readonly LockHolderResponse[], waitMs = 0): string {
  const owners = holders.map(({ owner }) => (owner === '' ? UNNAMED_OWNER : owner))
  return `lock ${name} is held by ${owners.join(', ')}${waitMs === 0 ? '; use --wait 30s to wait for it' : ''}`
}

/** Sends an SDK request through the CLI's HTTP client, which fails over between the `--http` brokers. */
async function forwardRequest(http: BrokerHttpClient, request: Request): Promise<Response> {
  const { pathname, search } = new URL(request.url)
  const { method, headers, signal } = request
  const body = request.body === null ? null : await request.text()
  try {
    return await http.request(`${pathname}${search}`, { method, headers, signal, body })
  } catch (error) {
    signal.throwIfAborted()
    throw error
  }
}

/** Returns the HTTP path of a lock, with an optional action suffix such as `/renew`. */
export function lockPath(name: string, action = ''): string {
  return `/v1/locks/${encodeURIComponent(name)}${action}`
}

/** Formats a lock's holders and number of waiters as one line. */
export function formatLock({ name, holders, waiting }: LockResponse): string {
  const holderTexts = holders.map(
    ({ token, owner, expires_in_ms: remainingMs }) =>
      `${owner === '' ? UNNAMED_OWNER : owner} (fencing token ${token}, expires in ${formatDuration(remainingMs)})`,
  )
  const state = holderTexts.length === 0 ? 'free' : `held by ${holderTexts.join(', ')}`
  return `${name} ${state}${waiting === 0 ? '' : `; ${waiting} waiting`}`
}

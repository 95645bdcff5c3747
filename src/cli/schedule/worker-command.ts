import { hostname } from 'node:os'
import { Option } from 'commander'
import type { Environment, Timer } from '../../base/environment.ts'
import { sleep } from '../../base/timing.ts'
import { EXIT_OK } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import {
  BrokerHttpClient,
  bodyOrThrow,
  type HttpOption,
  type JsonResponse,
} from '../common/http/broker-http-client.ts'
import type { Io } from '../common/io/io.ts'
import { parseCount, parseDurationMs } from '../common/option-parsers.ts'
import { runChildProcess } from '../common/run-child-process.ts'

interface WorkerOptions extends HttpOption {
  readonly run: string
  readonly lease: number
  readonly count: number
}

/** A schedule run that the broker has leased to this worker. */
interface LeasedRun {
  readonly run_id: string
  readonly schedule_id: string
  readonly scheduled_for: string
  readonly attempt: number
  readonly token: number
  readonly value: string | null
}

const LONG_POLL_MS = 10_000
/** Timeout for a request that renews, completes or fails a run. */
const REQUEST_TIMEOUT_MS = 10_000
/** Delay before retrying a request while no broker is available. */
const RETRY_DELAY_MS = 1_000
/** The fraction of the lease duration after which the worker renews the lease. */
const RENEW_FRACTION = 1 / 3
/**
 * The fraction of the lease duration after which an unrenewed lease counts as lost. The remainder is reserved
 * for stopping the child process.
 */
const LOST_FRACTION = 3 / 4
const GRACE_FRACTION = 1 / 8

/**
 * Implements `schedule worker`: executes a shell command for each schedule run that is queued for a worker
 * name.
 */
async function scheduleWorker(
  { io, json }: CommandContext,
  name: string,
  { run: shellCommand, lease, count, ...options }: WorkerOptions,
): Promise<number> {
  const stop = new AbortController()
  const unsubscribe = io.onInterrupt(() => stop.abort())
  const worker = new ShellWorker(io, new BrokerHttpClient(io, options), lease, stop.signal)
  if (!json) io.log(`worker ${name} is waiting for scheduled runs`)
  try {
    for (let runCount = 0; runCount < count; runCount++) {
      const run = await worker.acquireRun(name)
      if (run === null) break
      const state = await worker.execute(run, shellCommand)
      if (json) await io.out(`${JSON.stringify({ run_id: run.run_id, state })}\n`)
      else io.log(`${run.run_id} ${state}`)
    }
  } finally {
    unsubscribe()
  }
  return EXIT_OK
}

/**
 * Leases schedule runs from a broker and executes them as shell commands. Retries through temporary broker
 * outages.
 */
class ShellWorker {
  readonly #io: Io
  readonly #http: BrokerHttpClient
  readonly #leaseMs: number
  readonly #stopped: AbortSignal
  /**
   * Whether any broker has responded yet. Until then, connection errors are fatal, because the address may be
   * wrong.
   */
  #hasConnected = false

  constructor(io: Io, http: BrokerHttpClient, leaseMs: number, stopped: AbortSignal) {
    this.#io = io
    this.#http = http
    this.#leaseMs = leaseMs
    this.#stopped = stopped
  }

  /**
   * Long-polls for the next schedule run. Returns null if interrupted.
   * @throws CliError if no broker is reachable on the first request, or if the request is rejected
   */
  async acquireRun(worker: string): Promise<LeasedRun | null> {
    const path = `/v1/workers/${encodeURIComponent(worker)}/take`
    const body = { owner: hostname(), lease_ms: this.#leaseMs, wait_ms: LONG_POLL_MS }
    while (!this.#stopped.aborted) {
      const timeout = new AbortController()
      const abort = (): void => timeout.abort()
      const timer = this.#io.environment.setTimer(LONG_POLL_MS + REQUEST_TIMEOUT_MS, abort)
      // With `AbortSignal.any`, Node.js 20 would retain memory for every past poll.
      this.#stopped.addEventListener('abort', abort)
      const response = await this.#post(path, body, timeout.signal)
      this.#stopped.removeEventListener('abort', abort)
      timer.cancel()
      if (response === null) {
        if (!this.#stopped.aborted) await this.#backOff()
        continue
      }
      const { run } = bodyOrThrow(response) as { readonly run: LeasedRun | null }
      if (run !== null) return run
    }
    return null
  }

  /**
   * Executes the shell command for a run and reports the outcome to the broker. Returns the run's new state,
   * or `lost` if the lease was lost.
   */
  async execute(run: LeasedRun, shellCommand: string): Promise<string> {
    const path = `/v1/runs/${encodeURIComponent(run.run_id)}`
    const fencing = { token: run.token }
    const renewer = new LeaseRenewer(this.#io, this.#leaseMs, () => this.#post(`${path}/renew`, fencing))
    try {
      const code = await runChildProcess(this.#io, {
        command: shellCommand,
        variables: {
          MILLRACE_RUN_ID: run.run_id,
          MILLRACE_SCHEDULE_ID: run.schedule_id,
          MILLRACE_SCHEDULED_FOR: run.scheduled_for,
          MILLRACE_RUN_ATTEMPT: String(run.attempt),
          MILLRACE_RUN_TOKEN: String(run.token),
        },
        input: run.value ?? '',
        stopped: this.#stopped,
        lost: renewer.lost,
        graceMs: this.#leaseMs * GRACE_FRACTION,
      })
      const isSuccess = code === 0 && !renewer.lost.aborted
      const report = isSuccess ? fencing : { ...fencing, error: `exit code ${code}` }
      // Keep trying to report the outcome for as long as the lease is held.
      for (;;) {
        const response = await this.#post(`${path}/${isSuccess ? 'complete' : 'fail'}`, report)
        if (response === null && renewer.isHeld) await this.#backOff()
        else if (response === null || response.status === 409) return 'lost'
        else return (bodyOrThrow(response) as { readonly state: string }).state
      }
    } finally {
      renewer.close()
    }
  }

  /** Sends a JSON POST request. Returns null if no broker is currently available. */
  async #post(
    path: string,
    body: object,
    signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS),
  ): Promise<JsonResponse | null> {
    try {
      const headers = { 'content-type': 'application/json' }
      const response = await this.#http.request(path, {
        method: 'POST',
        headers,
        body: JSON.stringify(body),
        signal,
      })
      const result = await this.#http.readJson(response)
      this.#hasConnected = true
      return result.status === 503 ? null : result
    } catch (error) {
      if (!this.#hasConnected && !signal.aborted) throw error
      return null
    }
  }

  #backOff(): Promise<void> {
    return sleep(this.#io.environment, RETRY_DELAY_MS)
  }
}

/**
 * Periodically renews the lease of a schedule run, and aborts `lost` if the lease is lost or the broker stops
 * the run.
 */
class LeaseRenewer {
  readonly #environment: Environment
  readonly #leaseMs: number
  readonly #renew: () => Promise<JsonResponse | null>
  readonly #lost = new AbortController()
  #renewedMs: number
  #timer: Timer
  #isClosed = false

  constructor({ environment }: Io, leaseMs: number, renew: () => Promise<JsonResponse | null>) {
    this.#environment = environment
    this.#leaseMs = leaseMs
    this.#renew = renew
    this.#renewedMs = environment.monotonicMs()
    this.#timer = this.#scheduleRenewal()
  }

  /** Aborts when the run's child process must be terminated. */
  get lost(): AbortSignal {
    return this.#lost.signal
  }

  /** Whether this worker still holds the lease, based on the time of the last successful renewal. */
  get isHeld(): boolean {
    return this.#environment.monotonicMs() - this.#renewedMs < this.#leaseMs * LOST_FRACTION
  }

  close(): void {
    this.#isClosed = true
    this.#timer.cancel()
  }

  #scheduleRenewal(): Timer {
    return this.#environment.setTimer(this.#leaseMs * RENEW_FRACTION, () => void this.#renewOrAbort())
  }

  async #renewOrAbort(): Promise<void> {
    const sentMs = this.#environment.monotonicMs()
    const response = await this.#renew()
    if (this.#isClosed) return
    if (response?.isOk === true) this.#renewedMs = sentMs
    const isStopping = response?.isOk === true && (response.body as { readonly stopping: boolean }).stopping
    if (isStopping || response?.status === 409 || !this.isHeld) this.#lost.abort()
    else this.#timer = this.#scheduleRenewal()
  }
}

/** Defines the options, help and action of `schedule worker` on a subcommand that the caller created. */
export function defineScheduleWorkerCommand(command: CliCommand): void {
  command
    .description('start a worker that executes a shell command for each scheduled run')
    .requiredOption(
      '--run <command>',
      "shell command to execute for each schedule run; receives the schedule's --value on stdin",
    )
    .addOption(
      new Option(
        '--lease <duration>',
        'lease duration for a schedule run; if this worker stops renewing the lease, another worker can retry the run',
      )
        .argParser(parseDurationMs)
        .default(30_000, '30s'),
    )
    .addOption(
      new Option('--count <count>', 'exit after this many schedule runs')
        .argParser(parseCount)
        .default(Number.POSITIVE_INFINITY, 'no limit'),
    )
    .localAction(scheduleWorker)
    .details(
      'The worker executes one schedule run at a time. Start it on several hosts to share the work. If the shell command exits with code 0, the run is complete; any other exit code fails the attempt.',
      "The worker's shell command receives MILLRACE_RUN_ID, MILLRACE_SCHEDULE_ID, MILLRACE_SCHEDULED_FOR, MILLRACE_RUN_ATTEMPT and MILLRACE_RUN_TOKEN in its environment.",
    )
    .examples("millrace schedule worker reports --run './make-report'")
}

import { hostname } from 'node:os'
import { Option } from 'commander'
import type { Environment, Timer } from '../../base/environment.ts'
import { PeriodicTask, sleep } from '../../base/timing.ts'
import type { HttpClient } from '../../sdk/http/client.ts'
import type { Run, TakeRunResponse } from '../../sdk/http/generated/paths.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { BrokerHttpClient } from '../common/http/broker-http-client.ts'
import { BrokerHttpError } from '../common/http/broker-http-error.ts'
import type { Io } from '../common/io/io.ts'
import { parseCount, parseDurationMs } from '../common/option-parsers.ts'
import { runChildProcess } from '../common/run-child-process.ts'

interface WorkerOptions {
  readonly run: string
  readonly lease: number
  readonly count: number
}

/** A schedule run that the broker has leased to this worker. */
type WorkerRun = NonNullable<TakeRunResponse['run']>

/** The body of a successful response, an error response, or null if no broker is currently available. */
type RequestOutcome<Data> = Data | BrokerHttpError | null

const LONG_POLL_MS = 10_000
/** Timeout for a worker's request that renews, completes or fails a cron schedule run. */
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
async function scheduleWorker(context: HttpContext, name: string, options: WorkerOptions): Promise<void> {
  const { io, output, http, interruptSignal } = context
  const worker = new ShellWorker(io, http, options.lease, interruptSignal())
  output.info(`worker ${name} is waiting for scheduled runs`)
  for (let runCount = 0; runCount < options.count; runCount++) {
    const run = await worker.acquireRun(name)
    if (run === null) break
    const state = await worker.execute(run, options.run)
    await output.status({ run_id: run.run_id, state }, `${run.run_id} ${state}`)
  }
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
  async acquireRun(worker: string): Promise<WorkerRun | null> {
    const params = { path: { worker } }
    const body = { owner: hostname(), lease_ms: this.#leaseMs, wait_ms: LONG_POLL_MS }
    while (!this.#stopped.aborted) {
      const timeout = new AbortController()
      const abort = (): void => timeout.abort()
      const timer = this.#io.environment.setTimer(LONG_POLL_MS + REQUEST_TIMEOUT_MS, abort)
      // With `AbortSignal.any`, Node.js 20 would retain memory for every past poll.
      this.#stopped.addEventListener('abort', abort)
      const response = await this.#send(
        (client) => client.POST('/v1/workers/{worker}/take', { params, body }),
        timeout.signal,
      )
      this.#stopped.removeEventListener('abort', abort)
      timer.cancel()
      if (response instanceof BrokerHttpError) throw response
      if (response === null) await sleep(this.#io.environment, RETRY_DELAY_MS, this.#stopped)
      else if (response.run !== null) return response.run
    }
    return null
  }

  /**
   * Executes the shell command for a run and reports the outcome to the broker. Returns the run's new state,
   * or `lost` if the lease was lost.
   */
  async execute(run: WorkerRun, shellCommand: string): Promise<string> {
    const params = { path: { run_id: run.run_id } }
    const fencing = { token: run.token }
    const renewer = new LeaseRenewer(this.#io, this.#leaseMs, () =>
      this.#send((client) => client.POST('/v1/runs/{run_id}/renew', { params, body: fencing })),
    )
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
      const report = (client: HttpClient) =>
        isSuccess
          ? client.POST('/v1/runs/{run_id}/complete', { params, body: fencing })
          : client.POST('/v1/runs/{run_id}/fail', {
              params,
              body: { ...fencing, error: `exit code ${code}` },
            })
      // Keep trying to report the outcome for as long as the lease is held.
      for (;;) {
        const response = await this.#send(report)
        if (response === null) {
          if (!renewer.isHeld) return 'lost'
          await sleep(this.#io.environment, RETRY_DELAY_MS)
        } else if (!(response instanceof BrokerHttpError)) return response.state
        else if (response.status === 409) return 'lost'
        else throw response
      }
    } finally {
      renewer.close()
    }
  }

  async #send<Data>(
    request: (client: HttpClient) => Promise<{ readonly data: Data }>,
    signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS),
  ): Promise<RequestOutcome<Data>> {
    try {
      const { data } = await request(this.#http.withSignal(signal))
      this.#hasConnected = true
      return data
    } catch (error) {
      this.#hasConnected ||= error instanceof BrokerHttpError
      if (!this.#hasConnected && !signal.aborted) throw error
      return error instanceof BrokerHttpError && error.status !== 503 ? error : null
    }
  }
}

/**
 * Periodically renews the lease of a schedule run, and aborts `lost` if the lease is lost or the broker stops
 * the run.
 */
class LeaseRenewer {
  readonly #environment: Environment
  readonly #leaseMs: number
  readonly #renew: () => Promise<RequestOutcome<Run>>
  readonly #lost = new AbortController()
  #heldUntilMs = 0
  readonly #renewals: PeriodicTask
  /** Aborts `lost` when the lease runs out, even while a renewal is still waiting for its response. */
  #expiry: Timer

  constructor({ environment }: Io, leaseMs: number, renew: () => Promise<RequestOutcome<Run>>) {
    this.#environment = environment
    this.#leaseMs = leaseMs
    this.#renew = renew
    this.#expiry = this.#extendFrom(environment.monotonicMs())
    this.#renewals = new PeriodicTask(environment, leaseMs * RENEW_FRACTION, () => this.#renewOrAbort())
    this.#renewals.start()
  }

  /** Aborts when the run's child process must be terminated. */
  get lost(): AbortSignal {
    return this.#lost.signal
  }

  /** Whether this worker still holds the lease, based on the time of the last successful renewal. */
  get isHeld(): boolean {
    return this.#environment.monotonicMs() < this.#heldUntilMs
  }

  close(): void {
    this.#renewals.close()
    this.#expiry.cancel()
  }

  #markLost(): void {
    this.close()
    this.#lost.abort()
  }

  #extendFrom(leaseStartMs: number): Timer {
    this.#heldUntilMs = leaseStartMs + this.#leaseMs * LOST_FRACTION
    const delayMs = Math.max(0, this.#heldUntilMs - this.#environment.monotonicMs())
    return this.#environment.setTimer(delayMs, () => this.#markLost())
  }

  async #renewOrAbort(): Promise<void> {
    const sentMs = this.#environment.monotonicMs()
    const response = await this.#renew()
    if (this.#renewals.isClosed || response === null) return
    if (response instanceof BrokerHttpError) {
      if (response.status === 409) this.#markLost()
      return
    }
    this.#expiry.cancel()
    this.#expiry = this.#extendFrom(sentMs)
    if (response.stopping) this.#markLost()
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
    .httpAction(scheduleWorker)
    .details(
      'The worker executes one schedule run at a time. Start it on several hosts to share the work. If the shell command exits with code 0, the run is complete; any other exit code fails the attempt.',
      "The worker's shell command receives MILLRACE_RUN_ID, MILLRACE_SCHEDULE_ID, MILLRACE_SCHEDULED_FOR, MILLRACE_RUN_ATTEMPT and MILLRACE_RUN_TOKEN in its environment.",
    )
    .examples("millrace schedule worker reports --run './make-report'")
}

import { hostname } from 'node:os'
import { type Command, Option } from 'commander'
import type { Environment, Timer } from '../../src/base/environment.ts'
import { BrokerHttp, type HttpOption, type JsonResponse } from '../broker-http.ts'
import { rightOf } from '../counter-http.ts'
import { EXIT_OK } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { parseLength } from '../lock-http.ts'
import { parseCount } from '../parse.ts'
import { runProgram } from '../program-run.ts'
import type { Wiring } from '../wiring.ts'

interface WorkerOptions extends HttpOption {
  readonly run: string
  readonly lease: number
  readonly count: number
}

/** A run as a worker gets it. */
interface TakenRun {
  readonly run_id: string
  readonly schedule_id: string
  readonly scheduled_for: string
  readonly attempt: number
  readonly token: number
  readonly value: string | null
}

const WAIT_MS = 10_000
/** How long a broker may think about a report. */
const ANSWER_MS = 10_000
/** The pause before a broker is asked again that could not answer. */
const AGAIN_MS = 1_000
/** The parts of a lease after which it is renewed, and after which it counts as lost where nobody has answered; the rest is for ending the program. */
const RENEW_SHARE = 1 / 3
const LOST_SHARE = 3 / 4
const GRACE_SHARE = 1 / 8

/** `schedule worker`: does the runs of a worker, each by a program. */
async function scheduleWorker(
  io: Io,
  json: boolean,
  name: string,
  { run: line, lease, count, ...options }: WorkerOptions,
): Promise<number> {
  const stop = new AbortController()
  const unsubscribe = io.onInterrupt(() => stop.abort())
  const worker = new Worker(io, new BrokerHttp(io, options), lease, stop.signal)
  if (!json) io.note(`worker ${name} is waiting for scheduled runs`)
  try {
    for (let done = 0; done < count; done++) {
      const run = await worker.take(name)
      if (run === null) break
      const state = await worker.work(run, line)
      if (json) await io.out(`${JSON.stringify({ run_id: run.run_id, state })}\n`)
      else io.note(`${run.run_id} ${state}`)
    }
  } finally {
    unsubscribe()
  }
  return EXIT_OK
}

/** A worker, which outlives brokers that can't be reached for a while. */
class Worker {
  readonly #io: Io
  readonly #http: BrokerHttp
  readonly #leaseMs: number
  readonly #stopped: AbortSignal
  /** Whether a broker has answered yet: an address may be wrong. */
  #hasHeard = false

  constructor(io: Io, http: BrokerHttp, leaseMs: number, stopped: AbortSignal) {
    this.#io = io
    this.#http = http
    this.#leaseMs = leaseMs
    this.#stopped = stopped
  }

  /** Waits for a run. null: it was interrupted. Throws CliError where there is no broker from the beginning. */
  async take(worker: string): Promise<TakenRun | null> {
    const path = `/v1/workers/${encodeURIComponent(worker)}/take`
    const body = { owner: hostname(), lease_ms: this.#leaseMs, wait_ms: WAIT_MS }
    while (!this.#stopped.aborted) {
      const late = new AbortController()
      const abort = (): void => late.abort()
      const timer = this.#io.environment.setTimer(WAIT_MS + ANSWER_MS, abort)
      // With `AbortSignal.any`, Node.js 20 would retain memory for every past poll.
      this.#stopped.addEventListener('abort', abort)
      const answer = await this.#ask(path, body, late.signal)
      this.#stopped.removeEventListener('abort', abort)
      timer.cancel()
      if (answer === null) {
        if (!this.#stopped.aborted) await this.#pause()
        continue
      }
      const { run } = rightOf(answer) as { readonly run: TakenRun | null }
      if (run !== null) return run
    }
    return null
  }

  /** Runs a program for a run, and tells what has come of it. Returns that. */
  async work(run: TakenRun, line: string): Promise<string> {
    const path = `/v1/runs/${encodeURIComponent(run.run_id)}`
    const held = { token: run.token }
    const keeper = new LeaseKeeper(this.#io, this.#leaseMs, () => this.#ask(`${path}/renew`, held))
    try {
      const code = await runProgram(this.#io, {
        words: line,
        variables: {
          MILLRACE_RUN_ID: run.run_id,
          MILLRACE_SCHEDULE_ID: run.schedule_id,
          MILLRACE_SCHEDULED_FOR: run.scheduled_for,
          MILLRACE_RUN_ATTEMPT: String(run.attempt),
          MILLRACE_RUN_TOKEN: String(run.token),
        },
        input: run.value ?? '',
        stopped: this.#stopped,
        lost: keeper.lost,
        graceMs: this.#leaseMs * GRACE_SHARE,
      })
      const isDone = code === 0 && !keeper.lost.aborted
      const report = isDone ? held : { ...held, error: `exit code ${code}` }
      // As long as it has the run somebody wants to know.
      for (;;) {
        const told = await this.#ask(`${path}/${isDone ? 'complete' : 'fail'}`, report)
        if (told === null && keeper.isHeld) await this.#pause()
        else if (told === null || told.status === 409) return 'lost'
        else return (rightOf(told) as { readonly state: string }).state
      }
    } finally {
      keeper.close()
    }
  }

  /** Asks a broker. null: none could answer now. */
  async #ask(
    path: string,
    body: object,
    signal = AbortSignal.timeout(ANSWER_MS),
  ): Promise<JsonResponse | null> {
    try {
      const headers = { 'content-type': 'application/json' }
      const response = await this.#http.ask(path, {
        method: 'POST',
        headers,
        body: JSON.stringify(body),
        signal,
      })
      const answer = await this.#http.jsonOf(response)
      this.#hasHeard = true
      return answer.status === 503 ? null : answer
    } catch (error) {
      if (!this.#hasHeard && !signal.aborted) throw error
      return null
    }
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => this.#io.environment.setTimer(AGAIN_MS, resolve))
  }
}

/** Renews the lease of a run, and tells when the run is lost or to be stopped. */
class LeaseKeeper {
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
    this.#timer = this.#later()
  }

  /** Fires when the work is to end at once. */
  get lost(): AbortSignal {
    return this.#lost.signal
  }

  /** Whether the run is still this one's, as far as anybody knows here. */
  get isHeld(): boolean {
    return this.#environment.monotonicMs() - this.#renewedMs < this.#leaseMs * LOST_SHARE
  }

  close(): void {
    this.#isClosed = true
    this.#timer.cancel()
  }

  #later(): Timer {
    return this.#environment.setTimer(this.#leaseMs * RENEW_SHARE, () => void this.#keep())
  }

  async #keep(): Promise<void> {
    const askedMs = this.#environment.monotonicMs()
    const answer = await this.#renew()
    if (this.#isClosed) return
    if (answer?.isOk === true) this.#renewedMs = askedMs
    const isStopping = answer?.isOk === true && (answer.body as { readonly stopping: boolean }).stopping
    if (isStopping || answer?.status === 409 || !this.isHeld) this.#lost.abort()
    else this.#timer = this.#later()
  }
}

/** The `schedule worker` command, of which `command` has the name and the options of all its like. */
export function scheduleWorkerCommand(command: Command, wiring: Wiring): void {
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
        .argParser(parseLength)
        .default(30_000, '30s'),
    )
    .addOption(
      new Option('--count <count>', 'exit after this many schedule runs')
        .argParser(parseCount)
        .default(Number.POSITIVE_INFINITY, 'no limit'),
    )
    .action((worker: string, options: WorkerOptions) =>
      wiring.local(command, (io, json) => scheduleWorker(io, json, worker, options)),
    )
  wiring.details(
    command,
    'The worker executes one schedule run at a time. Start it on several hosts to share the work. If the shell command exits with code 0, the run is complete; any other exit code fails the attempt.',
    "The worker's shell command receives MILLRACE_RUN_ID, MILLRACE_SCHEDULE_ID, MILLRACE_SCHEDULED_FOR, MILLRACE_RUN_ATTEMPT and MILLRACE_RUN_TOKEN in its environment.",
  )
  wiring.example(command, "millrace schedule worker reports --run './make-report'")
}

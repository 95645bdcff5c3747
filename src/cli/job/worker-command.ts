import { once, setMaxListeners } from 'node:events'
import { InvalidArgumentError, Option } from 'commander'
import { HungHandlerError, MillraceError, QueueNotFoundError } from '../../../sdk/javascript/src/errors.ts'
import type { LeasedJob } from '../../../sdk/javascript/src/generated/models.ts'
import type { LeasedJobs } from '../../../sdk/javascript/src/generated/paths.ts'
import { Worker } from '../../../sdk/javascript/src/services/worker.ts'
import { JOB_VALUE_BYTES_MAX, parseObject } from '../../../sdk/javascript/src/transport/encoding.ts'
import { Transport } from '../../../sdk/javascript/src/transport/transport.ts'
import { messageOf } from '../../base/errors.ts'
import { extractRawJson } from '../../base/json-syntax.ts'
import { sleep } from '../../base/timing.ts'
import { CliError, EXIT_FAILED, EXIT_NOT_FOUND, EXIT_UNREACHABLE } from '../common/cli-error.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { isTemporary } from '../common/http/broker-http-error.ts'
import { collectStrings, parseCount, parseDurationMs } from '../common/option-parsers.ts'
import { runChildProcess } from '../common/run-child-process.ts'

interface WorkerOptions {
  readonly run: string
  readonly name?: readonly string[]
  readonly concurrency: number
  readonly lease: number
  readonly count: number
  readonly saveOutput?: boolean
}

/** The fraction of the lease duration between SIGTERM and SIGKILL, after the lease is lost. */
const GRACE_FRACTION = 1 / 8
/** The SDK reports an aborted attempt after 1 s. The command must be dead by then, or it could overlap a retry. */
const GRACE_MS_MAX = 750
/** The time between SIGTERM and SIGKILL when the worker is interrupted. */
const STOP_GRACE_MS = 30_000
/** How much of the end of a failed command's stderr is stored. */
const STDERR_BYTES_MAX = 4_000

async function runWorker(context: HttpContext, queue: string, options: WorkerOptions): Promise<void> {
  const { io, output, http, interruptSignal } = context
  // The worker retries forever, so detect a wrong address first.
  await http
    .POST('/v1/queues/{queue}/reports', { params: { path: { queue } }, body: { reports: [] } })
    .catch((error) => {
      if (!isTemporary(error) || error.exitCode === EXIT_UNREACHABLE) throw error
    })
  const transport = new Transport(http.sdkOptions, io.environment, { parse: parseLeases })
  const worker = new ShellWorker(context, options, interruptSignal())
  output.info(`worker ${queue} is waiting for jobs`)
  try {
    await worker.run(transport, queue)
  } catch (error) {
    if (!(error instanceof MillraceError)) throw error
    throw new CliError(error.message, error instanceof QueueNotFoundError ? EXIT_NOT_FOUND : EXIT_FAILED)
  } finally {
    transport.close()
  }
}

/** Parses a response, and replaces each payload with the text for the shell command's stdin. */
function parseLeases(text: string): object | null {
  const body: Partial<LeasedJobs> | null = parseObject(text)
  if (body?.jobs === undefined) return body
  const texts = extractRawJson(
    Buffer.from(text),
    body.jobs.map((_, index) => ['jobs', index, 'payload']),
  )
  const jobs = body.jobs.map((job, index) =>
    typeof job.payload === 'string' ? job : { ...job, payload: texts[index]?.toString() },
  )
  return { ...body, jobs }
}

/** Executes the jobs of the SDK's worker loop as shell commands. */
class ShellWorker {
  readonly #context: HttpContext
  readonly #options: WorkerOptions
  readonly #interrupted: AbortSignal
  readonly #processes = new Set<Promise<number>>()
  #startedCount = 0

  constructor(context: HttpContext, options: WorkerOptions, interrupted: AbortSignal) {
    this.#context = context
    this.#options = options
    this.#interrupted = interrupted
    setMaxListeners(0, interrupted)
  }

  /** Works until an interrupt or `--count`, and waits for all commands. Rejects if the SDK's worker fails. */
  async run(transport: Transport, queue: string): Promise<void> {
    if (this.#interrupted.aborted) return
    const { io, output } = this.#context
    const { name: names } = this.#options
    const stopTaking = () => void worker.stop({ timeoutMs: Number.POSITIVE_INFINITY })
    const handle = (job: LeasedJob, lost: AbortSignal) => {
      if (++this.#startedCount >= this.#options.count) stopTaking()
      return this.#execute(job, lost)
    }
    const worker: Worker = new Worker(
      transport,
      queue,
      names ? Object.fromEntries(names.map((name) => [name, handle])) : handle,
      {
        concurrency: Math.min(this.#options.concurrency, this.#options.count),
        leaseMs: this.#options.lease,
        onError: (error) =>
          io.log(messageOf(error) + (error instanceof HungHandlerError ? '' : '; retrying')),
        onOutcome({ id }, state, error) {
          const note = state === 'completed' && error ? ' without its output, which could not be stored' : ''
          void output.status({ id, state }, `${id} ${state}${note}`)
        },
      },
      () => {},
    )
    const onInterrupt = async (): Promise<void> => {
      stopTaking()
      await Promise.allSettled(this.#processes)
      await worker.stop({ timeoutMs: 0 })
    }
    this.#interrupted.addEventListener('abort', onInterrupt)
    try {
      await worker.done
    } finally {
      this.#interrupted.removeEventListener('abort', onInterrupt)
      await Promise.allSettled(this.#processes)
    }
  }

  async #execute(job: LeasedJob, lost: AbortSignal): Promise<string | undefined> {
    const { run: command, lease, saveOutput } = this.#options
    const { io } = this.#context
    const graceMs = Math.min(lease * GRACE_FRACTION, GRACE_MS_MAX)
    let stdout = ''
    const collect = (text: string): void => {
      if (stdout.length <= JOB_VALUE_BYTES_MAX) stdout += text
    }
    let stderr = Buffer.alloc(0)
    const exited = runChildProcess(io, {
      command,
      variables: variablesOf(job),
      input: String(job.payload),
      ...(saveOutput && { onOutput: collect }),
      onErrorOutput(bytes) {
        stderr = Buffer.concat([stderr, bytes]).subarray(-STDERR_BYTES_MAX)
      },
      stopped: this.#interrupted,
      lost,
      graceMs,
      stopGraceMs: STOP_GRACE_MS,
    })
    this.#processes.add(exited)
    // After SIGKILL the command can do no more work, so the SDK need not wait for its exit.
    const killed = once(lost, 'abort').then(() => sleep(io.environment, graceMs))
    const code = await Promise.race([exited.finally(() => this.#processes.delete(exited)), killed])
    if (code === 0) return saveOutput ? stdout.trimEnd() : undefined
    // An interrupt must not use an attempt, so wait until the stopping worker has released the job.
    if (this.#interrupted.aborted && !lost.aborted) await once(lost, 'abort')
    lost.throwIfAborted()
    throw commandError(Number(code), String(stderr).trim())
  }
}

/** Creates an error whose type is the exit code, whose message is the last line of stderr, and whose stack is stderr. */
function commandError(code: number, stderr: string): Error {
  return Object.assign(new Error(stderr.split('\n').at(-1)), { name: `exit code ${code}`, stack: stderr })
}

function variablesOf({
  id,
  name = '',
  attempt,
  token,
  traceparent,
  tracestate = '',
  ...run
}: LeasedJob): Record<string, string> {
  return {
    MILLRACE_JOB_ID: id,
    MILLRACE_JOB_NAME: name,
    MILLRACE_JOB_ATTEMPT: String(attempt),
    MILLRACE_JOB_MAX_ATTEMPTS: String(run.maxAttempts),
    MILLRACE_JOB_ENQUEUED_AT: run.enqueuedAt,
    MILLRACE_JOB_TOKEN: String(token),
    ...(traceparent !== undefined && { TRACEPARENT: traceparent, TRACESTATE: tracestate }),
    ...(run.scheduleId !== undefined && {
      MILLRACE_SCHEDULE_ID: run.scheduleId,
      MILLRACE_SCHEDULED_FOR: run.scheduledFor!,
    }),
  }
}

/** Defines the options, help and action of `job worker`. */
export function defineWorkerCommand(command: CliCommand): void {
  command
    .description('start a worker that executes jobs with a shell command')
    .requiredOption('--run <command>', 'shell command to execute for each job')
    .option(
      '--name <name>',
      "take only jobs with this name, or '' for none; repeatable (default: all jobs)",
      collectStrings,
    )
    .option('--concurrency <count>', 'maximum number of commands that run at the same time', parseCount, 1)
    .option('--save-output', "store the command's stdout as the job's result (up to 16 MiB by default)")
    .addOption(
      new Option(
        '--lease <duration>',
        'time after which another worker can retry the work if this one crashes',
      )
        .argParser(parseLeaseMs)
        .default(30_000, '30s'),
    )
    .addOption(
      new Option('--count <count>', 'exit after this many jobs')
        .argParser(parseCount)
        .default(Number.POSITIVE_INFINITY, 'no limit'),
    )
    .httpAction(runWorker)
    .details(
      'Start the worker on several hosts to share the work. Exit code 0 completes the work, and any other code fails the attempt. The error type is then "exit code N", and the last 4,000 bytes of stderr are stored as the stack.',
      "If a job is cancelled, times out or loses its lease, the command's process group receives SIGTERM, and SIGKILL within a second. If you interrupt the worker, SIGKILL follows after 30 s, and unfinished work returns to the queue.",
      'The shell command reads the JSON payload of the job from stdin. A string payload arrives without quotes.',
      'Its environment has MILLRACE_JOB_ID, MILLRACE_JOB_NAME, MILLRACE_JOB_ATTEMPT, MILLRACE_JOB_MAX_ATTEMPTS, MILLRACE_JOB_ENQUEUED_AT and MILLRACE_JOB_TOKEN. A job of a schedule also sets MILLRACE_SCHEDULE_ID and MILLRACE_SCHEDULED_FOR. A job with a trace context sets TRACEPARENT and TRACESTATE.',
    )
    .examples("millrace job worker emails --run './send-email' --concurrency 4")
}

function parseLeaseMs(text: string): number {
  const leaseMs = parseDurationMs(text)
  if (leaseMs < 1_000 || leaseMs > 86_400_000)
    throw new InvalidArgumentError('expected a duration from 1s to 24h.')
  return leaseMs
}

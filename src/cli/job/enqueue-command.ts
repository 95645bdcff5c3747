import { scopedKey } from '../../../sdk/javascript/src/transport/encoding.ts'
import { isJson } from '../../base/json-syntax.ts'
import { usageError } from '../common/cli-error.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { readTextLines } from '../common/io/split-lines.ts'
import { collectStrings, parseDurationMs, parseInteger } from '../common/option-parsers.ts'
import { type RetryOptions, toRetry, withRetryOptions } from './retry-options.ts'

interface EnqueueOptions extends RetryOptions {
  readonly name?: string
  readonly text?: boolean
  readonly delay?: number
  readonly runAt?: string
  readonly priority?: number
  readonly deduplicationId?: string
  readonly debounce?: boolean
  readonly idempotencyKey?: string
  readonly timeout?: number
  readonly group?: string
  readonly dependsOn?: readonly string[]
}

const BATCH_JOBS_MAX = 1_000
const NOT_JSON = 'is not valid JSON (use --text to enqueue it as a string)'

/** Returns a job as JSON text that contains the payload unchanged, or null if the payload is not JSON. */
function formatJob(payload: string, options: EnqueueOptions): string | null {
  const { text, name, delay = 0, priority, deduplicationId, debounce, timeout, group, dependsOn } = options
  if (!text && !isJson(Buffer.from(payload))) return null
  const settings = JSON.stringify({
    name,
    delay_ms: delay,
    run_at: options.runAt,
    priority,
    deduplication_id: deduplicationId,
    debounce,
    retry: toRetry(options),
    timeout_ms: timeout,
    group,
    depends_on: dependsOn,
  })
  return `{"payload":${text ? JSON.stringify(payload) : payload},${settings.slice(1)}`
}

async function enqueueBatch(
  { output, http }: HttpContext,
  queue: string,
  jobs: readonly string[],
  { debounce: debounces, idempotencyKey }: EnqueueOptions = {},
): Promise<void> {
  if (jobs.length === 0) return
  const { data } = await http.POST('/v1/queues/{queue}/job-batches', {
    params: { path: { queue }, header: { 'Idempotency-Key': scopedKey('job', queue, idempotencyKey) } },
    body: { jobs: [] },
    bodySerializer: () => `{"jobs":[${jobs.join()}]}`,
  })
  for (const job of data.jobs) {
    if (job.duplicate && debounces) output.info(`replaced job ${job.id}`)
    else if (job.duplicate)
      output.info(`no job was added, because job ${job.id} has the same deduplication ID`)
    await output.data(job, job.id)
  }
}

/** Enqueues one job per line of stdin. Each chunk of input is sent at once, so a slow pipe delays no job. */
async function enqueueLines(context: HttpContext, queue: string, options: EnqueueOptions): Promise<void> {
  const { io } = context
  if ((options.deduplicationId ?? options.idempotencyKey) !== undefined) {
    const flag = options.deduplicationId === undefined ? '--idempotency-key' : '--deduplication-id'
    throw usageError(`${flag} identifies one job: pass its payload as an argument`)
  }
  if (io.isInteractive) io.log('enter one payload per line, and press Ctrl-D to finish')
  const pending: string[] = []
  let lineNumber = 0
  let firstPendingLine = 0
  const flush = () =>
    enqueueBatch(context, queue, pending.splice(0)).catch((error: unknown) => {
      if (firstPendingLine > 1) io.log(`the lines before line ${firstPendingLine} were enqueued`)
      throw error
    })
  async function* chunks(): AsyncGenerator<Buffer> {
    for await (const chunk of io.input()) {
      yield chunk
      await flush()
    }
  }
  for await (const line of readTextLines(chunks(), 'stdin')) {
    lineNumber++
    if (line.trim() === '') continue
    const job = formatJob(line, options)
    if (job === null || pending.length === BATCH_JOBS_MAX) await flush()
    if (job === null) throw usageError(`line ${lineNumber} ${NOT_JSON}; any earlier lines were enqueued`)
    if (pending.push(job) === 1) firstPendingLine = lineNumber
  }
  await flush()
}

async function jobEnqueue(
  context: HttpContext,
  queue: string,
  payload: string | undefined,
  options: EnqueueOptions,
): Promise<void> {
  if (options.debounce && options.deduplicationId === undefined)
    throw usageError('--debounce requires --deduplication-id')
  if (options.idempotencyKey === '') throw usageError('--idempotency-key cannot be empty')
  if (payload === undefined) return enqueueLines(context, queue, options)
  const job = formatJob(payload, options)
  if (job === null) throw usageError(`the payload ${NOT_JSON}`)
  await enqueueBatch(context, queue, [job], options)
}

/** Defines the options, help and action of `job enqueue` on a subcommand that the caller created. */
export function defineJobEnqueueCommand(command: CliCommand): void {
  command
    .description('add jobs to a queue and print their IDs')
    .option('--name <name>', 'kind of job, by which a worker selects its handler')
    .option('--text', 'treat each payload as a string instead of JSON')
    .option('--delay <duration>', 'time before a worker can take the job', parseDurationMs)
    .option('--run-at <time>', 'time when a worker can take the job, such as 2027-01-31T09:00:00Z')
    .option('--priority <number>', 'priority from -255 to 255; higher runs first (default: 0)', parseInteger)
    .option('--deduplication-id <id>', 'add no job if an unfinished job has this ID')
    .option(
      '--idempotency-key <key>',
      'make retries safe: for 24 hours, a repeated command with this key adds no job',
    )
    .option('--debounce', 'replace the job with this deduplication ID, or run after it if it is running')
    .option('--timeout <duration>', "time limit of each attempt (default: the queue's)", parseDurationMs)
    .option('--group <key>', "group of the job, such as a customer, for the queue's group limits")
    .option(
      '--depends-on <id>',
      'wait until this job of the same queue completes; repeatable',
      collectStrings,
    )
  withRetryOptions(command, 'job')
    .httpAction(jobEnqueue)
    .details(
      'The payload is any JSON value. If you omit it, each line of stdin that is not blank becomes one job.',
    )
    .examples(
      `millrace job enqueue emails '{"to":"ann@example.com"}' --delay 10m`,
      'millrace job enqueue search 7 --name reindex --deduplication-id page:7 --debounce --delay 30s',
      'ls | millrace job enqueue thumbnails --text',
    )
}

import type { BulkJobAction, BulkJobResult } from '../../../sdk/javascript/src/generated/paths.ts'
import { type Fence, Transport } from '../../../sdk/javascript/src/transport/transport.ts'
import { usageError } from '../common/cli-error.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { HttpOptions } from '../common/http/broker-http-client.ts'
import { withLockOptions } from '../common/http/http-options.ts'
import { confirm } from '../common/io/confirm.ts'
import { formatCount } from '../common/io/format-quantities.ts'
import { ProgressBar } from '../common/io/progress-bar.ts'
import { jobList } from './inspect-commands.ts'
import { type JobFilterOptions, toJobFilter, withJobFilterOptions } from './job-filter.ts'

type BulkRequest = ReturnType<typeof toJobFilter> & Pick<BulkJobAction, 'action' | 'dry_run' | 'selection'>
type Action = BulkJobAction['action']

interface ChangeOptions extends JobFilterOptions, HttpOptions {
  readonly all?: boolean
  readonly yes?: boolean
}

const PAST_TENSES = { retry: 'retried', cancel: 'cancelled', promote: 'promoted', delete: 'deleted' }
/** A step of a bulk action is retried for long enough to outlast a failover or the restart of a broker. */
const STEP_TIMEOUTS = { requestTimeoutMs: 15_000, retryTimeoutMs: 300_000 }
/** The number of jobs that the dry run of a deletion lists. */
const PREVIEW_JOBS = 20

async function changeJob({ output, http }: HttpContext, action: Action, queue: string, id: string) {
  const params = { path: { queue, id } }
  const { data } = await (action === 'delete'
    ? http.DELETE('/v1/queues/{queue}/jobs/{id}', { params })
    : http.POST(`/v1/queues/{queue}/jobs/{id}/${action}`, { params }))
  const state = data.stopping ? 'stopping' : data.state
  await output.status(data, action === 'delete' ? `deleted job ${id}` : `job ${id} is ${state}`)
}

/** Prints how many jobs match, asks for confirmation on a terminal, and then changes them. */
async function changeMatches(context: HttpContext, action: Action, queue: string, options: ChangeOptions) {
  const { io, json, output, http } = context
  const { lock: name, token, yes } = options
  if ((name === undefined) !== (token === undefined))
    throw usageError('--lock and --token require each other')
  const request: BulkRequest = { action, ...toJobFilter(options, io.environment.wallMs()) }
  // The steps are retried for minutes, so detect a wrong address first.
  await http.selectBroker()
  // A deduplication ID is as specific as a job ID, and counting would need the permission to read.
  const isBulk = options.deduplicationId === undefined
  const mustConfirm = isBulk && !yes && (io.isInteractive || action === 'delete')
  if (mustConfirm || (isBulk && !json)) {
    const { selection, ...count } = await runSteps(context, queue, { ...request, dry_run: true })
    if (selection !== undefined) request.selection = selection
    if (count.changed === 0) return output.status(count, formatTotal(action, count))
    io.log(`found ${formatCount(count.changed, 'job')} to ${action}`)
  }
  if (mustConfirm) {
    if (action === 'delete') await jobList(context, queue, { ...options, count: PREVIEW_JOBS })
    if (!io.isInteractive) return io.log('dry run: pass --yes to delete all selected jobs')
    await confirm(io, 'no job was changed')
  }
  const total = await runSteps(
    context,
    queue,
    request,
    name === undefined ? undefined : { name, token: token! },
  )
  await output.status(total, formatTotal(action, total))
}

function formatTotal(
  action: Action,
  { changed, skipped }: Pick<BulkJobResult, 'changed' | 'skipped'>,
): string {
  const others = skipped === 0 ? '' : `; skipped ${skipped} whose state does not allow it`
  return `${PAST_TENSES[action]} ${formatCount(changed, 'job')}${others}`
}

/** Runs a bulk action. The transport repeats a step with the same Idempotency-Key, so no job changes twice. */
async function runSteps({ io, http }: HttpContext, queue: string, request: BulkRequest, fence?: Fence) {
  const { action, dry_run: isDryRun } = request
  const transport = new Transport({ ...http.sdkOptions, ...STEP_TIMEOUTS }, io.environment)
  const progress = new ProgressBar(io, action)
  const total: Pick<BulkJobResult, 'changed' | 'skipped' | 'selection'> = { changed: 0, skipped: 0 }
  const summary = () => `${PAST_TENSES[action]} ${formatCount(total.changed, 'job')}`
  let scanCount: number | undefined
  try {
    for (let cursor: string | null = ''; cursor !== null; ) {
      const step: BulkJobResult = await transport.call(
        'post',
        '/v1/queues/{queue}/job-actions',
        { path: { queue }, body: { ...request, cursor } },
        { fence },
      )
      total.changed += step.changed
      total.skipped += step.skipped
      if (step.selection !== undefined) total.selection ??= step.selection
      scanCount ??= step.changed + step.skipped + step.remaining
      if (!isDryRun) progress.update(Math.max(0, scanCount - step.remaining), scanCount, summary())
      cursor = step.next
    }
  } catch (error) {
    if (total.changed > 0 && !isDryRun)
      io.log(`${summary()} or more before the error; other jobs may still match`)
    throw http.explain(error)
  } finally {
    progress.clear()
    transport.close()
  }
  return total
}

/** Defines the options and action of a command that changes jobs, selected by ID or by filter. */
export function defineJobChangeCommand(command: CliCommand, action: Action): CliCommand {
  return withJobFilterOptions(withLockOptions(command))
    .option('--all', `select all ${action === 'retry' ? 'failed ' : ''}jobs of the queue`)
    .option('--yes', `${action} the selected jobs without a confirmation prompt`)
    .httpAction(async (context: HttpContext, queue: string, ids: string[], options: ChangeOptions) => {
      const hasFilter = Object.values(toJobFilter(options, 0)).some((value) => value !== undefined)
      if ([ids.length > 0, hasFilter, options.all].filter(Boolean).length !== 1)
        throw usageError(
          `select the jobs to ${action} in queue ${queue} in one way: by IDs after the queue's name, by filters such as --state, or with --all`,
        )
      if (ids.length > 0) for (const id of ids) await changeJob(context, action, queue, id)
      else await changeMatches(context, action, queue, options)
    })
    .details(
      'Select jobs by ID, by filters or with --all. Without a job ID or a deduplication ID, the command first counts the jobs, and asks for confirmation on a terminal. It then changes those of the counted jobs that still match. It shows its progress, and retries for up to 5 minutes if no broker is available.',
    )
}

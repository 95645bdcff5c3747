import type { BulkJobAction, BulkJobResult } from '../../../sdk/javascript/src/generated/paths.ts'
import { Transport } from '../../../sdk/javascript/src/transport/transport.ts'
import { usageError } from '../common/cli-error.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { HttpOptions } from '../common/http/broker-http-client.ts'
import { withLockOptions } from '../common/http/http-options.ts'
import { formatCount } from '../common/io/format-quantities.ts'
import { ProgressBar } from '../common/io/progress-bar.ts'
import { jobList } from './inspect-commands.ts'
import { type JobFilterOptions, toJobFilter, withJobFilterOptions } from './job-filter.ts'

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

/** Runs a bulk action. The transport repeats a step with the same Idempotency-Key, so no job changes twice. */
async function changeMatches(context: HttpContext, action: Action, queue: string, options: ChangeOptions) {
  const { io, output, http } = context
  const { lock: name, token } = options
  if ((name === undefined) !== (token === undefined))
    throw usageError('--lock and --token require each other')
  const policy = { fence: name === undefined ? undefined : { name, token: token! } }
  const filter = toJobFilter(options, io.environment.wallMs())
  // The steps are retried for minutes, so detect a wrong address first.
  await http.selectBroker()
  const transport = new Transport({ ...http.sdkOptions, ...STEP_TIMEOUTS }, io.environment)
  const progress = new ProgressBar(io, action)
  const total = { changed: 0, skipped: 0 }
  const summary = () => `${PAST_TENSES[action]} ${formatCount(total.changed, 'job')}`
  let scanCount: number | undefined
  try {
    for (let cursor: string | null = ''; cursor !== null; ) {
      const step: BulkJobResult = await transport.call(
        'post',
        '/v1/queues/{queue}/job-actions',
        { path: { queue }, body: { action, ...filter, cursor } },
        policy,
      )
      total.changed += step.changed
      total.skipped += step.skipped
      scanCount ??= step.changed + step.skipped + step.remaining
      progress.update(Math.max(0, scanCount - step.remaining), scanCount, summary())
      cursor = step.next
    }
  } catch (error) {
    if (total.changed > 0) io.log(`${summary()} or more before the error; other jobs may still match`)
    throw http.explain(error)
  } finally {
    progress.clear()
    transport.close()
  }
  const skipped = total.skipped === 0 ? '' : `; skipped ${total.skipped} whose state does not allow it`
  await output.status(total, `${summary()}${skipped}`)
}

/** Defines the options and action of a command that changes jobs, selected by ID or by filter. */
export function defineJobChangeCommand(command: CliCommand, action: Action): CliCommand {
  withJobFilterOptions(withLockOptions(command)).option('--all', 'select all jobs of the queue')
  if (action === 'delete') command.option('--yes', 'delete the jobs that a filter or --all selects')
  return command
    .httpAction(async (context: HttpContext, queue: string, ids: string[], options: ChangeOptions) => {
      const hasFilter = Object.values(toJobFilter(options, 0)).some((value) => value !== undefined)
      if ([ids.length > 0, hasFilter, options.all].filter(Boolean).length !== 1)
        throw usageError(
          `select the jobs to ${action} in one way: by ID, by filters such as --state, or with --all`,
        )
      if (ids.length > 0) for (const id of ids) await changeJob(context, action, queue, id)
      else if (action !== 'delete' || options.yes) await changeMatches(context, action, queue, options)
      else {
        await jobList(context, queue, { ...options, count: PREVIEW_JOBS })
        context.io.log('dry run: pass --yes to delete all selected jobs')
      }
    })
    .details(
      'Select jobs by ID, by filters or with --all. Without IDs, the command shows its progress, retries for up to 5 minutes if no broker is available, and ignores jobs that are enqueued after it started.',
    )
}

import type { JobRateLimit, Queue, QueueSettings } from '../../../sdk/javascript/src/generated/paths.ts'
import { JOB_STATES } from '../../extensions/jobs/state/job-commands.ts'
import { describeJobLoss } from '../../kafka-client/admin/job-retention-loss.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { hasHttpStatus, nullIfNotFound } from '../common/http/broker-http-error.ts'
import { countOption, fetchPages, type ListOptions } from '../common/http/fetch-pages.ts'
import { withHttpOption, withLockOptions } from '../common/http/http-options.ts'
import {
  type DefinitionOptions,
  saveDefinition,
  withDefinitionOptions,
} from '../common/http/save-definition.ts'
import { confirmDeletion } from '../common/io/confirm.ts'
import { formatFields } from '../common/io/output.ts'
import { parseCount, parseDurationMs, parseNonNegative, parseRateLimit } from '../common/option-parsers.ts'
import { formatDuration } from '../common/time-arguments.ts'
import { type RetryOptions, toRetry, withRetryOptions } from './retry-options.ts'

interface SetOptions extends RetryOptions, DefinitionOptions {
  readonly timeout?: number
  readonly concurrency?: number
  readonly rateLimit?: JobRateLimit
  readonly groupConcurrency?: number
  readonly groupRateLimit?: JobRateLimit
  readonly deadLetter?: string
  readonly retention?: number
  readonly retentionJobs?: number
  readonly failedRetention?: number
  readonly failedRetentionJobs?: number
  readonly deduplicationWindow?: number
  readonly yes?: true
}

async function queueSet(
  { io, output, http }: HttpContext,
  queue: string,
  options: SetOptions,
): Promise<void> {
  const changes = {
    retry: toRetry(options),
    timeout_ms: options.timeout,
    concurrency: options.concurrency,
    rate_limit: options.rateLimit,
    group_concurrency: options.groupConcurrency,
    group_rate_limit: options.groupRateLimit,
    dead_letter: options.deadLetter,
    retention_ms: options.retention,
    retention_jobs: options.retentionJobs,
    failed_retention_ms: options.failedRetention,
    failed_retention_jobs: options.failedRetentionJobs,
    deduplication_window_ms: options.deduplicationWindow,
  }
  const path = { queue }
  const read = () => http.GET('/v1/queues/{queue}', { params: { path } })
  const list = (query: object) => http.GET('/v1/queues/{queue}/jobs', { params: { path, query } })
  const { data, response } = await saveDefinition(options, {
    read,
    async write(body: QueueSettings, header) {
      // The queue may be new, and --replace needs no permission to read it.
      const stored = options.yes
        ? null
        : await read().catch((error) => (hasHttpStatus(error, 403) ? null : nullIfNotFound(error)))
      const loss = stored && (await describeJobLoss(stored.data, body, io.environment.wallMs(), list))
      if (loss) await confirmDeletion(io, loss)
      return http.PUT('/v1/queues/{queue}', { params: { path, header }, body })
    },
    changes: () => changes,
  })
  await output.status(data, `${response.status === 201 ? 'created' : 'updated'} queue ${queue}`)
}

async function queueList({ output, http }: HttpContext, { prefix, count }: ListOptions): Promise<void> {
  const { items, hasMore } = await fetchPages('queues', count, (page) =>
    http.GET('/v1/queues', { params: { query: { prefix, ...page } } }),
  )
  await output.list(items, {
    hasMore,
    empty: 'no queues',
    columns: [
      { title: 'NAME', name: true, value: (queue) => queue.name },
      ...JOB_STATES.map((state) => ({
        title: state.toUpperCase(),
        numeric: true,
        value: (queue: Queue) => queue.counts[state],
      })),
      {
        title: 'UNHANDLED',
        numeric: true,
        isHidden: items.every((queue) => queue.status.unhandled === 0),
        value: (queue) => queue.status.unhandled,
      },
      { title: 'WORKERS', numeric: true, value: (queue) => queue.status.workers },
      { title: 'STATUS', name: true, value: statusOf },
    ],
  })
}

function statusOf({ status }: Queue): string {
  if (status.paused) return 'paused'
  if (status.stalled) return 'stalled'
  return status.recently_failed > 0 ? 'failing' : 'ok'
}

async function queueDescribe({ output, http }: HttpContext, queues: readonly string[]): Promise<void> {
  for (const queue of queues) {
    const { data } = await http.GET('/v1/queues/{queue}', { params: { path: { queue } } })
    const { name, counts, status, ...settings } = data
    const { workers, oldest_waiting_ms: ageMs } = status
    const health = {
      status: statusOf(data),
      workers,
      unhandled: status.unhandled,
      oldest_waiting: ageMs === null ? '-' : formatDuration(ageMs),
    }
    await output.data(data, formatFields(name, { ...settings, ...health, ...counts }))
  }
}

function pauseOrResume(action: 'pause' | 'resume') {
  return async ({ output, http }: HttpContext, queues: readonly string[]): Promise<void> => {
    for (const queue of queues) {
      const { data } = await http.POST(`/v1/queues/{queue}/${action}`, { params: { path: { queue } } })
      await output.status(data, `${action}d queue ${queue}`)
    }
  }
}

async function queueDelete({ io, output, http }: HttpContext, queues: readonly string[]): Promise<void> {
  for (const queue of queues) {
    const { data } = await http.DELETE('/v1/queues/{queue}', { params: { path: { queue } } })
    await output.status(data, `deleted queue ${queue}`)
    // The queue is gone, so an outage of the scheduler must not fail the command. `cluster health` warns too.
    const page = await http
      .GET('/v1/schedules', { params: { query: { queue, limit: 10 } } })
      .catch(() => null)
    if (!page?.data.schedules.length) continue
    const ids =
      page.data.schedules.map(({ id }) => id).join(', ') + (page.data.next === null ? '' : ' and more')
    io.log(
      `warning: these schedules target queue ${queue}, and are blocked until you create it again: ${ids}`,
    )
  }
}

/** Parses `N/WINDOW`, such as `100/1m` or `100/m`. The broker validates the window. */
function defineQueueSetCommand(command: CliCommand): void {
  withRetryOptions(command, 'queue')
    .description('create a job queue, or change its settings')
    .option('--timeout <duration>', 'time limit of each attempt (default: none)', parseDurationMs)
    .option('--concurrency <count>', 'maximum number of running jobs, across all workers', parseCount)
    .option(
      '--rate-limit <n/window>',
      'maximum attempts that start per window, such as 100/1m',
      parseRateLimit,
    )
    .option('--group-concurrency <count>', 'maximum number of running jobs of each group', parseCount)
    .option('--group-rate-limit <n/window>', 'maximum attempts of each group per window', parseRateLimit)
    .option('--dead-letter <topic>', 'existing dead-letter topic for jobs that fail permanently')
    .option(
      '--retention <duration>',
      'how long to keep a completed or cancelled job (default: 7d)',
      parseDurationMs,
    )
    .option(
      '--retention-jobs <count>',
      'maximum number of completed jobs to keep, and of cancelled jobs (default: 10000)',
      parseNonNegative,
    )
    .option(
      '--failed-retention <duration>',
      'how long to keep a failed job (default: until it is retried or deleted)',
      parseDurationMs,
    )
    .option(
      '--failed-retention-jobs <count>',
      'maximum number of failed jobs to keep (default: no limit)',
      parseNonNegative,
    )
    .option(
      '--deduplication-window <duration>',
      'time from the enqueue during which a finished job keeps its deduplication ID (default: 0)',
      parseDurationMs,
    )
  withDefinitionOptions(command)
    .option('--yes', 'apply a change of retention that deletes jobs without a confirmation prompt')
    .httpAction(queueSet)
    .details('An existing queue keeps its jobs, and stays paused if it was.')
    .examples(
      'millrace queue set emails --attempts 5 --dead-letter emails.dlq',
      'millrace queue set exports --timeout 10m --rate-limit 100/1m --group-concurrency 2',
    )
}

/** Registers the `queue` command and its subcommands. */
export function addQueueCommands(program: CliCommand): void {
  const group = program.command('queue').description('manage job queues')
  const command = (usage: string): CliCommand => withHttpOption(group.command(usage))
  defineQueueSetCommand(withLockOptions(command('set <name>')))
  command('list')
    .alias('ls')
    .description('list job queues with their job counts, workers and status')
    .option('--prefix <text>', 'list only queues whose name starts with this prefix', '')
    .addOption(countOption('queues'))
    .httpAction(queueList)
    .details(
      'The status is the first that applies: paused, stalled (jobs wait, but none starts), failing (jobs failed in the last hour) or ok.',
    )
    .examples('millrace queue list')
  command('describe <name...>')
    .alias('get')
    .alias('show')
    .description('show the settings, status and job counts of queues')
    .httpAction(queueDescribe)
    .details('"unhandled" counts the waiting jobs whose name none of the workers has a handler for.')
    .examples('millrace queue describe emails')
  withLockOptions(command('pause <name...>'))
    .description('stop starting the jobs of queues; running ones continue')
    .httpAction(pauseOrResume('pause'))
    .examples('millrace queue pause emails')
  withLockOptions(command('resume <name...>'))
    .description('resume paused queues')
    .httpAction(pauseOrResume('resume'))
    .examples('millrace queue resume emails')
  withLockOptions(command('delete <name...>'))
    .description('delete job queues with all their jobs')
    .httpAction(queueDelete)
    .examples('millrace queue delete emails')
}

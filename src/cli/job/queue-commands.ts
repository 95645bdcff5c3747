import type { Queue } from '../../../sdk/javascript/src/generated/paths.ts'
import { JOB_STATES } from '../../extensions/jobs/state/job-commands.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { fetchPages, type ListOptions } from '../common/http/fetch-pages.ts'
import { withHttpOption, withLockOptions } from '../common/http/http-options.ts'
import { formatFields } from '../common/io/output.ts'
import { parseCount, parseDurationMs } from '../common/option-parsers.ts'

interface SetOptions {
  readonly attempts?: number
  readonly retryDelay?: number
  readonly retryDelayMax?: number
  readonly deadLetter?: string
  readonly retention?: number
  readonly retentionJobs?: number
  readonly deduplicationWindow?: number
}

async function queueSet({ output, http }: HttpContext, queue: string, options: SetOptions): Promise<void> {
  const retry = {
    attempts: options.attempts,
    delay_ms: options.retryDelay,
    delay_max_ms: options.retryDelayMax,
  }
  const body = {
    retry: Object.values(retry).some((value) => value !== undefined) ? retry : undefined,
    dead_letter: options.deadLetter,
    retention_ms: options.retention,
    retention_jobs: options.retentionJobs,
    deduplication_window_ms: options.deduplicationWindow,
  }
  const { data, response } = await http.PUT('/v1/queues/{queue}', { params: { path: { queue } }, body })
  await output.status(data, `${response.status === 201 ? 'created' : 'updated'} queue ${queue}`)
}

async function queueList({ io, output, http }: HttpContext, { prefix, count }: ListOptions): Promise<void> {
  const { items, hasMore } = await fetchPages('queues', count, (page) =>
    http.GET('/v1/queues', { params: { query: { prefix, ...page } } }),
  )
  await output.list(items, {
    empty: 'no queues',
    columns: [
      { title: 'NAME', name: true, value: (queue) => queue.name },
      ...JOB_STATES.map((state) => ({
        title: state.toUpperCase(),
        numeric: true,
        value: (queue: Queue) => queue.counts[state],
      })),
    ],
  })
  if (hasMore) io.log(`showing the first ${count} queues; use --count to show more`)
}

async function queueGet({ output, http }: HttpContext, queues: readonly string[]): Promise<void> {
  for (const queue of queues) {
    const { data } = await http.GET('/v1/queues/{queue}', { params: { path: { queue } } })
    const { name, counts, ...settings } = data
    await output.data(data, formatFields(name, { ...settings, ...counts }))
  }
}

async function queueDelete({ output, http }: HttpContext, queues: readonly string[]): Promise<void> {
  for (const queue of queues) {
    const { data } = await http.DELETE('/v1/queues/{queue}', { params: { path: { queue } } })
    await output.status(data, `deleted queue ${queue}`)
  }
}

/** Registers the `queue` command and its subcommands. */
export function addQueueCommands(program: CliCommand): void {
  const group = program.command('queue').description('manage job queues')
  const command = (usage: string): CliCommand => withHttpOption(group.command(usage))
  withLockOptions(command('set <name>'))
    .description('create a job queue, or replace its settings')
    .option(
      '--attempts <count>',
      'maximum number of attempts per job, including the first (default: 3)',
      parseCount,
    )
    .option(
      '--retry-delay <duration>',
      'delay before the first retry of a job; doubles with each retry (default: 10s)',
      parseDurationMs,
    )
    .option('--retry-delay-max <duration>', 'maximum delay between retries (default: 1h)', parseDurationMs)
    .option('--dead-letter <topic>', 'existing dead-letter topic for jobs that fail permanently')
    .option('--retention <duration>', 'how long to keep a finished job (default: 7d)', parseDurationMs)
    .option(
      '--retention-jobs <count>',
      'maximum number of finished jobs to keep per state (default: 10000)',
      parseCount,
    )
    .option(
      '--deduplication-window <duration>',
      "minimum time for which a job's deduplication ID is remembered (default: 5m)",
      parseDurationMs,
    )
    .httpAction(queueSet)
    .details('An existing queue keeps its jobs. Settings that you omit return to their defaults.')
    .examples('millrace queue set emails --attempts 5 --dead-letter emails.dlq')
  command('list')
    .alias('ls')
    .description('list job queues with their job counts by state')
    .option('--prefix <text>', 'list only queues whose name starts with this prefix', '')
    .option('--count <count>', 'maximum number of queues to list', parseCount, 100)
    .httpAction(queueList)
    .examples('millrace queue list')
  command('get <name...>')
    .alias('show')
    .description('show the settings and job counts of queues')
    .httpAction(queueGet)
    .examples('millrace queue get emails')
  withLockOptions(command('delete <name...>'))
    .description('delete job queues with all their jobs')
    .httpAction(queueDelete)
    .examples('millrace queue delete emails')
}

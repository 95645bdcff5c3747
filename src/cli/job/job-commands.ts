import type { Job } from '../../../sdk/javascript/src/generated/paths.ts'
import { extractRawJson } from '../../base/json-syntax.ts'
import { JOB_STATES } from '../../extensions/jobs/state/job-commands.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { fetchPages } from '../common/http/fetch-pages.ts'
import { withHttpOption, withLockOptions } from '../common/http/http-options.ts'
import { formatFields } from '../common/io/output.ts'
import { parseCount } from '../common/option-parsers.ts'
import { defineJobEnqueueCommand } from './enqueue-command.ts'
import { defineWorkerCommand } from './worker-command.ts'

async function jobList(
  { io, output, http }: HttpContext,
  queue: string,
  { count, state }: { count: number; state?: Job['state'] },
): Promise<void> {
  const { items, hasMore } = await fetchPages('jobs', count, (page) =>
    http.GET('/v1/queues/{queue}/jobs', { params: { path: { queue }, query: { state, ...page } } }),
  )
  await output.list(items, {
    empty: 'no jobs',
    columns: [
      { title: 'ID', name: true, value: (job) => job.id },
      { title: 'STATE', value: (job) => job.state },
      { title: 'PRIORITY', numeric: true, value: (job) => job.priority },
      { title: 'ATTEMPTS', numeric: true, value: (job) => job.attempt },
      { title: 'ENQUEUED-AT', value: (job) => job.enqueued_at },
    ],
  })
  if (hasMore) io.log(`showing the first ${count} jobs; use --count to show more`)
}

async function jobGet({ io, json, http }: HttpContext, queue: string, ids: readonly string[]): Promise<void> {
  for (const id of ids) {
    const { data } = await http.GET('/v1/queues/{queue}/jobs/{id}', {
      params: { path: { queue, id } },
      parseAs: 'text',
    })
    // In JSON, a line break can only be whitespace.
    const line = data.replace(/[\r\n]/g, '')
    const { id: _, ...job } = JSON.parse(line) as Job
    const [payload, result] = extractRawJson(Buffer.from(line), [['payload'], ['result']]).map((raw) =>
      raw?.toString(),
    )
    // Quoting keeps a worker's control characters away from the terminal.
    const texts = { owner: JSON.stringify(job.owner), error: JSON.stringify(job.error), payload, result }
    await io.out(`${json ? line : formatFields(id, { ...job, ...texts })}\n`)
  }
}

function changeJobs(action: 'cancel' | 'retry') {
  return async ({ output, http }: HttpContext, queue: string, ids: readonly string[]): Promise<void> => {
    for (const id of ids) {
      const { data } = await http.POST(`/v1/queues/{queue}/jobs/{id}/${action}`, {
        params: { path: { queue, id } },
      })
      await output.status(data, `job ${id} is ${data.stopping ? 'stopping' : data.state}`)
    }
  }
}

/** Registers the `job` command and its subcommands. */
export function addJobCommands(program: CliCommand): void {
  const group = program.command('job').description('enqueue, inspect and run background jobs')
  const command = (usage: string): CliCommand => withHttpOption(group.command(usage))
  defineJobEnqueueCommand(withLockOptions(command('enqueue <queue> [payload]')))
  command('list <queue>')
    .alias('ls')
    .description('list the jobs of a queue')
    .option('--count <count>', 'maximum number of jobs to list', parseCount, 100)
    .choiceOption('--state <state>', 'list only jobs in this state', JOB_STATES)
    .httpAction(jobList)
    .examples('millrace job list emails --state failed')
  command('get <queue> <id...>')
    .alias('show')
    .description('show jobs with their payload, result and error')
    .httpAction(jobGet)
    .examples('millrace job get emails 262144-87zln')
  withLockOptions(command('cancel <queue> <id...>'))
    .description('cancel unfinished jobs')
    .httpAction(changeJobs('cancel'))
    .examples('millrace job cancel emails 262144-87zln')
  withLockOptions(command('retry <queue> <id...>'))
    .description('return failed or cancelled jobs to their queue')
    .httpAction(changeJobs('retry'))
    .examples('millrace job retry emails 262144-87zln')
  defineWorkerCommand(command('worker <queue>'))
}

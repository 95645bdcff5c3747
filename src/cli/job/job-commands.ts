import type { CliCommand } from '../common/command-runner.ts'
import { withHttpOption, withLockOptions } from '../common/http/http-options.ts'
import { parseCount } from '../common/option-parsers.ts'
import { defineJobChangeCommand } from './change-commands.ts'
import { defineJobEnqueueCommand } from './enqueue-command.ts'
import { jobDescribe, jobErrors, jobList } from './inspect-commands.ts'
import { withJobFilterOptions } from './job-filter.ts'
import { defineWorkerCommand } from './worker-command.ts'

/** Registers the `job` command and its subcommands. */
export function addJobCommands(program: CliCommand): void {
  const group = program.command('job').description('enqueue, inspect and run background jobs')
  const command = (usage: string): CliCommand => withHttpOption(group.command(usage))
  defineJobEnqueueCommand(withLockOptions(command('enqueue <queue> [payload]')))
  withJobFilterOptions(command('list <queue>'))
    .alias('ls')
    .description('list or search the jobs of a queue, newest first')
    .option('--count <count>', 'maximum number of jobs to list', parseCount, 100)
    .httpAction(jobList)
    .examples('millrace job list emails --state failed', 'millrace job list emails --search ann@ --since 2h')
  command('describe <queue> <id...>')
    .alias('get')
    .alias('show')
    .description('show jobs with their payload, result and attempts')
    .httpAction(jobDescribe)
    .examples('millrace job describe emails 262144-87zln')
  command('errors <queue>')
    .description('count the failed jobs of a queue by error type')
    .option('--name <name>', 'count only jobs with this name')
    .httpAction(jobErrors)
    .examples('millrace job errors emails')
  defineJobChangeCommand(command('retry <queue> [id...]'), 'retry')
    .description('run failed jobs again; select cancelled ones by ID or with --state cancelled')
    .examples('millrace job retry emails 262144-87zln', 'millrace job retry emails --error-type TypeError')
  defineJobChangeCommand(command('cancel <queue> [id...]'), 'cancel')
    .description('cancel unfinished jobs')
    .examples(
      'millrace job cancel emails 262144-87zln',
      'millrace job cancel emails --search ann@',
      'millrace job cancel emails --deduplication-id trial-reminder:acme',
    )
  defineJobChangeCommand(command('promote <queue> [id...]'), 'promote')
    .description('run delayed jobs now')
    .examples('millrace job promote emails --all')
  defineJobChangeCommand(command('delete <queue> [id...]'), 'delete')
    .description('delete jobs (without IDs, a dry run unless you confirm it or pass --yes)')
    .examples('millrace job delete emails --state failed --until 2d --yes')
  defineWorkerCommand(command('worker <queue>'))
}

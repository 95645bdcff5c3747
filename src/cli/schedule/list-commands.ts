import type { Run } from '../../../sdk/javascript/src/generated/paths.ts'
import { RUN_STATES } from '../../extensions/scheduler/state/runs/run-store.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { countOption, fetchPages, type ListOptions } from '../common/http/fetch-pages.ts'
import { formatFields } from '../common/io/output.ts'
import { parseCount } from '../common/option-parsers.ts'
import { formatNextRun } from './time-format.ts'

const ZONE_PREFIX = /^\s*(?:CRON_)?TZ=(\S+)/

/** Implements `schedule list`: lists cron schedules by name. */
async function scheduleList(context: HttpContext, { prefix, count }: ListOptions): Promise<void> {
  const { output, http } = context
  const { items, hasMore } = await fetchPages('schedules', count, (page) =>
    http.GET('/v1/schedules', { params: { query: { prefix, ...page } } }),
  )
  await output.list(items, {
    hasMore,
    empty: 'no schedules',
    columns: [
      { title: 'NAME', name: true, value: (schedule) => schedule.id },
      { title: 'PATTERN', value: (schedule) => schedule.pattern },
      { title: 'ZONE', value: ({ zone, pattern }) => zone ?? ZONE_PREFIX.exec(pattern)?.[1] ?? 'UTC' },
      {
        title: 'TARGET',
        value: ({ target }) => target.topic ?? target.queue ?? `webhook ${target.webhook}`,
      },
      { title: 'RUNS', numeric: true, value: (schedule) => schedule.state.runs },
      { title: 'MISSED', numeric: true, value: (schedule) => schedule.state.missed },
      { title: 'NEXT', value: formatNextRun },
    ],
  })
  for (const { id, state } of items) if (state.warning) output.info(`warning: ${id}: ${state.warning}`)
}

/** Implements `schedule describe`: prints the definition and state of schedules. */
async function scheduleDescribe({ output, http }: HttpContext, ids: readonly string[]): Promise<void> {
  for (const id of ids) {
    const { data } = await http.GET('/v1/schedules/{id}', { params: { path: { id } } })
    const { id: _, state, ...definition } = data
    await output.data(data, formatFields(id, { ...definition, ...state }))
  }
}

/** Implements `schedule next`: prints a schedule's upcoming run times. */
async function scheduleNext(context: HttpContext, id: string, { count }: { count: number }): Promise<void> {
  const { output, http } = context
  const params = { path: { id }, query: { n: count } }
  const { runs } = (await http.GET('/v1/schedules/{id}/preview', { params })).data
  for (const run of runs) await output.data(run, run.due)
  if (runs.length === 0) output.info(`schedule ${id} has no upcoming runs`)
}

/** Implements `schedule runs`: lists the recent runs of one schedule, or of all schedules. */
async function scheduleRuns(
  { output, http }: HttpContext,
  schedule: string | undefined,
  { count, state }: { count: number; state?: Run['state'] },
): Promise<void> {
  let hasOlderRuns = false
  const { items, hasMore } = await fetchPages('runs', count, async (page) => {
    const result = await http.GET('/v1/runs', {
      params: { query: { schedule: schedule ?? '', state, ...page } },
    })
    hasOlderRuns ||= result.data.truncated
    return result
  })
  await output.list(items, {
    hasMore,
    empty: 'no schedule runs',
    columns: [
      { title: 'SCHEDULE', name: true, value: (run) => run.schedule_id },
      { title: 'SCHEDULED-FOR', value: (run) => run.scheduled_for },
      { title: 'FIRED-AT', value: (run) => run.fired_at },
      { title: 'STATE', value: (run) => run.state },
      { title: 'QUEUE', value: (run) => run.queue ?? '' },
      { title: 'JOB', value: (run) => run.job_id ?? '' },
      { title: 'ERROR', value: (run) => run.error ?? '' },
    ],
  })
  if (hasOlderRuns && !hasMore)
    output.truncated(items.length, 'the list omits older runs, which only the topic __runs still has')
}

/**
 * Registers `schedule list`, `get`, `next` and `runs`. `createCommand` creates a subcommand with the group's
 * common options.
 */
export function addScheduleListCommands(createCommand: (usage: string) => CliCommand): void {
  createCommand('list')
    .alias('ls')
    .description('list schedules')
    .option('--prefix <text>', 'list only schedules whose name starts with this prefix', '')
    .addOption(countOption('schedules'))
    .httpAction(scheduleList)
    .examples('millrace schedule list')
  createCommand('describe <name...>')
    .alias('get')
    .description('show the definition and state of schedules')
    .httpAction(scheduleDescribe)
    .examples('millrace schedule describe report')
  createCommand('next <name>')
    .description('show the next run times of an existing schedule')
    .option('--count <count>', 'number of upcoming run times to show', parseCount, 10)
    .httpAction(scheduleNext)
    .examples('millrace schedule next report --count 3')
  createCommand('runs [name]')
    .description('list the recent and unfinished runs of one schedule or of all schedules')
    .addOption(countOption('schedule runs'))
    .choiceOption('--state <state>', 'list only schedule runs in this state', RUN_STATES)
    .httpAction(scheduleRuns)
    .examples('millrace schedule runs report')
}

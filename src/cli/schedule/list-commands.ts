import { RUN_STATES } from '../../extensions/scheduler/state/runs/run-store.ts'
import { EXIT_OK } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { BrokerHttpClient, bodyOrThrow, type HttpOption } from '../common/http/broker-http-client.ts'
import { fetchPages } from '../common/http/fetch-pages.ts'
import { renderTable } from '../common/io/table.ts'
import { parseCount } from '../common/option-parsers.ts'
import { formatNextRun, type ScheduleResponse, schedulePath } from './schedule-api.ts'

const ZONE_PREFIX = /^\s*(?:CRON_)?TZ=(\S+)/

interface ListOptions extends HttpOption {
  readonly prefix: string
  readonly count: number
}

interface NextOptions extends HttpOption {
  readonly count: number
}

/** Implements `schedule list`: lists cron schedules by name. */
async function scheduleList(
  { io, json }: CommandContext,
  { prefix, count, ...options }: ListOptions,
): Promise<number> {
  const http = new BrokerHttpClient(io, options)
  const { items: schedules, hasMore } = await fetchPages<ScheduleResponse>(
    http,
    '/v1/schedules',
    'schedules',
    count,
    { prefix },
  )
  if (json) for (const schedule of schedules) await io.out(`${JSON.stringify(schedule)}\n`)
  else if (schedules.length === 0) io.log('no schedules')
  else {
    const columns = [
      { title: 'NAME', name: true },
      { title: 'PATTERN' },
      { title: 'ZONE' },
      { title: 'TARGET' },
      { title: 'RUNS', numeric: true },
      { title: 'MISSED', numeric: true },
      { title: 'NEXT' },
    ]
    const rows = schedules.map((schedule) => {
      const { id, pattern, zone = ZONE_PREFIX.exec(pattern)?.[1] ?? 'UTC', target, state } = schedule
      return [
        id,
        pattern,
        zone,
        target.topic ?? target.worker ?? `webhook ${target.webhook}`,
        state.runs,
        state.missed,
        formatNextRun(schedule),
      ]
    })
    await io.out(renderTable(columns, rows, { columns: io.columns, colour: io.stdoutColour }))
  }
  if (hasMore) io.log(`showing the first ${count} schedules; use --count to show more`)
  return EXIT_OK
}

/** Implements `schedule get`: prints the definition and state of schedules. */
async function scheduleGet(
  { io, json }: CommandContext,
  ids: readonly string[],
  options: HttpOption,
): Promise<number> {
  const http = new BrokerHttpClient(io, options)
  for (const id of ids) {
    const schedule = bodyOrThrow(await http.requestJson('GET', schedulePath(id))) as ScheduleResponse
    await io.out(json ? `${JSON.stringify(schedule)}\n` : formatSchedule(schedule))
  }
  return EXIT_OK
}

function formatSchedule({ id, state, ...definition }: ScheduleResponse): string {
  const lines = Object.entries({ ...definition, ...state }).map(
    ([name, value]) => `  ${name} ${typeof value === 'string' ? value : JSON.stringify(value)}`,
  )
  return `${[id, ...lines].join('\n')}\n`
}

/** Implements `schedule next`: prints a schedule's upcoming run times. */
async function scheduleNext(
  { io, json }: CommandContext,
  id: string,
  { count, ...options }: NextOptions,
): Promise<number> {
  const path = schedulePath(id, `/preview?n=${count}`)
  const { runs } = bodyOrThrow(await new BrokerHttpClient(io, options).requestJson('GET', path)) as {
    readonly runs: readonly { readonly due: string }[]
  }
  for (const run of runs) await io.out(`${json ? JSON.stringify(run) : run.due}\n`)
  if (runs.length === 0 && !json) io.log(`schedule ${id} has no upcoming runs`)
  return EXIT_OK
}

/** One run of a schedule, as returned by the HTTP API. */
interface RunResponse {
  readonly schedule_id: string
  readonly scheduled_for: string
  readonly fired_at: string
  readonly state: string
  readonly error: string | null
}

interface RunsOptions extends NextOptions {
  readonly state?: string
}

/** Implements `schedule runs`: lists the recent runs of one schedule, or of all schedules. */
async function scheduleRuns(
  { io, json }: CommandContext,
  schedule: string | undefined,
  { count, state, ...options }: RunsOptions,
): Promise<number> {
  const http = new BrokerHttpClient(io, options)
  const filters = { schedule: schedule ?? '', ...(state === undefined ? {} : { state }) }
  const { items: runs } = await fetchPages<RunResponse>(http, '/v1/runs', 'runs', count, filters)
  if (json) for (const run of runs) await io.out(`${JSON.stringify(run)}\n`)
  else if (runs.length === 0) io.log('no schedule runs')
  else {
    const columns = [
      { title: 'SCHEDULE', name: true },
      { title: 'SCHEDULED-FOR' },
      { title: 'FIRED-AT' },
      { title: 'STATE' },
      { title: 'ERROR' },
    ]
    const rows = runs.map((run) => [
      run.schedule_id,
      run.scheduled_for,
      run.fired_at,
      run.state,
      run.error ?? '',
    ])
    await io.out(renderTable(columns, rows, { columns: io.columns, colour: io.stdoutColour }))
  }
  return EXIT_OK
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
    .option('--count <count>', 'maximum number of schedules to list', parseCount, 100)
    .localAction(scheduleList)
    .examples('millrace schedule list')
  createCommand('get <name...>')
    .description('show the definition and state of schedules')
    .localAction(scheduleGet)
    .examples('millrace schedule get report')
  createCommand('next <name>')
    .description('show the next run times of an existing schedule')
    .option('--count <count>', 'number of upcoming run times to show', parseCount, 10)
    .localAction(scheduleNext)
    .examples('millrace schedule next report --count 3')
  createCommand('runs [name]')
    .description('list the recent and unfinished runs of one schedule or of all schedules')
    .option('--count <count>', 'maximum number of schedule runs to list', parseCount, 100)
    .choiceOption('--state <state>', 'list only schedule runs in this state', RUN_STATES)
    .localAction(scheduleRuns)
    .examples('millrace schedule runs report')
}

import { type Command, Option } from 'commander'
import { RUN_STATES } from '../../src/extensions/scheduler/run-book.ts'
import { BrokerHttp, type HttpOption } from '../broker-http.ts'
import { rightOf } from '../counter-http.ts'
import { EXIT_OK } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { listed } from '../listed.ts'
import { parseCount } from '../parse.ts'
import { nextText, type ShownSchedule, schedulePath } from '../schedule-http.ts'
import { renderTable } from '../table.ts'
import type { Wiring } from '../wiring.ts'

const ZONE_PREFIX = /^\s*(?:CRON_)?TZ=(\S+)/

interface ListOptions extends HttpOption {
  readonly prefix: string
  readonly count: number
}

interface NextOptions extends HttpOption {
  readonly count: number
}

/** `schedule list`: schedules by their names. */
async function scheduleList(
  io: Io,
  json: boolean,
  { prefix, count, ...options }: ListOptions,
): Promise<number> {
  const http = new BrokerHttp(io, options)
  const { things: schedules, hasMore } = await listed<ShownSchedule>(
    http,
    '/v1/schedules',
    'schedules',
    count,
    { prefix },
  )
  if (json) for (const schedule of schedules) await io.out(`${JSON.stringify(schedule)}\n`)
  else if (schedules.length === 0) io.note('no schedules')
  else {
    const heading = [
      { title: 'NAME', name: true },
      { title: 'PATTERN' },
      { title: 'ZONE' },
      { title: 'TARGET' },
      { title: 'RUNS', numeric: true },
      { title: 'MISSED', numeric: true },
      { title: 'NEXT' },
    ]
    const rows = schedules.map((one) => {
      const { id, pattern, zone = ZONE_PREFIX.exec(pattern)?.[1] ?? 'UTC', target, state } = one
      return [
        id,
        pattern,
        zone,
        target.topic ?? target.worker ?? `webhook ${target.webhook}`,
        state.runs,
        state.missed,
        nextText(one),
      ]
    })
    await io.out(renderTable(heading, rows, { columns: io.columns, colour: io.colourOut }))
  }
  if (hasMore) io.note(`showing the first ${count} schedules; use --count to show more`)
  return EXIT_OK
}

/** `schedule get`: all about schedules. */
async function scheduleGet(
  io: Io,
  json: boolean,
  ids: readonly string[],
  options: HttpOption,
): Promise<number> {
  const http = new BrokerHttp(io, options)
  for (const id of ids) {
    const schedule = rightOf(await http.askJson('GET', schedulePath(id))) as ShownSchedule
    await io.out(json ? `${JSON.stringify(schedule)}\n` : textOf(schedule))
  }
  return EXIT_OK
}

function textOf({ id, state, ...definition }: ShownSchedule): string {
  const lines = Object.entries({ ...definition, ...state }).map(
    ([name, value]) => `  ${name} ${typeof value === 'string' ? value : JSON.stringify(value)}`,
  )
  return `${[id, ...lines].join('\n')}\n`
}

/** `schedule next`: when a schedule runs next. */
async function scheduleNext(
  io: Io,
  json: boolean,
  id: string,
  { count, ...options }: NextOptions,
): Promise<number> {
  const path = schedulePath(id, `/preview?n=${count}`)
  const { runs } = rightOf(await new BrokerHttp(io, options).askJson('GET', path)) as {
    readonly runs: readonly { readonly due: string }[]
  }
  for (const run of runs) await io.out(`${json ? JSON.stringify(run) : run.due}\n`)
  if (runs.length === 0 && !json) io.note(`schedule ${id} has no upcoming runs`)
  return EXIT_OK
}

/** A run as a broker shows it. */
interface ShownRun {
  readonly schedule_id: string
  readonly scheduled_for: string
  readonly fired_at: string
  readonly state: string
  readonly error: string | null
}

interface RunsOptions extends NextOptions {
  readonly state?: string
}

/** `schedule runs`: the last runs of a schedule, or of all. */
async function scheduleRuns(
  io: Io,
  json: boolean,
  schedule: string | undefined,
  { count, state, ...options }: RunsOptions,
): Promise<number> {
  const http = new BrokerHttp(io, options)
  const chosen = { schedule: schedule ?? '', ...(state === undefined ? {} : { state }) }
  const { things: shown } = await listed<ShownRun>(http, '/v1/runs', 'runs', count, chosen)
  if (json) for (const run of shown) await io.out(`${JSON.stringify(run)}\n`)
  else if (shown.length === 0) io.note('no schedule runs')
  else {
    const heading = [
      { title: 'SCHEDULE', name: true },
      { title: 'SCHEDULED-FOR' },
      { title: 'FIRED-AT' },
      { title: 'STATE' },
      { title: 'ERROR' },
    ]
    const rows = shown.map((run) => [
      run.schedule_id,
      run.scheduled_for,
      run.fired_at,
      run.state,
      run.error ?? '',
    ])
    await io.out(renderTable(heading, rows, { columns: io.columns, colour: io.colourOut }))
  }
  return EXIT_OK
}

/** The commands that show schedules. `begin` makes one of them, with the options of all its like. */
export function scheduleListCommands(begin: (words: string) => Command, wiring: Wiring): void {
  const list = begin('list')
    .alias('ls')
    .description('list schedules')
    .option('--prefix <text>', 'list only schedules whose name starts with this prefix', '')
    .option('--count <count>', 'maximum number of schedules to list', parseCount, 100)
    .action((options: ListOptions) => wiring.local(list, (io, json) => scheduleList(io, json, options)))
  wiring.example(list, 'millrace schedule list')
  const get = begin('get <name...>')
    .description('show the definition and state of schedules')
    .action((ids: string[], options: HttpOption) =>
      wiring.local(get, (io, json) => scheduleGet(io, json, ids, options)),
    )
  wiring.example(get, 'millrace schedule get report')
  const next = begin('next <name>')
    .description('show the next run times of an existing schedule')
    .option('--count <count>', 'number of upcoming run times to show', parseCount, 10)
    .action((id: string, options: NextOptions) =>
      wiring.local(next, (io, json) => scheduleNext(io, json, id, options)),
    )
  wiring.example(next, 'millrace schedule next report --count 3')
  const runs = begin('runs [name]')
    .description('list the recent and unfinished runs of one schedule or of all schedules')
    .option('--count <count>', 'maximum number of schedule runs to list', parseCount, 100)
    .addOption(new Option('--state <state>', 'list only schedule runs in this state').choices(RUN_STATES))
    .action((id: string | undefined, options: RunsOptions) =>
      wiring.local(runs, (io, json) => scheduleRuns(io, json, id, options)),
    )
  wiring.example(runs, 'millrace schedule runs report')
}

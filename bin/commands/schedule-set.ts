import { readFile } from 'node:fs/promises'
import { type Command, Option } from 'commander'
import { type Dependencies, OUTCOMES, type Outcome } from '../../src/extensions/scheduler/dag/dependencies.ts'
import {
  type Definition,
  MISFIRE_POLICIES,
  type Misfire,
  OVERLAP_POLICIES,
  type OverlapPolicy,
} from '../../src/extensions/scheduler/definition.ts'
import { BrokerHttp, type ChangeOptions } from '../broker-http.ts'
import { CliError, EXIT_OK, EXIT_USAGE } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { parseLength } from '../lock-http.ts'
import { collectNames, collectPair, parseCount, parseWhole } from '../parse.ts'
import { nextText, putSchedules, type ShownSchedule } from '../schedule-http.ts'
import {
  momentOf,
  type ScheduleOptions,
  scheduleOf,
  withTimesOptions,
  withZoneOption,
} from '../schedule-options.ts'
import { parseDuration } from '../time.ts'
import type { Wiring } from '../wiring.ts'

interface SetOptions extends Omit<ScheduleOptions, 'name'>, ChangeOptions {
  readonly topic?: string
  readonly webhook?: string
  readonly worker?: string
  readonly lease?: number
  readonly key?: string
  readonly value?: string
  readonly header?: Readonly<Record<string, string>>
  readonly misfire?: NonNullable<Misfire['policy']>
  readonly misfireWindow?: number
  readonly misfireMax?: number
  readonly overlap?: OverlapPolicy
  readonly priority?: number
  readonly attempts?: number
  readonly retryDelay?: number
  readonly deadline?: number
  readonly deadLetter?: string
  readonly after?: readonly string[]
  readonly any?: boolean
}

/** The most schedules, and bytes of them, that one request makes. */
const PORTION_MAX = 200
const PORTION_BYTES_MAX = 500_000

/** `schedule set`: makes a schedule, or changes it. */
async function scheduleSet(
  io: Io,
  json: boolean,
  id: string,
  pattern: string,
  options: SetOptions,
): Promise<number> {
  const definition = definitionOf(id, pattern, options)
  const [shown] = await putSchedules(new BrokerHttp(io, options), [{ id, ...definition }])
  if (json) await io.out(`${JSON.stringify(shown)}\n`)
  else
    io.note(
      `saved schedule ${id}, next run: ${nextText(shown!)}${isOver(shown!) ? ' (all of its run times are in the past)' : ''}`,
    )
  return EXIT_OK
}

/** Whether a schedule has no times any more, though it is to have some. */
function isOver(shown: ShownSchedule): boolean {
  return nextText(shown) === 'never' && !shown.pattern.endsWith('@manually')
}

function definitionOf(id: string, pattern: string, options: SetOptions): Definition {
  const {
    zone,
    dst,
    jitter,
    exclude,
    start,
    end,
    limit,
    topic,
    webhook,
    worker,
    key,
    value,
    header: headers,
  } = options
  if ([topic, webhook, worker].filter((one) => one !== undefined).length !== 1)
    throw new CliError(
      'a schedule needs exactly one target: specify --topic, --webhook or --worker',
      EXIT_USAGE,
    )
  const timetable = scheduleOf(pattern, { ...options, name: id })
  const timeOf = (text: string | undefined, option: string) =>
    text === undefined ? undefined : new Date(momentOf(text, timetable.zone, option)).toISOString()
  const misfire = given({
    policy: options.misfire,
    window_ms: options.misfireWindow,
    max: options.misfireMax,
  })
  const definition = given({
    pattern,
    dialect: options.dialect,
    zone,
    dst,
    jitter_ms: jitter === undefined ? undefined : parseDuration(jitter),
    exclude,
    start: timeOf(start, '--start'),
    end: timeOf(end, '--end'),
    limit,
    misfire,
    target: given({ topic, webhook, worker, lease_ms: options.lease, key, value, headers }),
    overlap: options.overlap,
    priority: options.priority,
    retry: given({ attempts: options.attempts, delay_ms: options.retryDelay }),
    deadline_ms: options.deadline,
    dead_letter: options.deadLetter,
    depends_on: dependenciesOf(options),
  })
  return definition as unknown as Definition
}

/** The schedules that `--after` names, with the end that their runs have to have behind a colon. */
function dependenciesOf(options: SetOptions): Dependencies | undefined {
  const all = options.after?.map((text) => {
    const [id, on] = text.split(':') as [string, ...Outcome[]]
    if (on !== undefined && !OUTCOMES.includes(on))
      throw new CliError(
        `invalid outcome '${on}' in --after ${text}: expected one of ${OUTCOMES.join(', ')}`,
        EXIT_USAGE,
      )
    return { id, ...(on === undefined ? {} : { on }) }
  })
  return all && (options.any === true ? { any: all } : { all })
}

/** The members that have a value; undefined: none has. */
function given(members: Readonly<Record<string, unknown>>): object | undefined {
  const found = Object.entries(members).filter(([, value]) => value !== undefined)
  return found.length === 0 ? undefined : Object.fromEntries(found)
}

/** `schedule import`: makes the schedules of a file, as `schedule list --json` prints them. */
async function scheduleImport(io: Io, json: boolean, file: string, options: ChangeOptions): Promise<number> {
  const http = new BrokerHttp(io, options)
  const all = (await textOf(file))
    .split('\n')
    .filter((line) => line.trim() !== '')
    .map((line, index) => objectOf(line, `line ${index + 1} of ${file}`))
  const schedules = all.filter((one) => !wasFinished(one))
  const lines = schedules.map((one) => JSON.stringify(one))
  if (schedules.length < all.length)
    io.note(
      `skipped ${all.length - schedules.length} of ${all.length} schedules, because they had no further runs when they were exported`,
    )
  for (let from = 0; from < lines.length; ) {
    let [end, byteLength] = [from, 0]
    while (end < lines.length && end - from < PORTION_MAX && (end === from || byteLength < PORTION_BYTES_MAX))
      byteLength += lines[end++]!.length
    const shown = await putSchedules(http, schedules.slice(from, end))
    if (json) for (const one of shown) await io.out(`${JSON.stringify(one)}\n`)
    from = end
  }
  if (!json) io.note(`imported ${lines.length} ${lines.length === 1 ? 'schedule' : 'schedules'}`)
  return EXIT_OK
}

/** Returns whether an exported schedule had finished. A broker would reject it, or run it again. */
function wasFinished({ state, pattern }: Partial<ShownSchedule>): boolean {
  return state?.next === null && !state.paused && !/@manually\s*$/i.test(String(pattern))
}

async function textOf(file: string): Promise<string> {
  try {
    return await readFile(file, 'utf8')
  } catch (error) {
    throw new CliError(`cannot read ${file}: ${error instanceof Error ? error.message : String(error)}`)
  }
}

function objectOf(line: string, place: string): object {
  try {
    const value: unknown = JSON.parse(line)
    if (typeof value === 'object' && value !== null) return value
  } catch {
    // Told below.
  }
  throw new CliError(`${place} is not a valid schedule: expected one JSON object per line`)
}

/** The `schedule set` command, of which `command` has the name and the options of all its like. */
export function scheduleSetCommand(command: Command, wiring: Wiring): void {
  withTimesOptions(withZoneOption(command))
    .description('create or replace a schedule')
    .option('--topic <name>', 'write a record to this topic each time the schedule runs')
    .option('--webhook <name>', 'send a record to this webhook each time the schedule runs')
    .option(
      '--worker <name>',
      'queue each schedule run for the worker processes that use this name (see `schedule worker`)',
    )
    .option(
      '--lease <duration>',
      'with --topic: retry a schedule run unless the consumer of its record reports completion or renews the lease within this time',
      parseLength,
    )
    .option('--key <text>', 'key of the record that each schedule run writes')
    .option('--value <text>', 'value of the record that each schedule run writes, or the input for a worker')
    .option(
      '--header <name=value>',
      'add a header to the record that each schedule run writes; repeatable',
      collectPair,
    )
    .addOption(misfireOption())
    .option(
      '--misfire-window <duration>',
      'with --misfire window: catch up only on missed schedule runs that are at most this late (default: 366d)',
      parseLength,
    )
    .option(
      '--misfire-max <count>',
      'maximum number of missed schedule runs to catch up on (default: 100)',
      parseCount,
    )
    .addOption(overlapOption())
    .option(
      '--priority <number>',
      "priority of the schedule's runs, from 0 to 9; workers receive higher priorities first (default: 0)",
      parseWhole,
    )
    .option(
      '--attempts <count>',
      'maximum number of attempts per schedule run, including the first (default: 3)',
      parseCount,
    )
    .option(
      '--retry-delay <duration>',
      'delay before the first retry of a failed schedule run; doubles with each retry (default: 10s)',
      parseLength,
    )
    .option(
      '--deadline <duration>',
      'fail a schedule run that has not finished within this time, including retries',
      parseLength,
    )
    .option('--dead-letter <topic>', 'dead-letter topic for schedule runs that fail permanently')
    .option(
      '--after <name>',
      'run after the named schedule succeeds; use NAME:failure or NAME:completion for other outcomes; repeatable',
      collectNames,
    )
    .option('--any', 'run as soon as any one of the --after schedules finishes, instead of waiting for all')
    .action((id: string, words: string[], options: SetOptions) =>
      wiring.local(command, (io, json) => {
        // One that runs after others has no times of its own.
        const pattern = words.length === 0 && options.after !== undefined ? '@manually' : words.join(' ')
        return scheduleSet(io, json, id, pattern, options)
      }),
    )
  addScheduleSetHelp(command, wiring)
}

function misfireOption(): Option {
  const help = 'how to catch up on schedule runs missed while no broker was available (default: fire_once)'
  return new Option('--misfire <policy>', help).choices(MISFIRE_POLICIES)
}

function overlapOption(): Option {
  const help = 'what to do if a schedule run is due while the previous run is unfinished (default: skip)'
  return new Option('--overlap <policy>', help).choices(OVERLAP_POLICIES)
}

function addScheduleSetHelp(command: Command, wiring: Wiring): void {
  wiring.details(
    command,
    "The schedule's pattern is a cron expression, or a shorthand such as @daily, @every 90m, @at <time> or @manually. Quote it so that the shell does not expand *. With --after, omit the pattern.",
    "Specify exactly one of --topic, --webhook and --worker as the schedule's target. The options --overlap, --priority, --attempts, --retry-delay and --deadline require --worker or --lease.",
  )
  wiring.example(
    command,
    "millrace schedule set report '30 2 * * MON-FRI' --zone Europe/Berlin --topic jobs --value report",
    'millrace schedule set backup @daily --worker backups --overlap buffer_one --deadline 1h',
    'millrace schedule set tidy --after backup --worker backups',
    'millrace schedule set tick @every 10s --topic ticks --misfire skip',
  )
}

/** The `schedule import` command, of which `command` has the name and the options of all its like. */
export function scheduleImportCommand(command: Command, wiring: Wiring): void {
  command
    .description('create or replace schedules from a JSON Lines file, as printed by `schedule list --json`')
    .action((file: string, options: ChangeOptions) =>
      wiring.local(command, (io, json) => scheduleImport(io, json, file, options)),
    )
  wiring.details(
    command,
    'Schedules are imported in batches of up to 200. Each batch is atomic; the file as a whole is not.',
  )
  wiring.example(command, 'millrace schedule import schedules.jsonl')
}

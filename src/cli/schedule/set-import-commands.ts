import { readFile } from 'node:fs/promises'
import {
  MISFIRE_POLICIES,
  type MisfireSettings,
  OVERLAP_POLICIES,
  type OverlapPolicy,
  type ScheduleDefinition,
} from '../../extensions/scheduler/definition.ts'
import {
  DEPENDENCY_OUTCOMES,
  type DependencyOutcome,
  type ScheduleDependencies,
} from '../../extensions/scheduler/state/dag/dependencies.ts'
import { CliError, EXIT_OK, EXIT_USAGE } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { BrokerHttpClient, type FencedHttpOptions } from '../common/http/broker-http-client.ts'
import {
  collectKeyValues,
  collectStrings,
  parseCount,
  parseDurationMs,
  parseNonNegative,
} from '../common/option-parsers.ts'
import { parseDuration } from '../common/time-arguments.ts'
import { formatNextRun, putSchedules, type ScheduleResponse } from './schedule-api.ts'
import {
  parseZonedTime,
  type ScheduleTimingOptions,
  scheduleFromOptions,
  withTimingOptions,
  withZoneOption,
} from './schedule-options.ts'

interface SetOptions extends Omit<ScheduleTimingOptions, 'name'>, FencedHttpOptions {
  readonly topic?: string
  readonly webhook?: string
  readonly worker?: string
  readonly lease?: number
  readonly key?: string
  readonly value?: string
  readonly header?: Readonly<Record<string, string>>
  readonly misfire?: NonNullable<MisfireSettings['policy']>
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

/** Limits on the number and total size of the schedules in one import request. */
const BATCH_SCHEDULES_MAX = 200
const BATCH_BYTES_MAX = 500_000

/** Implements `schedule set`: creates or replaces a cron schedule. */
async function scheduleSet(
  { io, json }: CommandContext,
  id: string,
  pattern: string,
  options: SetOptions,
): Promise<number> {
  const definition = buildDefinition(id, pattern, options)
  const [saved] = await putSchedules(new BrokerHttpClient(io, options), [{ id, ...definition }])
  if (json) await io.out(`${JSON.stringify(saved)}\n`)
  else
    io.log(
      `saved schedule ${id}, next run: ${formatNextRun(saved!)}${hasNoFutureRuns(saved!) ? ' (all of its run times are in the past)' : ''}`,
    )
  return EXIT_OK
}

/** Returns whether a time-based schedule has no run times left. Always false for `@manually` schedules. */
function hasNoFutureRuns(saved: ScheduleResponse): boolean {
  return formatNextRun(saved) === 'never' && !saved.pattern.endsWith('@manually')
}

function buildDefinition(id: string, pattern: string, options: SetOptions): ScheduleDefinition {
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
  if ([topic, webhook, worker].filter((target) => target !== undefined).length !== 1)
    throw new CliError(
      'a schedule needs exactly one target: specify --topic, --webhook or --worker',
      EXIT_USAGE,
    )
  const timetable = scheduleFromOptions(pattern, { ...options, name: id })
  const toIsoTime = (text: string | undefined, option: string) =>
    text === undefined ? undefined : new Date(parseZonedTime(text, timetable.zone, option)).toISOString()
  const misfire = definedFields({
    policy: options.misfire,
    window_ms: options.misfireWindow,
    max: options.misfireMax,
  })
  const definition = definedFields({
    pattern,
    dialect: options.dialect,
    zone,
    dst,
    jitter_ms: jitter === undefined ? undefined : parseDuration(jitter),
    exclude,
    start: toIsoTime(start, '--start'),
    end: toIsoTime(end, '--end'),
    limit,
    misfire,
    target: definedFields({ topic, webhook, worker, lease_ms: options.lease, key, value, headers }),
    overlap: options.overlap,
    priority: options.priority,
    retry: definedFields({ attempts: options.attempts, delay_ms: options.retryDelay }),
    deadline_ms: options.deadline,
    dead_letter: options.deadLetter,
    depends_on: parseDependencies(options),
  })
  return definition as unknown as ScheduleDefinition
}

/**
 * Parses the `--after NAME[:OUTCOME]` options into schedule dependencies. Returns undefined if there are
 * none.
 */
function parseDependencies(options: SetOptions): ScheduleDependencies | undefined {
  const all = options.after?.map((text) => {
    const [id, on] = text.split(':') as [string, ...DependencyOutcome[]]
    if (on !== undefined && !DEPENDENCY_OUTCOMES.includes(on))
      throw new CliError(
        `invalid outcome '${on}' in --after ${text}: expected one of ${DEPENDENCY_OUTCOMES.join(', ')}`,
        EXIT_USAGE,
      )
    return { id, ...(on === undefined ? {} : { on }) }
  })
  return all && (options.any === true ? { any: all } : { all })
}

/** Returns an object without its undefined properties, or undefined if no property remains. */
function definedFields(fields: Readonly<Record<string, unknown>>): object | undefined {
  const entries = Object.entries(fields).filter(([, value]) => value !== undefined)
  return entries.length === 0 ? undefined : Object.fromEntries(entries)
}

/**
 * Implements `schedule import`: creates or replaces schedules from a file in the format of `schedule list
 * --json`.
 */
async function scheduleImport(
  { io, json }: CommandContext,
  file: string,
  options: FencedHttpOptions,
): Promise<number> {
  const http = new BrokerHttpClient(io, options)
  const exported = (await readText(file))
    .split('\n')
    .filter((line) => line.trim() !== '')
    .map((line, index) => parseJsonLine(line, `line ${index + 1} of ${file}`))
  const schedules = exported.filter((schedule) => !wasFinished(schedule))
  const lines = schedules.map((schedule) => JSON.stringify(schedule))
  if (schedules.length < exported.length)
    io.log(
      `skipped ${exported.length - schedules.length} of ${exported.length} schedules, because they had no further runs when they were exported`,
    )
  for (let from = 0; from < lines.length; ) {
    let [end, byteLength] = [from, 0]
    while (
      end < lines.length &&
      end - from < BATCH_SCHEDULES_MAX &&
      (end === from || byteLength < BATCH_BYTES_MAX)
    )
      byteLength += lines[end++]!.length
    const saved = await putSchedules(http, schedules.slice(from, end))
    if (json) for (const schedule of saved) await io.out(`${JSON.stringify(schedule)}\n`)
    from = end
  }
  if (!json) io.log(`imported ${lines.length} ${lines.length === 1 ? 'schedule' : 'schedules'}`)
  return EXIT_OK
}

/** Returns whether an exported schedule had finished. A broker would reject it, or run it again. */
function wasFinished({ state, pattern }: Partial<ScheduleResponse>): boolean {
  return state?.next === null && !state.paused && !/@manually\s*$/i.test(String(pattern))
}

async function readText(file: string): Promise<string> {
  try {
    return await readFile(file, 'utf8')
  } catch (error) {
    throw new CliError(`cannot read ${file}: ${error instanceof Error ? error.message : String(error)}`)
  }
}

function parseJsonLine(line: string, location: string): object {
  try {
    const value: unknown = JSON.parse(line)
    if (typeof value === 'object' && value !== null) return value
  } catch {
    // Invalid JSON is reported below.
  }
  throw new CliError(`${location} is not a valid schedule: expected one JSON object per line`)
}

/** Defines the options, help and action of `schedule set` on a subcommand that the caller created. */
export function defineScheduleSetCommand(command: CliCommand): void {
  withTimingOptions(withZoneOption(command))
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
      parseDurationMs,
    )
    .option('--key <text>', 'key of the record that each schedule run writes')
    .option('--value <text>', 'value of the record that each schedule run writes, or the input for a worker')
    .option(
      '--header <name=value>',
      'add a header to the record that each schedule run writes; repeatable',
      collectKeyValues,
    )
    .choiceOption(
      '--misfire <policy>',
      'how to catch up on schedule runs missed while no broker was available (default: fire_once)',
      MISFIRE_POLICIES,
    )
    .option(
      '--misfire-window <duration>',
      'with --misfire window: catch up only on missed schedule runs that are at most this late (default: 366d)',
      parseDurationMs,
    )
    .option(
      '--misfire-max <count>',
      'maximum number of missed schedule runs to catch up on (default: 100)',
      parseCount,
    )
    .choiceOption(
      '--overlap <policy>',
      'what to do if a schedule run is due while the previous run is unfinished (default: skip)',
      OVERLAP_POLICIES,
    )
    .option(
      '--priority <number>',
      "priority of the schedule's runs, from 0 to 9; workers receive higher priorities first (default: 0)",
      parseNonNegative,
    )
    .option(
      '--attempts <count>',
      'maximum number of attempts per schedule run, including the first (default: 3)',
      parseCount,
    )
    .option(
      '--retry-delay <duration>',
      'delay before the first retry of a failed schedule run; doubles with each retry (default: 10s)',
      parseDurationMs,
    )
    .option(
      '--deadline <duration>',
      'fail a schedule run that has not finished within this time, including retries',
      parseDurationMs,
    )
    .option('--dead-letter <topic>', 'dead-letter topic for schedule runs that fail permanently')
    .option(
      '--after <name>',
      'run after the named schedule succeeds; use NAME:failure or NAME:completion for other outcomes; repeatable',
      collectStrings,
    )
    .option('--any', 'run as soon as any one of the --after schedules finishes, instead of waiting for all')
    .localAction((context, id: string, args: string[], options: SetOptions) => {
      // A schedule that runs after other schedules needs no cron pattern.
      const pattern = args.length === 0 && options.after !== undefined ? '@manually' : args.join(' ')
      return scheduleSet(context, id, pattern, options)
    })
    .details(
      "The schedule's pattern is a cron expression, or a shorthand such as @daily, @every 90m, @at <time> or @manually. Quote it so that the shell does not expand *. With --after, omit the pattern.",
      "Specify exactly one of --topic, --webhook and --worker as the schedule's target. The options --overlap, --priority, --attempts, --retry-delay and --deadline require --worker or --lease.",
    )
    .examples(
      "millrace schedule set report '30 2 * * MON-FRI' --zone Europe/Berlin --topic jobs --value report",
      'millrace schedule set backup @daily --worker backups --overlap buffer_one --deadline 1h',
      'millrace schedule set tidy --after backup --worker backups',
      'millrace schedule set tick @every 10s --topic ticks --misfire skip',
    )
}

/** Defines the options, help and action of `schedule import` on a subcommand that the caller created. */
export function defineScheduleImportCommand(command: CliCommand): void {
  command
    .description('create or replace schedules from a JSON Lines file, as printed by `schedule list --json`')
    .localAction(scheduleImport)
    .details(
      'Schedules are imported in batches of up to 200. Each batch is atomic; the file as a whole is not.',
    )
    .examples('millrace schedule import schedules.jsonl')
}

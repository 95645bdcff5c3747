import { dependenciesOf } from '../../extensions/scheduler/state/dag/dependencies.ts'
import { EXIT_OK } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { BrokerHttpClient, bodyOrThrow, type FencedHttpOptions } from '../common/http/broker-http-client.ts'
import { formatNextRun, type ScheduleResponse, schedulePath } from './schedule-api.ts'

/** A subcommand that acts on existing schedules, with one HTTP request per schedule. */
interface ScheduleAction {
  readonly name: string
  readonly description: string
  readonly method: string
  /** The suffix to append to the schedule's HTTP path. */
  readonly path: string
  formatResult(id: string, response: object): string
  /**
   * Sorts the schedule IDs into the order that the action requires. If absent, the argument order is used.
   */
  order?(http: BrokerHttpClient, ids: readonly string[]): Promise<readonly string[]>
}

const ACTIONS: readonly ScheduleAction[] = [
  {
    name: 'trigger',
    description: 'run schedules now, even if they are paused',
    method: 'POST',
    path: '/trigger',
    formatResult: (_, response) =>
      `triggered schedule run ${(response as { readonly run_id: string }).run_id}`,
  },
  {
    name: 'pause',
    description: 'pause schedules until they are resumed',
    method: 'POST',
    path: '/pause',
    formatResult: (id) => `paused schedule ${id}`,
  },
  {
    name: 'resume',
    description: 'resume paused schedules, skipping the runs that were due during the pause',
    method: 'POST',
    path: '/resume',
    formatResult: (id, response) =>
      `resumed schedule ${id}, next run: ${formatNextRun(response as ScheduleResponse)}`,
  },
  {
    name: 'delete',
    description: 'delete schedules',
    method: 'DELETE',
    path: '',
    formatResult: (id) => `deleted schedule ${id}`,
    order: dependentsFirst,
  },
]

/** Sorts schedules so that each precedes the schedules it depends on. Otherwise keeps the argument order. */
async function dependentsFirst(http: BrokerHttpClient, ids: readonly string[]): Promise<readonly string[]> {
  if (ids.length === 1) return ids
  const parents = new Map<string, readonly string[]>()
  for (const id of ids) {
    const schedule = bodyOrThrow(await http.requestJson('GET', schedulePath(id))) as ScheduleResponse
    parents.set(
      id,
      dependenciesOf(schedule.depends_on ?? {}).map((dependency) => dependency.id),
    )
  }
  const seen = new Set<string>()
  const ordered: string[] = []
  const visit = (id: string): void => {
    if (seen.has(id) || !parents.has(id)) return
    seen.add(id)
    for (const parent of parents.get(id)!) visit(parent)
    ordered.push(id)
  }
  for (const id of ids.toReversed()) visit(id)
  return ordered.reverse()
}

async function scheduleChange(
  { io, json }: CommandContext,
  { method, path, formatResult, order }: ScheduleAction,
  ids: readonly string[],
  options: FencedHttpOptions,
): Promise<number> {
  const http = new BrokerHttpClient(io, options)
  for (const id of (await order?.(http, ids)) ?? ids) {
    const response = bodyOrThrow(await http.requestJson(method, schedulePath(id, path)))
    if (json) await io.out(`${JSON.stringify(response)}\n`)
    else io.log(formatResult(id, response))
  }
  return EXIT_OK
}

/**
 * Registers `schedule trigger`, `pause`, `resume` and `delete`. `createCommand` creates a subcommand with the
 * group's common options.
 */
export function addScheduleChangeCommands(createCommand: (usage: string) => CliCommand): void {
  for (const action of ACTIONS) {
    createCommand(`${action.name} <name...>`)
      .description(action.description)
      .localAction((context, ids: string[], options: FencedHttpOptions) =>
        scheduleChange(context, action, ids, options),
      )
      .examples(`millrace schedule ${action.name} report`)
  }
}

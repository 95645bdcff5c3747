import { dependenciesOf } from '../../extensions/scheduler/state/dag/dependencies.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { BrokerHttpClient } from '../common/http/broker-http-client.ts'
import { formatNextRun } from './time-format.ts'

/** Sorts schedules so that each precedes the schedules it depends on. Otherwise keeps the argument order. */
async function dependentsFirst(http: BrokerHttpClient, ids: readonly string[]): Promise<readonly string[]> {
  if (ids.length === 1) return ids
  const parents = new Map<string, readonly string[]>()
  for (const id of ids) {
    const { data: schedule } = await http.GET('/v1/schedules/{id}', { params: { path: { id } } })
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

async function scheduleTrigger({ output, http }: HttpContext, ids: readonly string[]): Promise<void> {
  for (const id of ids) {
    const { data } = await http.POST('/v1/schedules/{id}/trigger', { params: { path: { id } } })
    await output.status(data, `triggered schedule run ${data.run_id}`)
  }
}

async function schedulePause({ output, http }: HttpContext, ids: readonly string[]): Promise<void> {
  for (const id of ids) {
    const { data } = await http.POST('/v1/schedules/{id}/pause', { params: { path: { id } } })
    await output.status(data, `paused schedule ${id}`)
  }
}

async function scheduleResume({ output, http }: HttpContext, ids: readonly string[]): Promise<void> {
  for (const id of ids) {
    const { data } = await http.POST('/v1/schedules/{id}/resume', { params: { path: { id } } })
    await output.status(data, `resumed schedule ${id}, next run: ${formatNextRun(data)}`)
  }
}

async function scheduleDelete({ output, http }: HttpContext, ids: readonly string[]): Promise<void> {
  for (const id of await dependentsFirst(http, ids)) {
    const { data } = await http.DELETE('/v1/schedules/{id}', { params: { path: { id } } })
    await output.status(data, `deleted schedule ${id}`)
  }
}

/**
 * Registers `schedule trigger`, `pause`, `resume` and `delete`. `createCommand` creates a subcommand with the
 * group's common options.
 */
export function addScheduleChangeCommands(createCommand: (usage: string) => CliCommand): void {
  for (const [name, description, action] of [
    ['trigger', 'run schedules now, even if they are paused', scheduleTrigger],
    ['pause', 'pause schedules until they are resumed', schedulePause],
    ['resume', 'resume paused schedules, skipping the runs that were due during the pause', scheduleResume],
    ['delete', 'delete schedules', scheduleDelete],
  ] as const)
    createCommand(`${name} <name...>`)
      .description(description)
      .httpAction(action)
      .examples(`millrace schedule ${name} report`)
}

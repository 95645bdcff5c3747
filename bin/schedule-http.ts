import type { Definition } from '../src/extensions/scheduler/definition.ts'
import type { BrokerHttp } from './broker-http.ts'
import { rightOf } from './counter-http.ts'

/** A schedule as a broker shows it. */
export interface ShownSchedule extends Definition {
  readonly id: string
  readonly state: {
    readonly paused: boolean
    readonly next: string | null
    readonly last: string | null
    readonly runs: number
    readonly missed: number
    readonly blocked_reason: string | null
  }
}

/** The path of a schedule, or of what can be done with it. */
export function schedulePath(id: string, deed = ''): string {
  return `/v1/schedules/${encodeURIComponent(id)}${deed}`
}

/** Has several schedules made or changed. Throws CliError with what the broker says. */
export async function putSchedules(
  http: BrokerHttp,
  schedules: readonly object[],
): Promise<readonly ShownSchedule[]> {
  const answer = rightOf(await http.askJson('POST', '/v1/schedules', { schedules }))
  return (answer as { readonly schedules: readonly ShownSchedule[] }).schedules
}

/** The next run of a schedule, or why there is none, in a few words. */
export function nextText({ state, depends_on: others }: ShownSchedule): string {
  if (state.blocked_reason !== null) return `blocked: ${state.blocked_reason}`
  if (state.paused) return 'paused'
  return state.next ?? (others === undefined ? 'never' : 'after its dependencies')
}

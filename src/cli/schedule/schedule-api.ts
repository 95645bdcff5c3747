import type { ScheduleDefinition } from '../../extensions/scheduler/definition.ts'
import type { BrokerHttpClient } from '../common/http/broker-http-client.ts'
import { bodyOrThrow } from '../common/http/broker-http-client.ts'

/** A cron schedule and its state, as returned by the HTTP API. */
export interface ScheduleResponse extends ScheduleDefinition {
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

/** Returns the HTTP path of a schedule, with an optional action suffix such as `/pause`. */
export function schedulePath(id: string, action = ''): string {
  return `/v1/schedules/${encodeURIComponent(id)}${action}`
}

/**
 * Creates or replaces several schedules in one request.
 * @throws CliError with the broker's message if the request fails
 */
export async function putSchedules(
  http: BrokerHttpClient,
  schedules: readonly object[],
): Promise<readonly ScheduleResponse[]> {
  const response = bodyOrThrow(await http.requestJson('POST', '/v1/schedules', { schedules }))
  return (response as { readonly schedules: readonly ScheduleResponse[] }).schedules
}

/** Returns a schedule's next run time, or a short reason why it has none. */
export function formatNextRun({ state, depends_on: dependencies }: ScheduleResponse): string {
  if (state.blocked_reason !== null) return `blocked: ${state.blocked_reason}`
  if (state.paused) return 'paused'
  return state.next ?? (dependencies === undefined ? 'never' : 'after its dependencies')
}

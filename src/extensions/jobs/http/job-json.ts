import type { HttpResponse } from '../../../endpoint/http-route.ts'
import type { JobSummary, LeasedJob } from '../state/job-commands.ts'

/** Returns the JSON representation of a job, without its payload, result and error. */
export function jobSummaryJson(queue: string, job: JobSummary) {
  const { id, state, priority, attempt, enqueuedMs, dueMs, endedMs, owner, isStopping } = job
  return {
    id,
    queue,
    state,
    priority,
    attempt,
    enqueued_at: formatTime(enqueuedMs),
    due_at: dueMs === null ? null : formatTime(dueMs),
    ended_at: endedMs === null ? null : formatTime(endedMs),
    owner,
    stopping: isStopping,
  }
}

/** Returns the JSON text of an array of leased jobs. */
export function leasedJobsText(jobs: readonly LeasedJob[]): string {
  const texts = jobs.map(({ id, token, attempt, payload, schedule }) => {
    const run = schedule && {
      schedule_id: schedule.id,
      scheduled_for: formatTime(schedule.scheduledMs),
      headers: schedule.headers,
    }
    return objectText({ id, token, attempt, ...run }, { payload: payload.text })
  })
  return `[${texts.join()}]`
}

/** Creates a 200 response from `fields`, and from `rawFields`, whose values are JSON text already. */
export function rawJsonResponse(
  fields: object,
  rawFields: Record<string, string | null>,
): HttpResponse<never> {
  return { status: 200, contentType: 'application/json', body: `${objectText(fields, rawFields)}\n` }
}

function objectText(fields: object, rawFields: Record<string, string | null>): string {
  let members = JSON.stringify(fields).slice(1, -1)
  for (const name in rawFields) members += `${members && ','}"${name}":${rawFields[name]}`
  return `{${members}}`
}

function formatTime(ms: number): string {
  return new Date(ms).toISOString()
}

const NEXT = '2026-12-25T01:30:00.000Z'
const NEXT_LOCAL = '2026-12-25T02:30:00+01:00'
const LAST = '2026-12-24T01:30:00.000Z'
const DEFINITION = {
  pattern: '30 2 * * *',
  zone: 'Europe/Berlin',
  target: { queue: 'reports', payload: 'daily' },
}
const STATE = {
  paused: false,
  next: NEXT,
  due: NEXT,
  last: null,
  runs: 0,
  missed: 0,
  blocked_reason: null,
  backfill: null,
}
const SCHEDULE = { id: 'report', ...DEFINITION, state: STATE }
const RUN = {
  run_id: `report@${LAST}`,
  schedule_id: 'report',
  scheduled_for: LAST,
  fired_at: '2026-12-24T01:30:00.002Z',
  state: 'completed',
  ended_at: '2026-12-24T01:30:12.480Z',
  attempt: 1,
  owner: 'host-1',
  error: null,
  stopping: false,
  queue: 'reports',
  job_id: '65536-3k9x2',
}

/** Summaries, descriptions and examples of the schedule operations in the OpenAPI document. */
export const SCHEDULER_ROUTE_DOCS = {
  listSchedules: {
    summary: 'List schedules',
    description:
      'Returns schedules sorted by name, one page at a time. Includes only the schedules on which you have the `describe` permission.',
    example: { response: { schedules: [SCHEDULE], next: null } },
  },
  putSchedules: {
    summary: 'Create or replace several schedules',
    description:
      'Saves up to 200 schedules atomically: if one is invalid, none is saved. Requires the `alter` permission on each schedule and access to its target (topic, webhook or queue).',
    example: {
      request: { schedules: [{ id: 'report', ...DEFINITION }] },
      response: { schedules: [SCHEDULE] },
    },
  },
  getSchedule: {
    summary: 'Get a schedule',
    description:
      'Returns the definition and current state of a schedule. The ETag identifies the definition and does not change when the schedule runs.',
    example: { parameters: { id: 'report' }, response: SCHEDULE },
  },
  putSchedule: {
    summary: 'Create or replace a schedule',
    description:
      'Saves a schedule that writes to a topic, calls a webhook or enqueues a job. A target topic or queue must already exist, and you need access to the target.',
    responses: { 200: 'The schedule was replaced.', 201: 'The schedule was created.' },
    example: { parameters: { id: 'report' }, request: DEFINITION, response: SCHEDULE },
  },
  patchSchedule: {
    summary: 'Create a schedule, or change some of its settings',
    description:
      'Settings that you omit keep their values. A change between a queue and another kind of target replaces the whole target. A new schedule needs `pattern` and `target`.',
    responses: { 200: 'The schedule existed.', 201: 'The schedule was created.' },
    example: { parameters: { id: 'report' }, request: DEFINITION, response: SCHEDULE },
  },
  deleteSchedule: {
    summary: 'Delete a schedule',
    description:
      'Deletes a schedule and cancels its unfinished runs and their jobs. Fails with 409 if another schedule that you may delete depends on it.',
    responses: { 200: 'The schedule was deleted. The body shows its last state.' },
    example: { parameters: { id: 'report' }, response: SCHEDULE },
  },
  previewSchedule: {
    summary: 'List the upcoming runs of a schedule',
    description:
      "Returns a schedule's next run times, taking the time zone, exclusions and jitter into account.",
    example: {
      parameters: { id: 'report', n: 1 },
      response: {
        runs: [{ run_id: `report@${NEXT}`, scheduled_for: NEXT, due: NEXT, due_local: NEXT_LOCAL }],
      },
    },
  },
  previewCron: {
    summary: 'Preview a cron pattern',
    description:
      'Returns the next run times of a pattern without saving a schedule. An invalid pattern also returns 200, with the reason in `error`.',
    example: {
      parameters: { pattern: DEFINITION.pattern, zone: DEFINITION.zone },
      response: { times: [NEXT], local_times: [NEXT_LOCAL], error: null },
    },
  },
  pauseSchedule: {
    summary: 'Pause a schedule',
    description:
      'Stops a schedule from firing until you resume it. You can still trigger a paused schedule manually.',
    responses: { 200: 'The schedule is paused.' },
    example: {
      parameters: { id: 'report' },
      response: { ...SCHEDULE, state: { ...STATE, paused: true, next: null, due: null } },
    },
  },
  resumeSchedule: {
    summary: 'Resume a schedule',
    description:
      'Resumes a paused schedule from the current time. Runs that were due during the pause are skipped.',
    responses: { 200: 'The schedule is active.' },
    example: { parameters: { id: 'report' }, response: SCHEDULE },
  },
  triggerSchedule: {
    summary: 'Run a schedule now',
    description:
      'Starts one extra run of a schedule, even if it is paused. The regular run times do not change. The request is rejected if the target does not exist, or has not accepted an earlier run.',
    example: {
      parameters: { id: 'report' },
      response: { run_id: 'report@2026-12-24T12:00:00.000Z-7cdJlkZs2mYT6hWbqVnNxg' },
    },
  },
  backfillSchedule: {
    summary: 'Backfill a schedule',
    description:
      'Starts one run of a schedule for each scheduled time in a past range, up to 10,000, even for times that have already run. A schedule can have only one backfill in progress.',
    example: {
      parameters: { id: 'report' },
      request: { start: '2026-01-01T00:00:00Z', end: '2026-01-08T00:00:00Z' },
      response: { runs: 7 },
    },
  },
  listRuns: {
    summary: 'List recent schedule runs',
    description:
      'Returns the last 10 runs and all unfinished runs of each schedule on which you have the `describe` permission. For older runs, read the `__runs` topic.',
    example: { response: { runs: [RUN], next: null, truncated: false } },
  },
} as const

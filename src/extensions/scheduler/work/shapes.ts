import type { JsonSchema } from '../../../base/http-route.ts'
import { exactObject } from '../../../base/json-shapes.ts'

/** The longest that a request for a run is kept without an answer: brokers that ask each other do not wait for ever. */
const WAIT_MS_MAX = 10_000
const DAY_MS = 86_400_000

const TOKEN: JsonSchema = {
  type: 'integer',
  minimum: 1,
  description: 'The fencing token of the lease on the run. Each new lease has a larger token.',
}

export const WORKER_PARAMETERS: Readonly<Record<string, JsonSchema>> = {
  worker: { type: 'string', description: 'The worker name, as set in `target.worker` of a schedule.' },
}

export const RUN_PARAMETERS: Readonly<Record<string, JsonSchema>> = {
  run_id: { type: 'string', description: 'The run ID, such as `backup@2026-12-24T00:00:00.000Z`.' },
}

/** The body of a request for a run. */
export const TAKE: JsonSchema = {
  ...exactObject(
    {
      owner: {
        type: 'string',
        maxLength: 200,
        default: '',
        description: 'A name for this worker process, such as its host name. Shown in run listings.',
      },
      lease_ms: {
        type: 'integer',
        minimum: 1_000,
        maximum: DAY_MS,
        default: 30_000,
        description:
          'The lease duration in milliseconds. The attempt fails unless the worker renews or finishes the run within this time.',
      },
      wait_ms: {
        type: 'integer',
        minimum: 0,
        maximum: WAIT_MS_MAX,
        default: 0,
        description: 'How long to wait if no run is available, in milliseconds.',
      },
    },
    [],
  ),
  title: 'TakeRunRequest',
  description: "A worker's request to lease the next available run.",
}

/** The answer to a worker that asks for a run. */
export const TAKEN: JsonSchema = {
  ...exactObject({
    run: {
      ...exactObject({
        run_id: { type: 'string' },
        schedule_id: { type: 'string' },
        scheduled_for: { type: 'string', description: 'The scheduled time of the run.' },
        attempt: { type: 'integer', minimum: 1, description: 'The attempt number, starting at 1.' },
        token: TOKEN,
        value: {
          type: ['string', 'null'],
          description: 'The input for the run: `target.value` of the schedule.',
        },
        headers: { type: 'object', additionalProperties: { type: 'string' } },
      }),
      type: ['object', 'null'],
      title: 'LeasedRun',
      description: 'The run that is now leased to the worker, or null if no run is available.',
    },
  }),
  title: 'TakeRunResponse',
  description: 'The leased run, or `"run": null` if no run became available within `wait_ms`.',
}

/** The body of a worker that goes on with a run, or has done it. */
export const HELD_RUN: JsonSchema = {
  ...exactObject({ token: TOKEN }),
  title: 'RunToken',
  description: 'The token that the worker received with its lease on the run.',
}

/** The body of a worker that could not do a run. */
export const FAILED_RUN: JsonSchema = {
  ...exactObject({ token: TOKEN, error: { type: 'string', maxLength: 10_000, default: '' } }, ['token']),
  title: 'RunFailure',
  description: "The worker's lease token and a description of the failure.",
}

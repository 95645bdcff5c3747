import type { JsonSchema } from '../../api/http-route.ts'
import { exactObject } from '../../api/json-schemas.ts'

/**
 * The maximum duration of a worker's long poll for a run. It is limited because requests forwarded between
 * brokers time out.
 */
const WAIT_MS_MAX = 10_000
const DAY_MS = 86_400_000

const TOKEN: JsonSchema = {
  type: 'integer',
  minimum: 1,
  description: "The fencing token of a worker's lease on a schedule run. Each new lease has a larger token.",
}

export const WORKER_PARAMETERS: Readonly<Record<string, JsonSchema>> = {
  worker: {
    type: 'string',
    description: 'The name of the worker group whose runs to take, as set in `target.worker` of a schedule.',
  },
}

export const RUN_PARAMETERS: Readonly<Record<string, JsonSchema>> = {
  run_id: {
    type: 'string',
    description: 'The ID of the schedule run, such as `backup@2026-12-24T00:00:00.000Z`.',
  },
}

export const TAKE_RUN_REQUEST_SCHEMA: JsonSchema = {
  ...exactObject(
    {
      owner: {
        type: 'string',
        maxLength: 200,
        default: '',
        description:
          'A name for this worker process, such as its host name. Shown in lists of schedule runs.',
      },
      lease_ms: {
        type: 'integer',
        minimum: 1_000,
        maximum: DAY_MS,
        default: 30_000,
        description:
          'The lease duration in milliseconds. The attempt fails unless the worker renews or finishes the schedule run within this time.',
      },
      wait_ms: {
        type: 'integer',
        minimum: 0,
        maximum: WAIT_MS_MAX,
        default: 0,
        description: 'How long to wait if no schedule run is available, in milliseconds.',
      },
    },
    [],
  ),
  title: 'TakeRunRequest',
  description: "A worker's request to lease the next available schedule run.",
}

export const TAKE_RUN_RESPONSE_SCHEMA: JsonSchema = {
  ...exactObject({
    run: {
      ...exactObject({
        run_id: { type: 'string' },
        schedule_id: { type: 'string' },
        scheduled_for: { type: 'string', description: 'The time for which the schedule run was planned.' },
        attempt: {
          type: 'integer',
          minimum: 1,
          description: 'The number of this attempt at the schedule run, starting at 1.',
        },
        token: TOKEN,
        value: {
          type: ['string', 'null'],
          description: 'The input for the schedule run: `target.value` of the schedule.',
        },
        headers: { type: 'object', additionalProperties: { type: 'string' } },
      }),
      type: ['object', 'null'],
      title: 'LeasedRun',
      description: 'The schedule run that is now leased to the worker, or null if no run is available.',
    },
  }),
  title: 'TakeRunResponse',
  description:
    'The schedule run leased to the worker, or `"run": null` if no run became available within `wait_ms`.',
}

/** The request body with which a worker renews its lease on a run or completes the run. */
export const RUN_TOKEN_SCHEMA: JsonSchema = {
  ...exactObject({ token: TOKEN }),
  title: 'RunToken',
  description: 'The fencing token that the worker received with its lease on the schedule run.',
}

/** The request body with which a worker reports a failed attempt. */
export const RUN_FAILURE_SCHEMA: JsonSchema = {
  ...exactObject({ token: TOKEN, error: { type: 'string', maxLength: 10_000, default: '' } }, ['token']),
  title: 'RunFailure',
  description:
    "The fencing token of the worker's lease on the schedule run, and a description of the failure.",
}

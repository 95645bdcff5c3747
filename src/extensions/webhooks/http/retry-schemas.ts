import type { JsonSchema } from '../../api/http-route.ts'
import { exactObject } from '../../api/json-schemas.ts'
import { RETRY_PROFILES } from '../worker/retry-policy.ts'

const HOUR_MS = 3_600_000
const RETRY_DELAY_MS_MAX = 7 * 24 * HOUR_MS

export const WEBHOOK_RETRY_SCHEMA: JsonSchema = {
  ...exactObject(
    {
      schedule_ms: {
        type: 'array',
        maxItems: 100,
        items: { type: 'integer', minimum: 0, maximum: RETRY_DELAY_MS_MAX },
        description:
          'The delay before each retry of a webhook delivery, in milliseconds. The number of entries is the number of retries. Overrides the predefined schedule in `profile`.',
      },
      profile: {
        type: 'string',
        enum: RETRY_PROFILES,
        description:
          'A predefined retry schedule for failed webhook deliveries. `standard` waits 1, 2, 4, 8 and 16 seconds, 1, 5 and 30 minutes, then 2, 5, 10 and 10 hours. `short` stops after the first five retries. `long` waits 5 seconds, 5 minutes, 30 minutes, then 2, 5, 10 and 10 hours. Default: `standard`.',
      },
      jitter: {
        type: 'number',
        minimum: 0,
        maximum: 1,
        description:
          'The largest fraction by which each webhook retry delay is randomly shortened or lengthened. Use 0 for exact delays. Default: 0.2.',
      },
    },
    [],
  ),
  title: 'WebhookRetry',
  description:
    'The retry schedule for failed webhook deliveries. A `Retry-After` response header can lengthen a delay.',
}

export const CIRCUIT_BREAKER_SCHEMA: JsonSchema = {
  ...exactObject(
    {
      failure_ratio: {
        type: 'number',
        minimum: 0.01,
        maximum: 1,
        description:
          'The fraction of recent webhook requests that must fail with a timeout, a connection error or status 408, 502, 503 or 504 to open the circuit breaker. Default: 0.5.',
      },
      window: {
        type: 'integer',
        minimum: 1,
        maximum: 1_000,
        description:
          'The number of recent webhook requests from which the circuit breaker calculates the failure ratio. Default: 20.',
      },
      min_requests: {
        type: 'integer',
        minimum: 1,
        maximum: 1_000,
        description:
          'The minimum number of webhook requests before the circuit breaker can open. It also opens when this many different records fail in a row, unless the receiver rejects them with a status such as 400 or 422. Capped at `window`, the number of recent requests it tracks. Default: 10.',
      },
      open_ms: {
        type: 'integer',
        minimum: 100,
        maximum: HOUR_MS,
        description:
          "How long the webhook's circuit breaker stays open before a probe request, in milliseconds. The time doubles after each failed probe, up to ten times this value. Default: 30 seconds.",
      },
    },
    [],
  ),
  title: 'WebhookBreaker',
  description:
    'The circuit breaker stops requests to a failing webhook receiver. While it is open, records wait without using up their retries.',
}

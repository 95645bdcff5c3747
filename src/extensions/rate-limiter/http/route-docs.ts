const EXAMPLE_RULE = { name: 'login', limit: 3, window: '1m' }
const EXAMPLE_COUNTS = {
  allowed: 1280,
  near: 41,
  rejected: 17,
  shadow: 0,
  keys: 312,
  evicted: 0,
  overrides: 2,
}
const EXAMPLE_DOMAIN = { domain: 'api', partition_by: 'key' }
const EXAMPLE_NAME = { name: 'login' }
const EXAMPLE_KEY = { ...EXAMPLE_NAME, key: 'ann' }
const EXAMPLE_OVERRIDE = { key: 'ann', limit: 10, expires_at_ms: 1_798_113_610_052 }

/** The OpenAPI text of the rate limiter's operations, by operation ID. */
export const LIMITER_ROUTE_DOCS = {
  listLimits: {
    summary: 'List rate limits',
    description: 'Returns every rate limit in a domain (namespace), with its statistics.',
    example: { response: { limits: [{ ...EXAMPLE_RULE, counts: EXAMPLE_COUNTS }] } },
  },
  getLimit: {
    summary: 'Get a rate limit',
    description:
      'Returns the definition and statistics of a rate limit. The `ETag` covers the definition only.',
    example: { parameters: EXAMPLE_NAME, response: { ...EXAMPLE_RULE, counts: EXAMPLE_COUNTS } },
  },
  listLimitDomains: {
    summary: 'List rate limit domains',
    description:
      'Returns a page of the domains (namespaces) that have rate limits. Lists only domains on which the caller has the `describe` permission.',
    example: { response: { domains: ['billing', 'default'], next: null } },
  },
  getLimitDomain: {
    summary: 'Get the settings of a rate limit domain',
    description:
      'Returns how a domain (namespace) is partitioned. A domain that was never used has the default.',
    example: { parameters: { domain: 'api' }, response: EXAMPLE_DOMAIN },
  },
  putLimitDomain: {
    summary: 'Partition a rate limit domain by key',
    description:
      'Sets whether the keys of a domain (namespace) are spread over all partitions, so that its checks can use all cores and brokers. A change returns 409 if the domain has rate limits.',
    example: { parameters: { domain: 'api' }, request: { partition_by: 'key' }, response: EXAMPLE_DOMAIN },
  },
  putLimit: {
    summary: 'Create or replace a rate limit',
    description:
      'Stores a rate limit durably. Omitted fields return to their defaults. The units that each key has used still count, unless the algorithm changes to or from `concurrency`. Overrides are kept.',
    responses: { 200: 'The rate limit was replaced.', 201: 'The rate limit was created.' },
    example: { parameters: EXAMPLE_NAME, request: { limit: 3, window: '1m' }, response: EXAMPLE_RULE },
  },
  patchLimit: {
    summary: 'Create a rate limit, or change some of its settings',
    description:
      'Settings that you omit keep their values. Those that do not apply to a new algorithm are removed. A new rate limit needs `limit` and its duration.',
    responses: { 200: 'The rate limit existed.', 201: 'The rate limit was created.' },
    example: { parameters: EXAMPLE_NAME, request: { limit: 3 }, response: EXAMPLE_RULE },
  },
  deleteLimit: {
    summary: 'Delete a rate limit',
    description: 'Deletes a rate limit, its overrides and its recorded usage.',
    responses: { 200: 'The rate limit was deleted. The body holds its definition and final statistics.' },
    example: { parameters: EXAMPLE_NAME, response: { ...EXAMPLE_RULE, counts: EXAMPLE_COUNTS } },
  },
  getTopKeys: {
    summary: 'List the busiest keys of a rate limit',
    description:
      'Returns the keys, such as user IDs, that had the most units allowed or rejected by a rate limit in the last one to two minutes. With many keys, the totals are approximate.',
    example: {
      parameters: EXAMPLE_NAME,
      response: {
        ...EXAMPLE_NAME,
        period_ms: 93_412,
        keys: [
          { key: 'bob', used: 5, rejected: 12 },
          { key: 'ann', used: 1, rejected: 0 },
        ],
      },
    },
  },
  listLimitOverrides: {
    summary: 'List the overrides of a rate limit',
    description: 'Returns a page of the keys that have their own limit.',
    example: { parameters: EXAMPLE_NAME, response: { overrides: [EXAMPLE_OVERRIDE], next: null } },
  },
  putLimitOverride: {
    summary: 'Raise or lower the rate limit of one key',
    description:
      'Stores an override durably. It applies to every check of the key, by name or by descriptor. The units that the key has used still count.',
    responses: { 200: 'The override was replaced.', 201: 'The override was created.' },
    example: {
      parameters: EXAMPLE_KEY,
      request: { limit: 10, expires_in: '7d' },
      response: EXAMPLE_OVERRIDE,
    },
  },
  patchLimitOverride: {
    summary: 'Create an override, or change some of its settings',
    description:
      'Like `putLimitOverride`, but an existing override keeps its `burst` and its expiry unless you set or unset them.',
    responses: { 200: 'The override existed.', 201: 'The override was created.' },
    example: { parameters: EXAMPLE_KEY, request: { limit: 10 }, response: EXAMPLE_OVERRIDE },
  },
  deleteLimitOverride: {
    summary: 'Delete the override of one key',
    description: "Returns the key to the rate limit's own size. The units that the key has used still count.",
    responses: { 200: 'The override was deleted.' },
    example: { parameters: EXAMPLE_KEY, response: EXAMPLE_OVERRIDE },
  },
  watchLimits: {
    summary: 'Stream rate limit statistics',
    description:
      'Sends the cumulative statistics of every rate limit in a domain (namespace) once per second.',
    example: {
      response: `id: 0\ndata: ${JSON.stringify({ limits: [{ ...EXAMPLE_NAME, counts: EXAMPLE_COUNTS }] })}\n\n`,
    },
  },
  checkLimits: {
    summary: 'Check a request against rate limits',
    description:
      'Consumes quota if the rate limits allow the request. A single rejected check returns 429; a batch returns 200 with one result per check. Set `action` to refund, penalize, reset or block a key, or to release a slot of a concurrency limit. If the domain is partitioned by key, the response has the header `Millrace-Partition-By: key`.',
    example: {
      request: { ...EXAMPLE_NAME, key: 'ann' },
      response: {
        allowed: true,
        ...EXAMPLE_NAME,
        limit: 3,
        remaining: 2,
        reset_ms: 20_000,
        retry_after_ms: 0,
      },
    },
  },
  shouldRateLimit: {
    summary: "Check rate limits in Envoy's format",
    description:
      "Accepts the JSON form of Envoy's `ShouldRateLimit` call, like the `/json` endpoint of Envoy's ratelimit service. Requires the `write` permission on the rate limit domain.",
    responses: {
      200: 'Every Envoy descriptor in the request is within its rate limits.',
      429: 'At least one Envoy descriptor in the request is over a rate limit.',
    },
    example: {
      request: { domain: 'edge', descriptors: [{ entries: [{ key: 'remote_address', value: '10.0.0.1' }] }] },
      response: {
        overallCode: 'OK',
        statuses: [
          {
            code: 'OK',
            currentLimit: { requestsPerUnit: 10, unit: 'SECOND', name: 'per-address' },
            limitRemaining: 9,
            durationUntilReset: '0.1s',
          },
        ],
      },
    },
  },
} as const

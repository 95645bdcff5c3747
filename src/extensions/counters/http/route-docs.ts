const WEB = { namespace: 'web' }
const HOME = { ...WEB, name: 'home' }
const SEARCHES = { ...WEB, name: 'searches' }
const LATENCY = { ...WEB, name: 'latency' }
const COUNTER = { name: 'home', value: '42' }
const SETTINGS = { windows: true, zone: 'Europe/Berlin', ttl: '90d' }

/** The OpenAPI text of the counter operations, by operation ID. */
export const COUNTER_ROUTE_DOCS = {
  addToCounters: {
    summary: 'Increment counters',
    description:
      'Adds to one counter, or to up to 1,000 counters in a batch, and creates any that do not exist. Increments are durable before the response is sent. Send an `Idempotency-Key` to make retries safe.',
    example: { parameters: WEB, request: { name: 'home', by: 1, get: true }, response: COUNTER },
  },
  listCounters: {
    summary: 'List counters',
    description: 'Returns a page of the counters in a namespace, sorted by name.',
    example: { parameters: WEB, response: { counters: [COUNTER], next: null } },
  },
  getCounter: {
    summary: 'Get a counter',
    description:
      "Returns the value of a counter. With `window`, also returns the amount added in that recent period, such as `5m`. Tracking of recent amounts starts with the first such request, unless the counter's namespace has the `windows` setting enabled.",
    example: { parameters: HOME, response: COUNTER },
  },
  deleteCounter: {
    summary: 'Delete a counter',
    description:
      'Deletes a counter with its sketches (distinct count, top-k, quantiles) and per-time-window totals, and returns its last value.',
    example: { parameters: HOME, response: COUNTER },
  },
  resetCounter: {
    summary: 'Reset a counter',
    description:
      'Atomically sets a counter to 0 and returns its previous value. Also clears its sketches (distinct count, top-k, quantiles), but keeps its per-time-window totals.',
    example: { parameters: HOME, response: COUNTER },
  },
  watchCounter: {
    summary: 'Stream the value of a counter',
    description:
      "Sends a counter's current value, then the new value at most once per second while it changes.",
    example: { parameters: HOME, response: `id: 0\ndata: ${JSON.stringify(COUNTER)}\n\n` },
  },
  listNamespaces: {
    summary: 'List counter namespaces',
    description:
      'Returns a page of counter namespaces (named groups of counters), sorted by name. Lists only namespaces on which the caller has the `describe` permission.',
    example: { response: { namespaces: [{ name: 'web', counters: 412, settings: SETTINGS }], next: null } },
  },
  getCounterSettings: {
    summary: 'Get the settings of a counter namespace',
    description: 'Returns the settings of a counter namespace, or 404 if it has none.',
    example: { parameters: WEB, response: SETTINGS },
  },
  putCounterSettings: {
    summary: 'Create or replace the settings of a counter namespace',
    description:
      'Replaces all settings of a counter namespace. After a 503, the change may apply to only some of its counters, so send the request again.',
    responses: {
      200: 'The counter namespace settings were replaced.',
      201: 'The counter namespace settings were created.',
    },
    example: { parameters: WEB, request: SETTINGS, response: SETTINGS },
  },
  deleteCounterSettings: {
    summary: 'Delete the settings of a counter namespace',
    description: 'Removes all settings of a counter namespace. Its counters are kept.',
    responses: { 200: 'The counter namespace settings were deleted. The body holds their last values.' },
    example: { parameters: WEB, response: SETTINGS },
  },
  addElements: {
    summary: 'Add elements to a distinct count',
    description:
      "Adds elements, such as visitor IDs, to the counter's HyperLogLog sketch. The elements themselves are not stored.",
    example: { parameters: HOME, request: ['ann', 'bob'], response: { name: 'home', changed: true } },
  },
  countUniques: {
    summary: 'Get a distinct count',
    description: 'Estimates the number of distinct elements in one counter, or in the union of several.',
    example: { parameters: HOME, response: { name: 'home', uniques: 2 } },
  },
  addItems: {
    summary: 'Add items to a top-k list',
    description:
      "Counts occurrences of items, such as search terms, in a counter's top-k list. Each counter tracks its top 1,000 items.",
    example: {
      parameters: SEARCHES,
      request: ['bread', { item: 'soup', by: 4 }],
      response: { name: 'searches' },
    },
  },
  getTopItems: {
    summary: 'List the most frequent items',
    description:
      'Returns the `k` most frequent items of a counter. Counts are exact until the counter has seen more than 1,000 distinct items.',
    example: {
      parameters: SEARCHES,
      response: {
        name: 'searches',
        top: [
          { item: 'soup', count: 4, error: 0 },
          { item: 'bread', count: 1, error: 0 },
        ],
      },
    },
  },
  addValues: {
    summary: 'Add values to a quantile sketch',
    description:
      'Records measurements, such as latencies, in a counter so that you can query their quantiles.',
    example: { parameters: LATENCY, request: [12.5, 8, 9.25, 310], response: { name: 'latency' } },
  },
  getQuantiles: {
    summary: 'Get quantiles',
    description:
      'Returns up to 20 quantiles (percentiles) of the values recorded in a counter, accurate to 1%.',
    example: {
      parameters: { ...LATENCY, q: '0.5,1' },
      response: {
        name: 'latency',
        count: 4,
        quantiles: [
          { q: 0.5, value: 9.27617 },
          { q: 1, value: 307.221 },
        ],
      },
    },
  },
} as const

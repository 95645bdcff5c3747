import { bindRoutes, defineRoute } from '../../../endpoint/define-route.ts'
import { type HttpRoute, jsonResponse } from '../../../endpoint/http-route.ts'
import {
  exactObject,
  integer,
  nonNegativeInteger,
  object,
  string,
  withRequirement,
} from '../../../endpoint/json-schemas.ts'
import { isRejected } from '../../../state-machine/pending-requests.ts'
import { COUNTER_NAMESPACE_PATTERN, counterMachineKey } from '../counter-name.ts'
import type { CounterPort, ReplyWith } from '../state/counter-command.ts'
import { addAmounts, type Contribution, TIMELINES_MAX } from '../state/multi-cluster/contributions.ts'
import { CounterRouter } from './counter-router.ts'
import { changeErrorMessage, counterAccess } from './counter-routes.ts'
import { COUNTER_NAME_SCHEMA, COUNTER_SCHEMA } from './counter-schemas.ts'
import { counterNotFound, counterProblem, countersUnavailableProblem, unwrap } from './problems.ts'
import { COUNTER_ROUTE_DOCS } from './route-docs.ts'

const AMOUNT_SCHEMA = withRequirement(
  { type: 'string', pattern: '^\\d{1,40}$' },
  'be a string that contains a non-negative integer',
)

const CONTRIBUTION_PROPERTIES = {
  epoch: nonNegativeInteger(
    "Increases when the counter is reset. In a merge, a cluster's contribution with a higher epoch replaces its earlier one.",
    { maximum: Number.MAX_SAFE_INTEGER - 1 },
  ),
  up: {
    ...AMOUNT_SCHEMA,
    description: 'The sum of all positive increments that one cluster made to the counter.',
  },
  down: {
    ...AMOUNT_SCHEMA,
    description:
      'The sum of all negative increments that one cluster made to the counter, as an absolute value.',
  },
  timelines: {
    type: 'array',
    maxItems: TIMELINES_MAX,
    description:
      'The shares of `up` and `down` that the cluster counted after each restore or unsafe recovery, oldest first. Absent if there was none.',
    items: exactObject('CounterTimeline', {
      properties: {
        timeline: integer('Identifies the restore or recovery.', { minimum: 1, maximum: 2 ** 32 }),
        up: { ...AMOUNT_SCHEMA, description: 'The share of `up`.' },
        down: { ...AMOUNT_SCHEMA, description: 'The share of `down`.' },
      },
    }),
  },
} as const
const CONTRIBUTION_SCHEMA = object('CounterPart', {
  description: "One cluster's contribution to a counter that several clusters increment.",
  properties: CONTRIBUTION_PROPERTIES,
  required: ['epoch', 'up', 'down'],
})

/** The response body that lists each cluster's contribution to a counter. */
const CONTRIBUTIONS_SCHEMA = object('CounterParts', {
  description: "Each cluster's contribution to a counter that several clusters increment.",
  properties: {
    name: COUNTER_NAME_SCHEMA,
    own: CONTRIBUTION_SCHEMA,
    imported: {
      type: 'object',
      additionalProperties: CONTRIBUTION_SCHEMA,
      description:
        'The contributions to this counter that were merged from other clusters, by cluster name (`origin`).',
    },
  },
})

/** The request body for merging another cluster's contribution into a counter. */
const MERGE_REQUEST_SCHEMA = exactObject('ImportedPart', {
  description:
    "Another cluster's contribution to the counter (`own` in its response to `getCounterParts`), with that cluster's name.",
  properties: {
    origin: string(
      'Your name for the cluster whose counter contribution you are merging. Use the same name in every merge.',
      withRequirement(
        { pattern: COUNTER_NAMESPACE_PATTERN.source },
        'have 1 to 249 letters, digits, dots, hyphens or underscores',
      ),
    ),
    ...CONTRIBUTION_PROPERTIES,
  },
  required: ['origin', 'epoch', 'up', 'down'],
})

/** The response body with a counter's value after another cluster's contribution was merged. */
const MERGE_RESPONSE_SCHEMA = {
  ...COUNTER_SCHEMA,
  description: "The counter after another cluster's contribution was merged into it.",
}

/**
 * Returns the HTTP routes that export and merge each cluster's contribution to a shared counter; see
 * docs/guides/counters.md.
 */
export function multiClusterRoutes(port: CounterPort): readonly HttpRoute[] {
  return bindRoutes('Counters', COUNTER_ROUTE_DOCS, port, { getCounterParts, mergeCounterPart })
}

const getCounterParts = defineRoute('GET', '/v1/counters/:namespace/:name/parts', {
  ...counterAccess('read'),
  responseSchemas: { 200: CONTRIBUTIONS_SCHEMA },
  async handle({ parameters }, port: CounterPort) {
    const { namespace, name } = parameters
    if (await port.isUnused()) return counterNotFound(namespace, name)
    const key = counterMachineKey(namespace, name)
    const reply = unwrap(await port.submit(key, { kind: 'parts', namespace, name }, null))
    const { parts, limit } = reply as ReplyWith<'parts'>
    if (limit !== undefined) return counterProblem('not-counted', `${limit}: delete unused counters`)
    if (parts === null) return counterNotFound(namespace, name)
    const imported = parts.imported.map(([origin, part]) => [origin, contributionBody(part)] as const)
    const own = contributionBody(parts.own!)
    return jsonResponse(200, { name, own, imported: Object.fromEntries(imported) })
  },
})

function contributionBody(part: Contribution) {
  return mapAmounts(part, String)
}

function mapAmounts<Mapped>(
  { epoch, up, down, timelines }: Contribution,
  map: (amount: Contribution['up']) => Mapped,
) {
  const mapped = timelines?.map((totals) => ({ ...totals, up: map(totals.up), down: map(totals.down) }))
  return { epoch, up: map(up), down: map(down), ...(mapped && { timelines: mapped }) }
}

const mergeCounterPart = defineRoute('POST', '/v1/counters/:namespace/:name/parts', {
  ...counterAccess('write'),
  body: MERGE_REQUEST_SCHEMA,
  responseSchemas: { 200: MERGE_RESPONSE_SCHEMA },
  async handle(request, port: CounterPort) {
    const { namespace, name } = request.parameters
    const { origin } = request.body
    const part = mapAmounts(request.body, (amount) => addAmounts(amount, 0))
    const change = { kind: 'merge', name, origin, part } as const
    const results = await new CounterRouter(port).change(namespace, [change], request)
    if (isRejected(results))
      return countersUnavailableProblem(
        results,
        'send the request again (repeating a merge does not count twice)',
      )
    const [result] = results
    if ('error' in result!) return counterProblem('not-counted', changeErrorMessage(result))
    return jsonResponse(200, { name, value: String(result!.value) })
  },
})

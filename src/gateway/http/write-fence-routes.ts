import { bindRoutes, defineRoute } from '../../endpoint/define-route.ts'
import { failWith } from '../../endpoint/http-problem.ts'
import { type HttpRequest, type HttpRoute, jsonResponse } from '../../endpoint/http-route.ts'
import {
  arrayOf,
  boolean,
  exactObject,
  nonNegativeInteger,
  nullableInteger,
  nullableString,
  object,
  string,
} from '../../endpoint/json-schemas.ts'
import {
  describeUnconfirmed,
  isDrainingOutput,
  type SwitchRequest,
  type SwitchState,
  type WriteFence,
  type WriteFenceOutcome,
  type WriteFenceRequest,
} from '../../model/broker/write-fence.ts'
import { gatewayProblemResponse, STILL_STARTING } from './problem.ts'

type Actor = Pick<HttpRequest, 'principal' | 'clientHost'>

/** The broker components behind the routes. `writeFence` is the `WriteFenceCoordinator`. */
interface Components {
  readonly writeFence: {
    readonly clusterId: string
    readonly fence: WriteFence | null
    catchUp(): Promise<boolean>
    set(request: WriteFenceRequest): Promise<WriteFenceOutcome>
    runSwitchStep(request: SwitchRequest): Promise<SwitchState | null>
    remove(options: { keepsReplaced: boolean }): Promise<WriteFenceOutcome>
  }
  readonly services: { waitForOutput(): Promise<readonly string[]> }
  readonly security: {
    readonly audit: { recordChange(actor: Actor, api: string, names: readonly string[]): void } | null
  }
}

const FENCE = object('ClusterFence', {
  description: 'Whether the cluster rejects client writes.',
  properties: {
    fenced: boolean('Whether the fence is set.'),
    confirmed: boolean(
      'Whether every broker that is not down has confirmed the fence. A backup that starts then has every acknowledged write.',
    ),
    allows_links: boolean('Whether links and admin changes continue, for a failback.'),
    reason: nullableString('Why the cluster was fenced, or null if it is not fenced.'),
    since_ms: nullableInteger(
      'When the cluster was fenced, in milliseconds since the Unix epoch, or null if it is not fenced.',
    ),
  },
})

const SWITCH_STATE = object('SwitchState', {
  description: 'The state of a primary after a step of a planned switch.',
  properties: {
    cluster_id: string("The cluster ID. If it differs from the request's, the step has changed nothing."),
    fence: FENCE,
    fence_id: nullableString('The ID of the fence, or null if the cluster is not fenced.'),
    replaced: boolean('Whether a standby has replaced the cluster, or is about to.'),
    replaced_by: nullableString('The `reason` of the request that has set `replaced`, or null.'),
    down_brokers: arrayOf(nonNegativeInteger('A node ID.'), 'The brokers that this broker cannot reach.'),
    obstacle: nullableString('Why the check or the fence has failed, or null.'),
    secrets_key_ids: arrayOf(string('A key ID.'), 'The public IDs of the keys in `secrets.key`.'),
  },
})

const CLUSTER_ID = 'kLrN6Yh0QyOhQ9kYlbHzUg'
const REASON = 'switch to the standby in eu-west'
const FENCED = {
  fenced: true,
  confirmed: true,
  allows_links: false,
  reason: REASON,
  since_ms: 1_798_113_610_052,
}
const DOCS = {
  getClusterFence: {
    summary: 'Get the fence',
    description: 'Returns whether the cluster is fenced, and why. Fails if the controller is unavailable.',
    example: { response: FENCED },
  },
  fenceCluster: {
    summary: 'Fence the cluster',
    description:
      'Makes the cluster reject client writes and stop its services, until it is unfenced. Succeeds when every broker has confirmed that, except for brokers that are down and that no partition depends on, and the services have written their buffered output. Otherwise the status is 503, the fence may be set, and you can repeat the request. An existing fence keeps its reason.',
    example: { request: { reason: REASON }, response: FENCED },
  },
  fenceReplacedCluster: {
    summary: 'Fence a cluster whose standby was promoted',
    description:
      'Works like `PUT /v1/cluster/fence`, but with the permission of a backup user. The status is 409 if this cluster has another ID, because the address of the old primary may lead to the new one. `millrace backup` calls this operation.',
    example: { request: { cluster_id: CLUSTER_ID, reason: REASON }, response: FENCED },
  },
  runSwitchStep: {
    summary: 'Run a step of a planned switch',
    description:
      'Checks that the cluster can be backed up, fences it, marks it as replaced, or removes the fence again. Each step can be repeated. `millrace backup promote` calls this operation.',
    example: {
      request: { step: 'fence', cluster_id: CLUSTER_ID, reason: REASON },
      response: {
        cluster_id: CLUSTER_ID,
        fence: FENCED,
        fence_id: '9c1f04e7b2a85d3360fe1a42',
        replaced: false,
        replaced_by: null,
        down_brokers: [3],
        obstacle: null,
        secrets_key_ids: ['5be0c41d97a2'],
      },
    },
  },
  unfenceCluster: {
    summary: 'Unfence the cluster',
    description:
      'Makes the cluster accept writes again, and restarts its services. Succeeds even if the cluster is not fenced. The status is 409 if a promoted standby has replaced the cluster, unless you set `force`.',
    example: { response: fenceJson(null) },
  },
} as const

const NO_CONTROLLER = gatewayProblemResponse(
  'not-ready',
  'the controller is unavailable, or another request is changing the fence; retry shortly',
)
const REPLACED = gatewayProblemResponse(
  'conflict',
  'a promoted standby has replaced this cluster, and both would accept writes and run the same schedules and webhooks. If the new cluster is shut down for good, unfence with --force',
)
const LISTED_MAX = 10
const CHANGE = { requires: { operation: 'alter', type: 'cluster' }, isSelfAuditing: true } as const

/** Returns the routes of `millrace cluster fence`. `getComponents` returns null while the broker is starting. */
export function writeFenceRoutes(getComponents: () => Components | null): readonly HttpRoute[] {
  const requireComponents = () => getComponents() ?? failWith(STILL_STARTING)
  return bindRoutes('Cluster', DOCS, requireComponents, {
    getClusterFence,
    fenceCluster,
    fenceReplacedCluster,
    runSwitchStep,
    unfenceCluster,
  })
}

const getClusterFence = defineRoute('GET', '/v1/cluster/fence', {
  requires: { operation: 'describe', type: 'cluster' },
  responseSchemas: { 200: FENCE },
  async handle(_request, getComponents: () => Components) {
    const { writeFence } = getComponents()
    return (await writeFence.catchUp()) ? jsonResponse(200, fenceJson(writeFence.fence)) : NO_CONTROLLER
  },
})

const REASON_SCHEMA = string('Why you fence the cluster. Health checks and the console show this text.', {
  minLength: 1,
  maxLength: 200,
})

const fenceCluster = defineRoute('PUT', '/v1/cluster/fence', {
  ...CHANGE,
  body: exactObject('FenceRequest', {
    required: ['reason'],
    properties: {
      reason: REASON_SCHEMA,
      allow_links: boolean(
        'Lets links, admin changes and offset commits continue, for a failback. Producers and services stay stopped.',
        { default: false },
      ),
    },
  }),
  responseSchemas: { 200: FENCE },
  async handle(request, getComponents: () => Components) {
    if (request.body.reason.trim() === '')
      return gatewayProblemResponse(
        'bad-request',
        'the reason is blank: state why the cluster rejects writes',
      )
    getComponents().security.audit?.recordChange(request, 'fenceCluster', [request.body.reason])
    const { reason, allow_links: allowsLinks } = request.body
    return setFence(getComponents(), { reason, allowsLinks, drainsOutput: !allowsLinks })
  },
})

const fenceReplacedCluster = defineRoute('PUT', '/v1/backups/fence', {
  ...CHANGE,
  requires: { operation: 'cluster-action', type: 'cluster' },
  body: exactObject('ReplacedCluster', {
    properties: {
      cluster_id: string('The ID of the cluster that a standby has replaced.', { maxLength: 300 }),
      reason: REASON_SCHEMA,
    },
  }),
  responseSchemas: { 200: FENCE },
  async handle(request, getComponents: () => Components) {
    const { writeFence, security } = getComponents()
    if (request.body.cluster_id !== writeFence.clusterId)
      return gatewayProblemResponse('conflict', `this is another cluster: its ID is ${writeFence.clusterId}`)
    security.audit?.recordChange(request, 'fenceReplacedCluster', [request.body.reason])
    return setFence(getComponents(), { reason: request.body.reason, isReplaced: true })
  },
})

async function setFence({ writeFence, services }: Components, request: WriteFenceRequest) {
  const outcome = await writeFence.set(request)
  if ('rejected' in outcome) return NO_CONTROLLER
  const obstacle = describeUnconfirmed(outcome)
  if (obstacle === null) {
    const { fence } = writeFence
    const left = isDrainingOutput(fence) ? await services.waitForOutput() : []
    if (writeFence.fence?.id !== fence?.id) return NO_CONTROLLER
    return left.length === 0 ? jsonResponse(200, fenceJson(writeFence.fence)) : unwrittenOutputResponse(left)
  }
  const detail = `the fence is set and the cluster rejects writes, but ${obstacle}. Start or reconnect them and fence the cluster again, or undo this with 'millrace cluster unfence'`
  return gatewayProblemResponse('fence-unconfirmed', detail, { brokers: outcome.unconfirmedBrokers })
}

function unwrittenOutputResponse(left: readonly string[]) {
  const more = left.length > LISTED_MAX ? `; and ${left.length - LISTED_MAX} more` : ''
  return gatewayProblemResponse(
    'not-ready',
    `the fence is set and the cluster rejects writes, but records of services may not have reached their topics: ${left.slice(0, LISTED_MAX).join('; ')}${more}. Check 'millrace cluster health', and fence the cluster again. For a missing or denied topic, first unfence the cluster, and create the topic or grant the permission. If you promote a link now, it lacks these records; a backup has them`,
  )
}

const runSwitchStep = defineRoute('POST', '/v1/cluster/switch', {
  ...CHANGE,
  body: exactObject('SwitchStep', {
    required: ['step', 'cluster_id', 'reason'],
    properties: {
      step: {
        type: 'string',
        enum: ['check', 'fence', 'commit', 'cancel'],
        description: 'The step. `cancel` removes only a fence that has this `reason`.',
      },
      cluster_id: string('The ID of the cluster that the standby follows.', { maxLength: 300 }),
      reason: REASON_SCHEMA,
      fence_id: string('For `commit`, the fence that the final backup has.', { maxLength: 50 }),
      force: boolean('Lets `cancel` also undo a `commit` that had this `reason`.', { default: false }),
    },
  }),
  responseSchemas: { 200: SWITCH_STATE },
  async handle(request, getComponents: () => Components) {
    const { writeFence, security } = getComponents()
    const { step, cluster_id: clusterId, reason, fence_id: fenceId, force: isForced } = request.body
    if (step !== 'check') security.audit?.recordChange(request, 'runSwitchStep', [step, reason])
    const state = await writeFence.runSwitchStep({ step, clusterId, reason, fenceId, isForced })
    if (state === null) return NO_CONTROLLER
    return jsonResponse(200, {
      cluster_id: state.clusterId,
      fence: fenceJson(state.fence),
      fence_id: state.fence?.id ?? null,
      replaced: state.fence?.isReplaced ?? false,
      replaced_by: state.fence?.replacedBy ?? null,
      down_brokers: [...state.downBrokers],
      obstacle: state.obstacle,
      secrets_key_ids: [...state.secretsKeyIds],
    })
  },
})

const unfenceCluster = defineRoute('DELETE', '/v1/cluster/fence', {
  ...CHANGE,
  query: {
    force: boolean('Unfences even a cluster that a promoted standby has replaced.', { default: false }),
  },
  responseSchemas: { 200: FENCE },
  async handle(request, getComponents: () => Components) {
    const { writeFence, security } = getComponents()
    if (!(await writeFence.catchUp())) return NO_CONTROLLER
    if (writeFence.fence?.isReplaced && !request.query.force) return REPLACED
    security.audit?.recordChange(request, 'unfenceCluster', [])
    const outcome = await writeFence.remove({ keepsReplaced: !request.query.force })
    if (writeFence.fence?.isReplaced && !request.query.force) return REPLACED
    return 'rejected' in outcome ? NO_CONTROLLER : jsonResponse(200, fenceJson(writeFence.fence))
  },
})

function fenceJson(fence: SwitchState['fence']) {
  return {
    fenced: fence !== null,
    confirmed: fence?.isConfirmed ?? false,
    allows_links: fence?.allowsLinks ?? false,
    reason: fence?.reason ?? null,
    since_ms: fence?.sinceMs ?? null,
  }
}

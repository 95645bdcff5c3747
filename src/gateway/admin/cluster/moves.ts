import { chunksOf, sumBy } from '../../../base/collections.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { defineRoute } from '../../../endpoint/define-route.ts'
import { jsonResponse } from '../../../endpoint/http-route.ts'
import {
  arrayOf,
  boolean,
  exactObject,
  integer,
  nonNegativeInteger,
  object,
} from '../../../endpoint/json-schemas.ts'
import { describeBrokers } from '../../../kafka-client/admin/cluster-admin.ts'
import { alterConfigs, describeConfigs } from '../../../kafka-client/admin/config-admin.ts'
import { electLeaders } from '../../../kafka-client/admin/election-admin.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import { fetchBalanceInput } from '../../../kafka-client/reassignment/balance-input.ts'
import { scanPlacements } from '../../../kafka-client/reassignment/partition-placement.ts'
import { listOngoingReassignments, reassign } from '../../../kafka-client/reassignment/reassignments.ts'
import type { TopicPartition } from '../../../kafka-client/topic-partition.ts'
import { RebalancePlanner } from '../../../model/broker/rebalance-plan.ts'
import type { AdminContext } from '../admin-route.ts'
import { describeMembers, findBroker, ifAvailable } from './cluster-view.ts'
import { alsoOnCluster, brokerId, brokerIds, onCluster, PARTITION } from './schemas.ts'

const PARTITIONS_MAX = 1000
const CHANGES_PER_REQUEST = 100
const ERRORS_MAX = 100
const THROTTLE_CONFIG = 'replica.copy.bytes.per.second'

const CHANGES = object('PartitionChanges', {
  description: 'The result of a change to several partitions. Each partition succeeds or fails on its own.',
  properties: {
    changed: nonNegativeInteger('The number of partitions for which the change was accepted.'),
    failed: nonNegativeInteger('The number of partitions for which the change failed.'),
    errors: arrayOf({ type: 'string' }, `The first ${ERRORS_MAX} error messages. Each names its partition.`),
  },
})
const TARGET = {
  ...PARTITION,
  replicas: brokerIds('The brokers that should hold a replica, the preferred leader first.'),
}
const ORDERS = { topic: 'orders', partition: 0 }
const ONE_CHANGED = { changed: 1, failed: 0, errors: [] }

const ON_SELECTED_PARTITIONS = {
  example: { request: { partitions: [ORDERS] }, response: ONE_CHANGED },
  ...onCluster('alter'),
  body: exactObject('PartitionSelection', {
    properties: {
      partitions: arrayOf(
        exactObject('SelectedPartition', { properties: PARTITION }),
        'The partitions to change. Default: all.',
        { maxItems: PARTITIONS_MAX },
      ),
    },
    required: [],
  }),
  responseSchemas: { 200: CHANGES },
} as const

const startReassignments = defineRoute('POST', '/v1/cluster/reassignments', {
  summary: 'Reassign partitions',
  description:
    'Moves replicas to other brokers in the background, or changes the replication factor or preferred leader. Old replicas are removed after the new ones have caught up.',
  example: { request: { reassignments: [{ ...ORDERS, replicas: [1, 2, 4] }] }, response: ONE_CHANGED },
  ...onCluster('alter'),
  body: exactObject('ReassignmentRequest', {
    properties: {
      reassignments: arrayOf(
        exactObject('ReassignmentTarget', { properties: TARGET }),
        'The new replicas of each partition.',
        { maxItems: PARTITIONS_MAX },
      ),
    },
  }),
  responseSchemas: { 200: CHANGES },
  handle: async ({ body }, { cluster }: AdminContext) =>
    jsonResponse(200, await reassignEach(cluster, body.reassignments)),
})

const cancelReassignments = defineRoute('POST', '/v1/cluster/reassignments/cancel', {
  summary: 'Cancel reassignments',
  description:
    'Returns partitions to their previous replicas, and skips those that are not moving. A drain starts its moves again until you change the state of the broker.',
  ...ON_SELECTED_PARTITIONS,
  async handle({ body }, { cluster }: AdminContext) {
    const moves = await listOngoingReassignments(cluster, body.partitions)
    const cancellations = moves.map((move) => ({ ...move, replicas: null }))
    return jsonResponse(200, await reassignEach(cluster, cancellations))
  },
})

const electPreferredLeaders = defineRoute('POST', '/v1/cluster/elections', {
  summary: 'Elect preferred leaders',
  description:
    'Makes the first replica of each partition its leader, and waits for the result. By default, covers all topics that you may describe.',
  ...ON_SELECTED_PARTITIONS,
  async handle({ body }, { cluster }: AdminContext) {
    const partitions =
      body.partitions ??
      (await scanPlacements(cluster)).filter(({ leaderId, replicas }) => leaderId !== replicas[0])
    return jsonResponse(200, await electEach(cluster, partitions))
  },
})

const BYTES = nonNegativeInteger('The number of bytes to copy.')
const MOVE = object('RebalanceMove', {
  properties: { ...TARGET, before: brokerIds('The brokers that hold a replica now.'), bytes: BYTES },
})

const rebalanceCluster = defineRoute('POST', '/v1/cluster/rebalance', {
  isReadOnly: ({ body }) => body.dry_run,
  summary: 'Rebalance the cluster',
  description: `Plans and starts up to ${PARTITIONS_MAX} moves that even out data, replicas and preferred leaders across the active brokers. Covers the topics that you may describe. Also requires \`describe-configs\` on the cluster.`,
  example: {
    request: { dry_run: false },
    response: {
      moves: [{ ...ORDERS, before: [1, 2, 3], replicas: [1, 2, 4], bytes: 5e9 }],
      bytes: 5e9,
      complete: true,
      ...ONE_CHANGED,
    },
  },
  ...onCluster('alter'),
  extraPermissions: () => alsoOnCluster('describe-configs'),
  body: exactObject('RebalanceRequest', {
    properties: {
      dry_run: boolean('Return the plan without starting it.', { default: false }),
      broker: brokerId(
        'Move replicas and leaders only to this active broker, for example after it has joined.',
      ),
    },
    required: [],
  }),
  responseSchemas: {
    200: object('Rebalance', {
      description: 'A rebalance plan, and the result of starting it.',
      properties: {
        moves: arrayOf(MOVE, 'The planned moves. Empty if the cluster is balanced.'),
        bytes: BYTES,
        complete: boolean(
          'False if the plan reached its size limit. Rebalance again when its moves have finished.',
        ),
        ...CHANGES.properties,
      },
    }),
  },
  async handle({ body: { broker = null, dry_run } }, { cluster }: AdminContext) {
    if (broker !== null) findBroker(await describeMembers(cluster), broker)
    const { brokers, partitions } = await fetchBalanceInput(cluster, await scanPlacements(cluster))
    const timeSlice = new TimeSlice(cluster.environment)
    await timeSlice.next()
    const planner = new RebalancePlanner(brokers, partitions, broker === null ? {} : { targetIds: [broker] })
    const complete = await runPlanner(planner, timeSlice)
    const moves = planner.moves().map(({ copiedBytes, ...move }) => ({ ...move, bytes: copiedBytes }))
    const changes = await reassignEach(cluster, dry_run ? [] : moves)
    // Automatic leader rebalancing later elects the replicas that are still being copied.
    if (changes.changed > 0) await ifAvailable(cluster, electEach(cluster, moves))
    return jsonResponse(200, {
      moves,
      bytes: sumBy(moves, ({ bytes }) => bytes),
      complete,
      ...changes,
    })
  },
})

const RATE = {
  bytes_per_second: integer(
    'The rate at which each broker sends data to replicas that are catching up, in addition to new writes.',
    { minimum: 1, maximum: Number.MAX_SAFE_INTEGER },
  ),
}
const THROTTLE = object('ReplicationThrottle', {
  description: 'The throttle of the broker that handled the request.',
  properties: RATE,
})
const RATE_EXAMPLE = { bytes_per_second: 41_943_040 }

const getReplicationThrottle = defineRoute('GET', '/v1/cluster/throttle', {
  summary: 'Get the replication throttle',
  description: `Returns \`${THROTTLE_CONFIG}\`, which limits reassignments, drains and catching up after an outage. Kafka's replication throttle configs take precedence if they are set.`,
  example: { response: RATE_EXAMPLE },
  ...onCluster('describe-configs'),
  responseSchemas: { 200: THROTTLE },
  handle: async (_, { cluster }: AdminContext) => jsonResponse(200, await throttleOf(cluster)),
})

const setReplicationThrottle = defineRoute('PUT', '/v1/cluster/throttle', {
  summary: 'Set the replication throttle',
  description: `Sets \`${THROTTLE_CONFIG}\` for all brokers, including for moves in progress. An empty object restores the default.`,
  example: { request: RATE_EXAMPLE, response: RATE_EXAMPLE },
  ...onCluster('alter-configs'),
  body: exactObject('ReplicationThrottleRequest', { properties: RATE, required: [] }),
  responseSchemas: { 200: THROTTLE },
  async handle({ body }, { cluster }: AdminContext) {
    // A client that may not read the result must be denied before the change.
    await throttleOf(cluster)
    await alterConfigs(
      cluster,
      { kind: 'broker', name: '' },
      new Map([[THROTTLE_CONFIG, body.bytes_per_second?.toString() ?? null]]),
    )
    return jsonResponse(200, await throttleOf(cluster))
  },
})

export const MOVE_ROUTES = {
  startReassignments,
  cancelReassignments,
  electPreferredLeaders,
  rebalanceCluster,
  getReplicationThrottle,
  setReplicationThrottle,
}

/** Plans at most `PARTITIONS_MAX` moves, and yields to the event loop. Returns whether the plan is complete. */
async function runPlanner(planner: RebalancePlanner, timeSlice: TimeSlice): Promise<boolean> {
  const steps = planner.steps()
  for (let count = 0; count < PARTITIONS_MAX; count++) {
    if (timeSlice.isExpired) await timeSlice.next()
    if (steps.next().done) return true
  }
  return false
}

async function throttleOf(cluster: Cluster) {
  // In DescribeCluster, the broker that responds reports itself as the controller.
  const local = (await describeBrokers(cluster)).brokers.find(({ controller }) => controller)
  const [entry] = await describeConfigs(cluster, { kind: 'broker', name: String(local!.brokerId) }, [
    THROTTLE_CONFIG,
  ])
  return { bytes_per_second: Math.min(Number(entry!.value), Number.MAX_SAFE_INTEGER) }
}

function reassignEach(cluster: Cluster, moves: Parameters<typeof reassign>[1]) {
  return changeEach(moves, (chunk) => reassign(cluster, chunk))
}

function electEach(cluster: Cluster, partitions: readonly TopicPartition[]) {
  return changeEach(partitions, (chunk) => electLeaders(cluster, chunk, 'preferred'))
}

/** Applies a change in small batches, so that no response blocks the event loop, and counts the results. */
async function changeEach<Entry>(
  entries: readonly Entry[],
  change: (chunk: Entry[]) => Promise<readonly { error: Error | null; changed?: boolean }[]>,
) {
  const summary = { changed: 0, failed: 0, errors: [] as string[] }
  for (const chunk of chunksOf(entries, CHANGES_PER_REQUEST))
    for (const { error, changed = true } of await change(chunk)) {
      if (error === null) summary.changed += Number(changed)
      else if (++summary.failed <= ERRORS_MAX) summary.errors.push(error.message)
    }
  return summary
}

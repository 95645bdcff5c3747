import { chunksOf, getOrCreate, sumBy } from '../../../base/collections.ts'
import { defineRoute } from '../../../endpoint/define-route.ts'
import { jsonResponse } from '../../../endpoint/http-route.ts'
import {
  arrayOf,
  boolean,
  enumOf,
  exactObject,
  nonNegativeInteger,
  nullableBoolean,
  nullableInteger,
  nullableString,
  object,
  string,
} from '../../../endpoint/json-schemas.ts'
import { alterBrokerState, describeBrokerStates } from '../../../kafka-client/admin/broker-state-admin.ts'
import {
  describeLogDirectories,
  describeMetadataQuorum,
  unregisterBroker,
} from '../../../kafka-client/admin/cluster-admin.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import {
  activateBroker,
  cancelDrain,
  findDrainObstacles,
  processOrderObstacle,
  rackWarning,
  restoreLeadership,
  successorsOf,
} from '../../../kafka-client/reassignment/drain-and-decommission.ts'
import {
  countReplicas,
  PARTITIONS_PER_REQUEST,
  type Placement,
  scanPlacements,
} from '../../../kafka-client/reassignment/partition-placement.ts'
import { formatPartitions } from '../../../kafka-client/topic-partition.ts'
import { httpProblemError } from '../../http/problem.ts'
import type { AdminContext } from '../admin-route.ts'
import { describeMembers, findBroker, ifAvailable, type Members, recentPlacements } from './cluster-view.ts'
import { alsoOnCluster, brokerId, onCluster } from './schemas.ts'

const ID = { id: brokerId('The broker ID.') }
const STATE = enumOf(
  ['active', 'maintenance', 'draining', 'leaving'],
  'In `maintenance`, other brokers take over as leaders. `draining` moves all replicas to other brokers. `leaving` decommissions the broker: it is drained, and unregistered once it has stopped.',
)

const DISK = object('BrokerDisk', {
  properties: {
    path: string('The data directory.'),
    total_bytes: nullableInteger('The size of the volume, or null if it is unknown.'),
    usable_bytes: nullableInteger('The free disk space, or null if it is unknown.'),
    failed: boolean('True after an I/O error has made the directory unusable.'),
  },
})

const BROKER = object('ClusterBroker', {
  properties: {
    ...ID,
    host: string('The host name for Kafka clients.'),
    port: nonNegativeInteger('The port for Kafka clients.'),
    rack: nullableString('The value of `broker.rack`, or null if it is not set.'),
    host_id: nullableString(
      'The value of `broker.host.id`, or null if it is not set. Brokers with the same value share a machine.',
    ),
    online: boolean('False if the broker is fenced or did not respond.'),
    state: STATE,
    controller: boolean('Whether the broker leads the metadata quorum.'),
    voter: nullableBoolean(
      'Whether the broker votes in the metadata quorum. Null if there is no controller.',
    ),
    leaders: nonNegativeInteger('The number of partitions that the broker leads.'),
    replicas: nonNegativeInteger('The number of replicas on the broker.'),
    in_sync: nonNegativeInteger('The number of those replicas that are in sync.'),
    disks: arrayOf(DISK, 'The data directories. Empty if the broker is down.'),
  },
})

/** The counts of each broker, keyed by the result of `recentPlacements`. */
const replicaCounts = new WeakMap<object, Map<number, ReturnType<typeof countReplicas>>>()

const listBrokers = defineRoute('GET', '/v1/cluster/brokers', {
  summary: 'List brokers',
  description:
    'Returns all brokers, including those that are down. The counts cover the topics that you may describe. With 500 or more partitions, they can be up to 30 s old. Without `describe-configs` on the cluster, every state is `active`.',
  example: {
    response: {
      cluster_id: 'kLrN6Yh0QyOhQ9kYlbHzUg',
      brokers: [
        {
          id: 1,
          host: 'a.example',
          port: 9092,
          rack: null,
          host_id: null,
          online: true,
          state: 'active',
          controller: true,
          voter: true,
          leaders: 16,
          replicas: 48,
          in_sync: 48,
          disks: [{ path: '/var/lib/millrace', total_bytes: 500e9, usable_bytes: 320e9, failed: false }],
        },
      ],
    },
  },
  ...onCluster('describe'),
  responseSchemas: {
    200: object('ClusterBrokers', {
      description: 'The brokers of the cluster.',
      properties: {
        cluster_id: string('The cluster ID.'),
        brokers: arrayOf(BROKER, 'The brokers, sorted by ID.'),
      },
    }),
  },
  async handle(request, context: AdminContext) {
    const { cluster } = context
    const members = await describeMembers(cluster)
    const [placements, quorum, disks] = await Promise.all([
      recentPlacements(request, context, members),
      ifAvailable(cluster, describeMetadataQuorum(cluster)),
      Promise.all(
        members.brokers.map((each) =>
          each.fenced ? null : ifAvailable(cluster, disksOf(cluster, each.brokerId)),
        ),
      ),
    ])
    const counts = getOrCreate(replicaCounts, placements, () => new Map())
    const brokers = members.brokers.map(({ brokerId: id, host, port, rack, hostId }, index) => {
      const { leaderCount, replicas, inSync } = getOrCreate(counts, id, () => countReplicas(placements, id))
      return {
        id,
        host,
        port,
        rack,
        host_id: hostId ?? null,
        online: disks[index] !== null,
        state: members.states.get(id) ?? ('active' as const),
        controller: quorum?.leaderId === id,
        voter: quorum?.voters.includes(id) ?? null,
        leaders: leaderCount,
        replicas,
        in_sync: inSync,
        disks: disks[index] ?? [],
      }
    })
    return jsonResponse(200, { cluster_id: members.clusterId ?? '', brokers })
  },
})

const previewDrain = defineRoute('GET', '/v1/cluster/brokers/:id/drain', {
  summary: 'Preview a drain',
  description:
    'Returns what a drain would move off a broker, or why it is impossible. During a drain, returns what is left. Covers the topics that you may describe.',
  example: {
    parameters: { id: 4 },
    response: { replicas: 48, bytes: 180e9, blocked_reason: null, warning: null },
  },
  ...onCluster('describe'),
  parameters: ID,
  responseSchemas: {
    200: object('DrainPreview', {
      description: 'The work that is needed to drain a broker.',
      properties: {
        replicas: nonNegativeInteger('The number of replicas on the broker.'),
        bytes: nullableInteger('The size of those replicas, or null if the broker is down.'),
        blocked_reason: nullableString(
          'Why the drain is impossible and what to do, or null if it is possible.',
        ),
        warning: nullableString('A risk of the drain, such as too few remaining racks, or null.'),
      },
    }),
  },
  async handle(request, context: AdminContext) {
    const { cluster } = context
    const { id } = request.parameters
    const members = await describeMembers(cluster)
    const { fenced } = findBroker(members, id)
    const partitions = replicasOn(id, await recentPlacements(request, context, members))
    return jsonResponse(200, {
      replicas: partitions.length,
      bytes: fenced ? null : await ifAvailable(cluster, sizeOf(cluster, id, partitions)),
      blocked_reason: await blockedReason(cluster, members, id, partitions),
      warning: rackWarning(id, members.brokers),
    })
  },
})

const STATE_CHANGE = exactObject('BrokerStateChange', {
  description: 'The administrative state of a broker.',
  properties: { state: STATE },
})

const setBrokerState = defineRoute('PUT', '/v1/cluster/brokers/:id/state', {
  summary: 'Drain a broker or change its state',
  description:
    'Starts maintenance, a drain or a decommission, which the controller then runs in the background. If the change is impossible, returns 409 and changes nothing. `active` returns the broker to service and cancels the moves of its drain, which also requires `alter` on the cluster.',
  example: { parameters: { id: 4 }, request: { state: 'draining' }, response: { state: 'draining' } },
  ...onCluster('alter-configs'),
  extraPermissions: ({ body }) => (body.state === 'active' ? alsoOnCluster('alter') : []),
  parameters: ID,
  body: STATE_CHANGE,
  responseSchemas: { 200: STATE_CHANGE },
  async handle({ parameters: { id }, body: { state } }, { cluster }: AdminContext) {
    const members = await describeMembers(cluster)
    findBroker(members, id)
    const previous = (await describeBrokerStates(cluster)).get(id)
    const wasDraining = previous === 'draining' || previous === 'leaving'
    if (state === 'active') {
      if (wasDraining) await cancelDrain(cluster, id)
      else {
        await activateBroker(cluster, id)
        await ifAvailable(cluster, restoreLeadership(cluster, id, await scanPlacements(cluster)))
      }
      return jsonResponse(200, { state })
    }
    if (state === 'maintenance' && wasDraining)
      throw httpProblemError(
        'conflict',
        `broker ${id} is ${previous}: return it to service before you start maintenance`,
      )
    const moving = state === 'maintenance' ? [] : replicasOn(id, await scanPlacements(cluster))
    const obstacle =
      state === 'leaving'
        ? await processOrderObstacle(cluster, findBroker(members, id), members.brokers, members.states)
        : null
    const reason = obstacle ?? (await blockedReason(cluster, members, id, moving))
    if (reason !== null) throw httpProblemError('conflict', reason)
    await alterBrokerState(cluster, id, state)
    return jsonResponse(200, { state })
  },
})

const deleteBroker = defineRoute('DELETE', '/v1/cluster/brokers/:id', {
  summary: 'Unregister a broker',
  description:
    'Removes a permanently stopped broker from the cluster metadata. Move its replicas to other brokers first.',
  example: { parameters: { id: 4 }, response: { id: 4 } },
  ...onCluster('alter'),
  parameters: ID,
  responseSchemas: {
    200: object('UnregisteredBroker', { description: 'The broker that was removed.', properties: ID }),
  },
  async handle({ parameters: { id } }, { cluster }: AdminContext) {
    findBroker(await describeMembers(cluster), id)
    await unregisterBroker(cluster, id)
    return jsonResponse(200, { id })
  },
})

export const BROKER_ROUTES = { listBrokers, previewDrain, setBrokerState, deleteBroker }

async function disksOf(cluster: Cluster, id: number) {
  const { results } = await cluster.sendToNode(id, 'DescribeLogDirs', { topics: [] })
  return results.map(({ logDir, totalBytes, usableBytes, errorCode }) => ({
    path: logDir,
    total_bytes: totalBytes < 0 ? null : totalBytes,
    usable_bytes: usableBytes < 0 ? null : usableBytes,
    failed: errorCode !== 0,
  }))
}

function replicasOn(id: number, placements: readonly Placement[]): Placement[] {
  return placements.filter(({ replicas }) => replicas.includes(id))
}

async function sizeOf(cluster: Cluster, id: number, partitions: readonly Placement[]): Promise<number> {
  let total = 0
  for (const chunk of chunksOf(partitions, PARTITIONS_PER_REQUEST))
    for (const { logs } of await describeLogDirectories(cluster, id, chunk))
      total += sumBy(logs, ({ bytes }) => bytes)
  return total
}

/** Explains why other brokers cannot take over from broker `id` and receive `partitions`, or returns null. */
async function blockedReason(
  cluster: Cluster,
  members: Members,
  id: number,
  partitions: readonly Placement[],
): Promise<string | null> {
  const successors = successorsOf(id, members.brokers, members.states)
  if (successors.length === 0)
    return `No other active broker can take over from broker ${id}. Start another broker first.`
  const { leaderless, stuck } = await findDrainObstacles(
    cluster,
    findBroker(members, id),
    members.brokers,
    successors,
    partitions,
  )
  if (leaderless.length > 0)
    return `Partitions without a leader cannot move: ${formatPartitions(leaderless)}. Start broker ${id}, or if its disk is lost, recover them with 'millrace unsafe-recover'.`
  if (stuck.length > 0)
    return `Every other active broker already has a replica of ${formatPartitions(stuck)} on its host. Add a broker first, or move these partitions to fewer brokers.`
  return null
}

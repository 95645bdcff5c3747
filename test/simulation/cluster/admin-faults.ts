import type { BrokerHost } from './broker-host.ts'
import { type ClusterClient, isNoResponse } from './cluster-client.ts'
import type { ClusterSimulation } from './cluster-simulation.ts'
import type { Target } from './producers.ts'

const TIMEOUT_MS = 10_000
const DOWNTIME_MS_MAX = 5_000
/** The approximate time to reassign a small partition. */
const MOVE_MS = 1_200

/**
 * Reassigns a partition to random brokers in random order: at least `countMin`, if the cluster has that many.
 */
export function reassign(
  simulation: ClusterSimulation,
  admin: ClusterClient,
  target = simulation.randomTarget(),
  countMin = 2,
): void {
  const ids = randomBrokerIds(simulation, simulation.hosts.length)
  const count = Math.min(ids.length, countMin + Math.floor(simulation.random() * (ids.length + 1 - countMin)))
  requestReassignment(simulation, admin, target, ids.slice(0, count))
}

/** Requests a reassignment to `replicas`, or cancels the current one if `replicas` is null. */
export function requestReassignment(
  simulation: ClusterSimulation,
  admin: ClusterClient,
  { topic, partition }: Target,
  replicas: number[] | null,
): void {
  simulation.events.add(
    'admin',
    `reassigning ${topic}-${partition}: ${replicas === null ? 'cancel' : `to ${replicas}`}`,
  )
  void logResponse(
    admin.callAny('AlterPartitionReassignments', 0, {
      timeoutMs: TIMEOUT_MS,
      allowReplicationFactorChange: true,
      topics: [{ name: topic, partitions: [{ partitionIndex: partition, replicas }] }],
    }),
    simulation,
  )
}

/**
 * Moves a partition off its leader and soon back, so that a new replica on the same broker becomes leader.
 */
export function reassignRoundTrip(simulation: ClusterSimulation, admin: ClusterClient): void {
  const target = simulation.randomTarget()
  const [home, ...others] = randomBrokerIds(simulation, 3)
  if (others.length < 2) return
  for (const [step, replicas] of [[home!, others[0]!], others, [home!, others[0]!]].entries()) {
    const atMs = step * MOVE_MS * (1 + simulation.random() / 4)
    admin.process.setTimer(atMs, () => requestReassignment(simulation, admin, target, replicas))
    admin.process.setTimer(atMs + MOVE_MS, () => electPreferred(simulation, admin, target))
  }
}

function randomBrokerIds(simulation: ClusterSimulation, count: number): number[] {
  return simulation.randomHosts(count).map((host) => simulation.hosts.indexOf(host) + 1)
}

/** Transfers leadership as an operator does: reorders the replicas, then runs a preferred leader election. */
export function transferLeadership(simulation: ClusterSimulation, admin: ClusterClient): void {
  const target = simulation.randomTarget()
  const { topic, partition } = target
  const random = simulation.random()
  const transfer = async (): Promise<void> => {
    const { topics } = await admin.callAny('Metadata', 8, {
      topics: [{ name: topic, topicId: '' as never }],
      allowAutoTopicCreation: false,
      includeClusterAuthorizedOperations: false,
      includeTopicAuthorizedOperations: false,
    })
    const metadata = topics[0]?.partitions.find(({ partitionIndex }) => partitionIndex === partition)
    if (metadata === undefined || metadata.replicaNodes.length < 2) return
    const others = metadata.replicaNodes.filter((id) => id !== metadata.leaderId)
    const next = others[Math.floor(random * others.length)]!
    const replicas = [next, ...metadata.replicaNodes.filter((id) => id !== next)]
    simulation.events.add('admin', `transferring leadership of ${topic}-${partition} to ${next}`)
    await admin.callAny('AlterPartitionReassignments', 0, {
      timeoutMs: TIMEOUT_MS,
      allowReplicationFactorChange: true,
      topics: [{ name: topic, partitions: [{ partitionIndex: partition, replicas }] }],
    })
    electPreferred(simulation, admin, target)
  }
  void logResponse(transfer(), simulation)
}

/** Requests a preferred leader election. */
export function electPreferred(
  simulation: ClusterSimulation,
  admin: ClusterClient,
  { topic, partition } = simulation.randomTarget(),
): void {
  const topicPartitions = [{ topic, partitions: [partition] }]
  void logResponse(
    admin.callAny('ElectLeaders', 2, { electionType: 0, timeoutMs: TIMEOUT_MS, topicPartitions }),
    simulation,
  )
}

/**
 * Deletes the older part of a partition. Often the leader is isolated just before the request, or loses power
 * as soon as it has acknowledged it.
 */
export function deleteRecords(simulation: ClusterSimulation, admin: ClusterClient): void {
  const { topic, partition, history } = simulation.randomTarget()
  const offset = Math.floor(history.endSeen * simulation.random())
  const failure = (['none', 'isolation', 'power'] as const)[Math.floor(simulation.random() * 3)]
  history.deletedBefore(offset)
  const sendDelete = async (): Promise<unknown> => {
    const address = await admin.leaderOf(topic, partition)
    if (address === null) return null
    admin.invalidateMetadata(topic)
    const leader = simulation.hosts.find(({ hostName }) => hostName === address)
    if (failure === 'isolation' && simulation.isInjectingFaults && leader !== undefined)
      isolate(simulation, leader)
    const response = await admin.call(address, 'DeleteRecords', 2, {
      timeoutMs: TIMEOUT_MS,
      topics: [{ name: topic, partitions: [{ partitionIndex: partition, offset }] }],
    })
    if (response.topics[0]?.partitions[0]?.errorCode !== 0) return response
    history.deletionAcknowledged(offset)
    simulation.countEvent('a deletion of records is acknowledged')
    if (failure === 'power' && simulation.isInjectingFaults && leader !== undefined) {
      leader.cutPower()
      admin.process.setTimer(simulation.random() * DOWNTIME_MS_MAX, () => {
        if (leader.state === 'down') leader.start()
      })
    }
    return response
  }
  void logResponse(sendDelete(), simulation)
}

/** Drops what a broker sends to the other brokers, for long enough that they elect other leaders. */
function isolate({ hosts, network, admin }: ClusterSimulation, host: BrokerHost): void {
  const others = hosts.filter((other) => other !== host)
  for (const { name } of others) network.block(host.name, name)
  admin.process.setTimer(DOWNTIME_MS_MAX, () => {
    for (const { name } of others) network.unblock(host.name, name)
  })
}

async function logResponse(response: Promise<unknown>, simulation: ClusterSimulation): Promise<void> {
  try {
    simulation.events.add('admin', `${JSON.stringify(await response)}`.slice(0, 300))
  } catch (error) {
    if (!isNoResponse(error)) simulation.fail(error)
  }
}

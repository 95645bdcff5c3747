import type { BrokerHost } from './broker-host.ts'
import { type ClusterClient, isUnanswered } from './cluster-client.ts'
import type { Target } from './producers.ts'
import type { World } from './world.ts'

const TIMEOUT_MS = 10_000
const ABSENCE_MS_MAX = 5_000
/** About the time that a move of a small partition takes. */
const MOVE_MS = 1_200

/** Gives a partition other replicas, at least `countMin` where there are as many brokers, or all of them in another order. */
export function reassign(
  world: World,
  admin: ClusterClient,
  target = world.someTarget(),
  countMin = 2,
): void {
  const ids = someIds(world, world.hosts.length)
  const count = Math.min(ids.length, countMin + Math.floor(world.random() * (ids.length + 1 - countMin)))
  askForReplicas(world, admin, target, ids.slice(0, count))
}

/** Asks for a partition to be on these brokers; null: to stay where it is known to be. */
export function askForReplicas(
  world: World,
  admin: ClusterClient,
  { topic, partition }: Target,
  replicas: number[] | null,
): void {
  world.events.add(
    'admin',
    `${topic}-${partition} is to be ${replicas === null ? 'where it is' : `on ${replicas}`}`,
  )
  void asked(
    admin.callAny('AlterPartitionReassignments', 0, {
      timeoutMs: TIMEOUT_MS,
      allowReplicationFactorChange: true,
      topics: [{ name: topic, partitions: [{ partitionIndex: partition, replicas }] }],
    }),
    world,
  )
}

/** Moves a partition away from the broker that leads it, and soon after back there, into a new replica that is to lead. */
export function moveThereAndBack(world: World, admin: ClusterClient): void {
  const target = world.someTarget()
  const [home, ...others] = someIds(world, 3)
  if (others.length < 2) return
  for (const [step, replicas] of [[home!, others[0]!], others, [home!, others[0]!]].entries()) {
    const atMs = step * MOVE_MS * (1 + world.random() / 4)
    admin.process.setTimer(atMs, () => askForReplicas(world, admin, target, replicas))
    admin.process.setTimer(atMs + MOVE_MS, () => electPreferred(world, admin, target))
  }
}

function someIds(world: World, count: number): number[] {
  return world.someHosts(count).map((host) => world.hosts.indexOf(host) + 1)
}

/** Lets another replica lead at once, as an operator does: it becomes the first one, and is elected. */
export function handOver(world: World, admin: ClusterClient): void {
  const target = world.someTarget()
  const { topic, partition } = target
  const chance = world.random()
  const passed = async (): Promise<void> => {
    const { topics } = await admin.callAny('Metadata', 8, {
      topics: [{ name: topic, topicId: '' as never }],
      allowAutoTopicCreation: false,
      includeClusterAuthorizedOperations: false,
      includeTopicAuthorizedOperations: false,
    })
    const known = topics[0]?.partitions.find(({ partitionIndex }) => partitionIndex === partition)
    if (known === undefined || known.replicaNodes.length < 2) return
    const others = known.replicaNodes.filter((id) => id !== known.leaderId)
    const next = others[Math.floor(chance * others.length)]!
    const replicas = [next, ...known.replicaNodes.filter((id) => id !== next)]
    world.events.add('admin', `${topic}-${partition} is to be led by ${next}`)
    await admin.callAny('AlterPartitionReassignments', 0, {
      timeoutMs: TIMEOUT_MS,
      allowReplicationFactorChange: true,
      topics: [{ name: topic, partitions: [{ partitionIndex: partition, replicas }] }],
    })
    electPreferred(world, admin, target)
  }
  void asked(passed(), world)
}

/** Has the preferred replicas lead again. */
export function electPreferred(
  world: World,
  admin: ClusterClient,
  { topic, partition } = world.someTarget(),
): void {
  const topicPartitions = [{ topic, partitions: [partition] }]
  void asked(
    admin.callAny('ElectLeaders', 2, { electionType: 0, timeoutMs: TIMEOUT_MS, topicPartitions }),
    world,
  )
}

/**
 * Deletes the older part of a partition. Often the leader is isolated just before the request, or loses power as soon
 * as it has acknowledged it.
 */
export function deleteRecords(world: World, admin: ClusterClient): void {
  const { topic, partition, history } = world.someTarget()
  const offset = Math.floor(history.endSeen * world.random())
  const failure = (['none', 'isolation', 'power'] as const)[Math.floor(world.random() * 3)]
  history.deletedBefore(offset)
  const deleted = async (): Promise<unknown> => {
    const address = await admin.leaderOf(topic, partition)
    if (address === null) return null
    admin.forget(topic)
    const leader = world.hosts.find(({ hostName }) => hostName === address)
    if (failure === 'isolation' && world.isInjectingFaults && leader !== undefined) isolate(world, leader)
    const response = await admin.call(address, 'DeleteRecords', 2, {
      timeoutMs: TIMEOUT_MS,
      topics: [{ name: topic, partitions: [{ partitionIndex: partition, offset }] }],
    })
    if (response.topics[0]?.partitions[0]?.errorCode !== 0) return response
    history.deletionAcknowledged(offset)
    world.counted('a deletion of records is acknowledged')
    if (failure === 'power' && world.isInjectingFaults && leader !== undefined) {
      leader.cutPower()
      admin.process.setTimer(world.random() * ABSENCE_MS_MAX, () => {
        if (leader.state === 'down') leader.start()
      })
    }
    return response
  }
  void asked(deleted(), world)
}

/** Drops what a broker sends to the other brokers, for long enough that they elect other leaders. */
function isolate({ hosts, network, admin }: World, host: BrokerHost): void {
  const others = hosts.filter((other) => other !== host)
  for (const { name } of others) network.cut(host.name, name)
  admin.process.setTimer(ABSENCE_MS_MAX, () => {
    for (const { name } of others) network.heal(host.name, name)
  })
}

async function asked(answer: Promise<unknown>, world: World): Promise<void> {
  try {
    world.events.add('admin', `${JSON.stringify(await answer)}`.slice(0, 300))
  } catch (error) {
    if (!isUnanswered(error)) world.fail(error)
  }
}

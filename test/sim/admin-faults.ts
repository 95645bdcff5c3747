import { defaultCreateTopicsRequestTopic } from '../../src/protocol/generated/topics.ts'
import { type ClusterClient, isUnanswered } from './cluster-client.ts'
import type { Target } from './producers.ts'
import type { World } from './world.ts'

const TIMEOUT_MS = 10_000
const TOPIC_PAUSE_MS = 8_000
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

/** Deletes the older part of a partition, so that who was away finds that the log of its leader begins behind its own. */
export function deleteRecords(world: World, admin: ClusterClient): void {
  const { topic, partition, history } = world.someTarget()
  const offset = Math.floor(history.endSeen * world.random())
  history.deletedBefore(offset)
  void asked(
    admin.callLeader(topic, partition, 'DeleteRecords', 2, {
      timeoutMs: TIMEOUT_MS,
      topics: [{ name: topic, partitions: [{ partitionIndex: partition, offset }] }],
    }),
    world,
  )
}

/** Makes a topic, deletes it and makes it again, under one name. */
export async function makeAndDeleteTopics(world: World, isOver: () => boolean): Promise<void> {
  const client = world.newClient('topics')
  while (!isOver()) {
    await client.process.sleep(TOPIC_PAUSE_MS * client.process.random())
    const isMade = client.process.random() < 0.5
    const errorCode = await (isMade ? made(client) : deleted(client)).catch(() => -1)
    world.events.add('topics', `${isMade ? 'made' : 'deleted'}: ${errorCode}`)
  }
}

async function made(client: ClusterClient): Promise<number> {
  const topic = {
    ...defaultCreateTopicsRequestTopic(),
    name: 'other',
    numPartitions: 2,
    replicationFactor: -1,
  }
  const request = { timeoutMs: TIMEOUT_MS, validateOnly: false, topics: [topic] }
  return (await client.callAny('CreateTopics', 5, request)).topics[0]!.errorCode
}

async function deleted(client: ClusterClient): Promise<number> {
  const request = { timeoutMs: TIMEOUT_MS, topicNames: ['other'], topics: [] }
  return (await client.callAny('DeleteTopics', 5, request)).responses[0]!.errorCode
}

async function asked(answer: Promise<unknown>, world: World): Promise<void> {
  try {
    world.events.add('admin', `${JSON.stringify(await answer)}`.slice(0, 300))
  } catch (error) {
    if (!isUnanswered(error)) world.fail(error)
  }
}

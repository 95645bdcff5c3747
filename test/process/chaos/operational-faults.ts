import { approveReplacement } from '../../../src/kafka-client/admin/broker-state-admin.ts'
import { createTopic, deleteTopic } from '../../../src/kafka-client/admin/topic-admin.ts'
import { isKafkaError } from '../../../src/kafka-client/client-error.ts'
import type { Cluster } from '../../../src/kafka-client/cluster.ts'
import { reassign } from '../../../src/kafka-client/reassignment/reassignments.ts'
import { openCluster } from '../../support/clients/connect-kafka-client.ts'
import type { FaultContext, FaultFactory } from './fault-types.ts'

const TOPICS = 10
const TOPIC_PARTITIONS = 3
const RETRY_MS_MAX = 120_000
const HOUR_MS = 3_600_000

async function asAdmin<T>({ cluster }: FaultContext, work: (admin: Cluster) => Promise<T>): Promise<T> {
  const admin = await openCluster(cluster.bootstrap)
  try {
    return await work(admin)
  } finally {
    admin.close()
  }
}

/** Reassigns every partition of the topic. `replicasOf` returns the preferred leader first. */
async function reassignAll(
  context: FaultContext,
  replicasOf: (partition: number) => readonly number[],
): Promise<void> {
  await asAdmin(context, async (admin) => {
    const { partitions } = await admin.topic(context.topic)
    const assignments = partitions.map(({ index }) => ({
      topic: context.topic,
      partition: index,
      replicas: replicasOf(index),
    }))
    for (const { partition, error } of await reassign(admin, assignments))
      if (error !== null) throw new Error(`partition ${partition}: ${error.message}`)
  })
}

/**
 * Retries `work` until it succeeds or fails with `doneError`, which shows that an earlier attempt was
 * applied. Throws the last error on timeout.
 */
async function retryUntilDone(work: () => Promise<unknown>, doneError: string): Promise<void> {
  const endMs = performance.now() + RETRY_MS_MAX
  for (;;)
    try {
      await work()
      return
    } catch (error) {
      if (isKafkaError(error, doneError)) return
      if (performance.now() > endMs) throw error
    }
}

function rotate(ids: readonly number[], by: number): readonly number[] {
  const start = by % ids.length
  return [...ids.slice(start), ...ids.slice(0, start)]
}

/** Moves all partitions off a broker, and later back. */
export const drainBroker: FaultFactory = (context, victim) => {
  const { cluster } = context
  const others = cluster.ids.filter((id) => id !== victim)
  return {
    name: `all partitions are moved off ${victim}`,
    victims: [victim],
    begin: () => reassignAll(context, (partition) => rotate(others, partition)),
    end: () => reassignAll(context, (partition) => rotate(cluster.ids, partition)),
  }
}

/** Starts a stopped broker with an empty disk and the same broker id. */
export async function replaceDisk(context: FaultContext, victim: number): Promise<void> {
  await context.cluster.wipe(victim)
  await asAdmin(context, (admin) => approveReplacement(admin, victim))
  await context.cluster.start(victim)
}

/** Kills a broker, and later replaces its disk. */
export const wipeDisk: FaultFactory = (context, victim) => ({
  name: `the disk of ${victim} is lost`,
  victims: [victim],
  begin: async () => {
    // Only one of three replicas may be lost at a time.
    await context.inSync()
    await context.cluster.kill(victim)
  },
  end: async () => {
    await replaceDisk(context, victim)
    await context.inSync()
  },
})

/** Creates several topics, and later deletes them. */
export const churnTopics: FaultFactory = (context) => {
  const names = Array.from({ length: TOPICS }, (_, index) => `${context.topic}-${index}`)
  return {
    name: 'topics are created and deleted',
    victims: [],
    begin: () =>
      asAdmin(context, async (admin) => {
        const create = (name: string) => createTopic(admin, { name, partitions: TOPIC_PARTITIONS })
        await Promise.all(names.map((name) => retryUntilDone(() => create(name), 'TOPIC_ALREADY_EXISTS')))
      }),
    end: () =>
      asAdmin(context, async (admin) => {
        const remove = (name: string) => deleteTopic(admin, name)
        await Promise.all(
          names.map((name) => retryUntilDone(() => remove(name), 'UNKNOWN_TOPIC_OR_PARTITION')),
        )
      }),
  }
}

/** Steps a broker's clock forward or back by up to an hour, and later corrects it. */
export const skewClock: FaultFactory = ({ clocks, random }, victim) => {
  const ms = Math.round((2 * random() - 1) * HOUR_MS)
  return {
    name: `the clock of ${victim} is wrong by ${Math.round(ms / 1000)} s`,
    victims: [],
    begin: async () => clocks?.shift(victim, ms),
    end: async () => clocks?.shift(victim, 0),
  }
}

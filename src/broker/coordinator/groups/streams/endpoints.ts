import { getOrCreate, groupBy } from '../../../../base/collections.ts'
import type { Steps } from '../../../../base/time-slice.ts'
import type { ResponseOf } from '../../../../protocol/api.ts'
import type { StreamsMember } from './streams-group.ts'
import type { TaskLayout } from './task-layout.ts'
import { roleOf, subtopologyIdOf, type TaskRole } from './tasks.ts'

/** The address of a Kafka Streams instance, with the input partitions of its tasks. */
export type Endpoint = NonNullable<ResponseOf<'StreamsGroupHeartbeat'>['partitionsByUserEndpoint']>[number]

/**
 * Lists the partitions of each endpoint, by which Kafka Streams routes interactive queries. Kafka sends one
 * entry per member, but the 4.3 client keeps only an endpoint's last entry. So its members are merged.
 */
export function* listEndpoints(members: readonly StreamsMember[], layout: TaskLayout): Steps<Endpoint[]> {
  const endpoints: Endpoint[] = []
  const byAddress = groupBy(
    members,
    ({ metadata: { userEndpoint } }) => `${userEndpoint?.host}:${userEndpoint?.port}`,
  )
  for (const threads of byAddress.values()) {
    const { userEndpoint } = threads[0]!.metadata
    if (userEndpoint === null) continue
    const activePartitions = yield* listInputs(threads, 'active', layout)
    const standbyPartitions = yield* listInputs(threads, 'standby', layout)
    endpoints.push({ userEndpoint, activePartitions, standbyPartitions })
  }
  return endpoints
}

function* listInputs(
  threads: readonly StreamsMember[],
  role: TaskRole,
  { subtopologies, partitionCounts }: TaskLayout,
): Steps<Endpoint['activePartitions']> {
  const byTopic = new Map<string, number[]>()
  for (const { current } of threads) {
    for (const [key, tasks] of current.assigned) {
      if (roleOf(key) !== role) continue
      for (const topic of subtopologies.get(subtopologyIdOf(key))?.inputTopics ?? []) {
        for (const partition of tasks.keys())
          if (partition < partitionCounts.get(topic)!) getOrCreate(byTopic, topic, () => []).push(partition)
        yield
      }
    }
  }
  return Array.from(byTopic, ([topic, partitions]) => ({
    topic,
    partitions: partitions.sort((a, b) => a - b),
  }))
}

import type { Steps } from '../../../../base/time-slice.ts'
import type { ResponseOf } from '../../../../protocol/api.ts'
import type { StreamsMember } from './streams-group.ts'
import type { TaskLayout } from './task-layout.ts'
import { roleOf, subtopologyIdOf, type TaskRole } from './tasks.ts'

/** The address of a Kafka Streams instance, with the input partitions of one of its threads. */
export type Endpoint = NonNullable<ResponseOf<'StreamsGroupHeartbeat'>['partitionsByUserEndpoint']>[number]

/** Lists the partitions of each member that has an endpoint. Interactive queries are routed by this list. */
export function* listEndpoints(
  members: readonly StreamsMember[],
  { subtopologies, partitionCounts }: TaskLayout,
): Steps<Endpoint[]> {
  const endpoints: Endpoint[] = []
  for (const { metadata, current } of members) {
    const { userEndpoint } = metadata
    if (userEndpoint === null) continue
    const byRole: Record<TaskRole, { topic: string; partitions: number[] }[]> = { active: [], standby: [] }
    for (const [key, tasks] of current.assigned) {
      for (const topic of subtopologies.get(subtopologyIdOf(key))?.inputTopics ?? []) {
        const partitionCount = partitionCounts.get(topic)!
        const partitions = [...tasks.keys()].filter((partition) => partition < partitionCount)
        if (partitions.length > 0)
          byRole[roleOf(key)].push({ topic, partitions: partitions.sort((a, b) => a - b) })
      }
    }
    endpoints.push({ userEndpoint, activePartitions: byRole.active, standbyPartitions: byRole.standby })
    yield
  }
  return endpoints
}

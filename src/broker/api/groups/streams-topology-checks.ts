import { findDuplicates } from '../../../base/collections.ts'
import { validateTopicName } from '../../../model/formats/topic-name.ts'
import { requiredTopicsOf, type Topology } from '../../coordinator/groups/streams/topology.ts'
import { isReservedTopic } from '../../metadata/internal-topics.ts'

/** The maximum total of subtopologies, topics, topic configs and copartition entries in a topology. */
export const TOPOLOGY_ELEMENTS_MAX = 5_000
/** The maximum size of all strings in a topology, which must fit in one record batch. */
const TOPOLOGY_TEXT_BYTES_MAX = 256 * 1024
/** Keeps the validation and layout of a topology within a few milliseconds. */
const SUBTOPOLOGIES_MAX = 256
/** Every assignment repeats the subtopology IDs. Kafka Streams uses small numbers. */
export const SUBTOPOLOGY_ID_BYTES_MAX = 64

/** Returns the number of list elements in a topology, and the size of its strings in UTF-8. */
function measureTopology(topology: Topology): { elementCount: number; textBytes: number } {
  const size = { elementCount: 0, textBytes: 0 }
  const visit = (value: unknown): void => {
    if (Array.isArray(value)) size.elementCount += value.length
    if (size.elementCount > TOPOLOGY_ELEMENTS_MAX) return
    if (typeof value === 'string') size.textBytes += Buffer.byteLength(value)
    else if (typeof value === 'object' && value !== null) Object.values(value).forEach(visit)
  }
  visit(topology)
  return size
}

/** Returns an error message if a topology is too large, or has a topic that no application can use. */
export function validateTopologyFields(topology: Topology): string | null {
  const { subtopologies } = topology
  if (subtopologies.length > SUBTOPOLOGIES_MAX)
    return `A topology can have at most ${SUBTOPOLOGIES_MAX} subtopologies: split the application, or use group.protocol=classic`
  const { elementCount, textBytes } = measureTopology(topology)
  if (elementCount > TOPOLOGY_ELEMENTS_MAX || textBytes > TOPOLOGY_TEXT_BYTES_MAX)
    return `A topology can have at most ${TOPOLOGY_ELEMENTS_MAX} subtopologies, topics and configs, and ${TOPOLOGY_TEXT_BYTES_MAX} bytes of text: split the application, or use group.protocol=classic`
  const ids = subtopologies.map(({ subtopologyId }) => subtopologyId)
  if (ids.some((id) => Buffer.byteLength(id) > SUBTOPOLOGY_ID_BYTES_MAX))
    return `A subtopology ID can have at most ${SUBTOPOLOGY_ID_BYTES_MAX} bytes`
  const [duplicate] = findDuplicates(ids)
  if (duplicate !== undefined) return `Subtopology ${duplicate} is defined twice`
  for (const subtopology of subtopologies) {
    for (const name of [...requiredTopicsOf(subtopology), ...subtopology.repartitionSinkTopics]) {
      const error = validateTopicName(name)
      if (error !== null) return error
      if (isReservedTopic(name)) return `A topology cannot use the broker's internal topic ${name}`
    }
    for (const { name, partitions } of subtopology.stateChangelogTopics)
      if (partitions !== 0) return `Changelog topic ${name} must not specify a partition count`
  }
  return null
}

import { uuidToString } from '../../base/uuid.ts'
import type { HostingManifest } from '../../state-machine/service/define-service.ts'
import type { PartitionId } from '../../state-machine/service/service-machine.ts'
import { DELAYED_RECORD_BYTES_MAX } from './delay-header-parser.ts'
import { DELAYED_TARGET } from './delayed-target-option.ts'
import { DELAYED_METRICS } from './metrics.ts'

/**
 * Size allowance for the delivery headers that a record gains when one delay topic delivers it to another.
 */
const DELIVERY_HEADERS_BYTES_MAX = 4_096

/**
 * Internal topic for copies of long-delayed records, which let retention delete the originals. State machine
 * N uses partition N.
 */
export const DELAYED_COPIES_TOPIC = '__millrace_delayed_copies'

/** Returns the routing key that selects the state machine responsible for a delay topic partition. */
export function delayQueueKey({ topicId, partition }: PartitionId): string {
  return `${uuidToString(topicId)}:${partition}`
}

/** The delayed records service. See docs/guides/delayed-records.md. */
export const delayedManifest = {
  name: 'delayed',
  partitionCount: 4,
  partitionsPerProcess: 1,
  memoryWeight: 18,
  sourceOption: DELAYED_TARGET,
  openApiTags: [
    {
      name: 'Delayed',
      description: 'List and cancel delayed records, which wait in a delay topic until they are due.',
      order: 4,
    },
  ],
  metricsSection: {
    title: 'Delayed records',
    prefix: 'delayed',
    intro: 'Each broker reports the records that it delivers.',
  },
  copiesRecords: true,
  memorySplit: { responses: 3, output: 20 },
  metrics: DELAYED_METRICS,
  sources: {
    reads: (topic, { sourceValues }) => DELAYED_TARGET.name in sourceValues || topic === DELAYED_COPIES_TOPIC,
    definitionOf: (topic, { sourceValues, sourceOwners }) => ({
      owner: sourceOwners?.[DELAYED_TARGET.name],
      permissions: DELAYED_TARGET.permissions(topic, sourceValues[DELAYED_TARGET.name]),
    }),
    isIndexOnly: true,
    ownerOf: (source, topic) => (topic === DELAYED_COPIES_TOPIC ? source.partition : delayQueueKey(source)),
    copiesTopic: DELAYED_COPIES_TOPIC,
    recordBytesMax: DELAYED_RECORD_BYTES_MAX + DELIVERY_HEADERS_BYTES_MAX,
  },
} satisfies HostingManifest

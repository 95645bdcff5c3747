import { defineService } from '../../state-machine/service/define-service.ts'
import { DELAYED_RECORD_BYTES_MAX } from './delay-header-parser.ts'
import { DELAYED_TARGET } from './delayed-target-option.ts'
import { delayedRoutes } from './http/routes.ts'
import { DELAYED_METRICS } from './metrics.ts'
import { CopiesDigest, DELAYED_COPIES_TOPIC } from './state/copied-record.ts'
import { type DelayedEvent, delayedCodec } from './state/delayed-event.ts'
import {
  type DelayedCommand,
  DelayedMachine,
  type DelayedReply,
  type PendingRecordsQuery,
} from './state/delayed-machine.ts'
import { delayQueueKey, PendingRecordsDigest } from './state/pending-records-digest.ts'
import { DELAYED_PARTITION_COUNT } from './state/record-relocator.ts'

/**
 * Size allowance for the delivery headers that a record gains when one delay topic delivers it to another.
 */
const DELIVERY_HEADERS_BYTES_MAX = 4_096

/**
 * The delayed records service. It delivers each record of a delay topic to the topic in its `delayed.target`
 * config when the record is due. See docs/guides/delayed-records.md.
 */
export const delayedService = defineService<DelayedCommand, DelayedEvent, DelayedReply, PendingRecordsQuery>({
  name: 'delayed',
  partitionCount: DELAYED_PARTITION_COUNT,
  codec: delayedCodec,
  memorySplit: { responses: 3, outbox: 20 },
  createMachine: (timerQueue, _tokenMin, { state }) => new DelayedMachine(timerQueue, state),
  metrics: DELAYED_METRICS,
  routes: delayedRoutes,
  sources: {
    reads: (topic, { sourceValues }) => DELAYED_TARGET.name in sourceValues || topic === DELAYED_COPIES_TOPIC,
    definitionOf: (topic, { sourceValues, sourceOwners }) => ({
      owner: sourceOwners?.[DELAYED_TARGET.name],
      permissions: DELAYED_TARGET.permissions(topic, sourceValues[DELAYED_TARGET.name]),
    }),
    isIndexOnly: true,
    startsAt: 'earliest',
    createDigest: (topic, machineOf, _isFineGrained, source) =>
      topic === DELAYED_COPIES_TOPIC
        ? new CopiesDigest(source)
        : new PendingRecordsDigest(topic, source, machineOf),
    // A single-digit key routes to the state machine with that partition number.
    ownerOf: (source, topic) =>
      topic === DELAYED_COPIES_TOPIC ? String(source.partition) : delayQueueKey(source),
    copiesTopic: DELAYED_COPIES_TOPIC,
    recordBytesMax: DELAYED_RECORD_BYTES_MAX + DELIVERY_HEADERS_BYTES_MAX,
  },
})

import { delayTopicRights } from '../../base/service-rights.ts'
import { defineSystem } from '../../machine/system/system.ts'
import { WAITING_BYTES_MAX } from '../../protocol/delivery.ts'
import { COPIES_TOPIC, CopiesDigest } from './copied-record.ts'
import { type DelayedEvent, delayedCodec } from './delayed-event.ts'
import { DELAYED_METRICS } from './delayed-metrics.ts'
import { MACHINE_COUNT } from './long-waits.ts'
import { type DelayedCommand, DelayedMachine, type DelayedReply, type WaitingQuery } from './machine.ts'
import { delayedRoutes } from './routes.ts'
import { roomKey, WaitingDigest } from './waiting-digest.ts'

/** A record that one delay topic delivers to another has the headers of that delivery in addition. */
const DELIVERY_HEADERS_BYTES_MAX = 4_096

/** Delayed records: what is in a topic with `delayed.target` is delivered there in its time. See docs/guides/delayed-records.md. */
export const delayed = defineSystem<DelayedCommand, DelayedEvent, DelayedReply, WaitingQuery>({
  name: 'delayed',
  partitionCount: MACHINE_COUNT,
  codec: delayedCodec,
  memorySplit: { responses: 3, outbox: 20 },
  begin: (agenda, _leastToken, { state }) => new DelayedMachine(agenda, state),
  metrics: DELAYED_METRICS,
  routes: delayedRoutes,
  sources: {
    reads: (topic, { delayedTarget }) => delayedTarget !== null || topic === COPIES_TOPIC,
    definitionOf: (topic, { delayedOwner, delayedTarget }) => ({
      owner: delayedOwner,
      rights: delayTopicRights(topic, delayedTarget),
    }),
    isIndexOnly: true,
    startsAt: 'earliest',
    beginDigest: (topic, machineOf, _isFine, source) =>
      topic === COPIES_TOPIC ? new CopiesDigest(source) : new WaitingDigest(topic, source, machineOf),
    // A digit is the key of the machine of that number.
    ownerOf: (source, topic) => (topic === COPIES_TOPIC ? String(source.partition) : roomKey(source)),
    copiesTopic: COPIES_TOPIC,
    recordBytesMax: WAITING_BYTES_MAX + DELIVERY_HEADERS_BYTES_MAX,
  },
})

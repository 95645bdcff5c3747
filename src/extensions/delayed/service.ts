import { defineService } from '../../state-machine/service/define-service.ts'
import { delayedRoutes } from './http/routes.ts'
import { DELAYED_COPIES_TOPIC, delayedManifest } from './manifest.ts'
import { type DelayedEvent, delayedCodec } from './state/delayed-event.ts'
import {
  type DelayedCommand,
  DelayedMachine,
  type DelayedReply,
  type PendingRecordsQuery,
} from './state/delayed-machine.ts'
import { PendingRecordsDigest } from './state/pending-records-digest.ts'
import { CopiesDigest } from './state/relocated-record.ts'

/**
 * The delayed records service. It delivers each record of a delay topic to the topic in its `delayed.target`
 * config when the record is due. See docs/guides/delayed-records.md.
 */
export const delayedService = defineService<DelayedCommand, DelayedEvent, DelayedReply, PendingRecordsQuery>({
  ...delayedManifest,
  codec: delayedCodec,
  createMachine: (timerQueue, _tokenMin, { state }, _timeline, { partition }) =>
    new DelayedMachine(timerQueue, state, undefined, partition),
  routes: delayedRoutes,
  sources: {
    ...delayedManifest.sources,
    createDigest: (topic, machineOf, _isFineGrained, source) =>
      topic === DELAYED_COPIES_TOPIC
        ? new CopiesDigest(source)
        : new PendingRecordsDigest(topic, source, machineOf),
  },
})

import type { RelayedRecord } from '../../model/formats/outbox-rows.ts'
import { defineService } from '../../state-machine/service/define-service.ts'
import { messagePackCodec } from '../../state-machine/service/message-pack-codec.ts'
import type { RowError } from '../../state-machine/service/requests/relayed-rows.ts'
import {
  NO_CHANGE,
  type ServiceContext,
  type ServiceDecision,
} from '../../state-machine/service/service-machine.ts'
import { relayManifest } from './manifest.ts'

const ROUTE_ERRORS = {
  'no-topic': 'it does not exist',
  'needs-key': 'it is compacted, and the record has no key',
  denied: "the relay's user may not write to it",
}
const LOW_DISK_SPACE: RowError = {
  error: 'cannot store the record: the broker is critically low on disk space',
  isTemporary: true,
}

/**
 * Commits a row's record together with its receipt, and then writes the record to its topic exactly once. The state
 * machine has no state of its own. Its only query returns the `ORDERING_HEADER` values of the unwritten records.
 */
export const relayService = defineService<never, never, readonly string[], null>({
  ...relayManifest,
  codec: messagePackCodec(),
  createMachine: (_timers, _tokenFloor, { disk }) => ({
    rows: {
      applyRow: (record: RelayedRecord, context: ServiceContext) =>
        disk.fitsLocally(1) ? writeRecord(record, context) : LOW_DISK_SPACE,
    },
    commitsDeliveriesAtOnce: true,
    query(_query: null, context: ServiceContext) {
      const values = new Set<string>()
      for (const { headers } of context.pendingRecords!()) values.add(String(headers!.at(-1)!.value))
      return [...values]
    },
    decide: () => NO_CHANGE,
    apply() {},
    *checkpoint() {},
  }),
})

function writeRecord(
  { topic, topicId, owner, key, value, headers }: RelayedRecord,
  context: ServiceContext,
): ServiceDecision<never, never, never> | RowError {
  const order = headers.at(-1)!.value!
  // Records keep their order only within a partition.
  const target = context.routeOf(topic, { key: key ?? (order.length > 0 ? order : null), value }, owner)
  const user = owner?.name
  const retry = (reason: string) => ({
    error: `cannot write to topic ${topic}: ${reason}`,
    isTemporary: true,
  })
  if (typeof target !== 'object') return retry(ROUTE_ERRORS[target])
  if (target.topicId !== topicId) return retry('it was just deleted and created again')
  if (context.isBlocked(target, user)) return retry('earlier records are still waiting for it')
  return { events: [], effects: [{ target, user, records: [{ key, value, headers }] }] }
}

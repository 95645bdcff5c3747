import type { OutboxCommand, OutboxQuery, OutboxReply } from '../../model/broker/outboxes.ts'
import type { RelayedRecord } from '../../model/formats/outbox-rows.ts'
import { defineService } from '../../state-machine/service/define-service.ts'
import { messagePackCodec } from '../../state-machine/service/message-pack-codec.ts'
import type { RowError } from '../../state-machine/service/requests/relayed-rows.ts'
import type { ServiceContext, ServiceDecision } from '../../state-machine/service/service-machine.ts'
import type { ScrapeTime } from '../../state-machine/service/status/service-metric.ts'
import { relayManifest } from './manifest.ts'
import { outboxSamples } from './outbox-metrics.ts'
import { type OutboxEvent, OutboxRegistry } from './outbox-registry.ts'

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
 * Hosts the `OutboxRegistry`. It also commits a row's record together with its receipt, and then writes the record to
 * its topic exactly once.
 */
export const relayService = defineService<OutboxCommand, OutboxEvent, OutboxReply, OutboxQuery>({
  ...relayManifest,
  codec: messagePackCodec(),
  createMachine(_timers, _tokenFloor, memory) {
    const registry = new OutboxRegistry(memory)
    return {
      rows: {
        applyRow: (record: RelayedRecord, context: ServiceContext) =>
          memory.disk.fitsLocally(1) ? writeRecord(record, context) : LOW_DISK_SPACE,
      },
      status: {
        samples: (metric: string, { wallMs }: ScrapeTime) => outboxSamples(metric, registry.list(wallMs)),
      },
      commitsDeliveriesAtOnce: true,
      query(query: OutboxQuery, context: ServiceContext) {
        if ('outbox' in query) return registry.read(query, context.wallMs)
        if (query.kind === 'list') return registry.list(context.wallMs)
        const values = new Set<string>()
        for (const { headers } of context.pendingRecords!()) values.add(String(headers!.at(-1)!.value))
        return [...values]
      },
      decide: registry.decide.bind(registry),
      apply: registry.apply.bind(registry),
      checkpoint: registry.checkpoint.bind(registry),
    }
  },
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

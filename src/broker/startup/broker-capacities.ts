import type { Capacity } from '../../model/broker/health-report.ts'
import { dynamicOption } from '../metadata/dynamic-option.ts'
import { serviceCapacities } from '../service-host/service-capacities.ts'
import type { BrokerComponents, ResolvedSettings } from './broker-components.ts'
import type { BrokerHttpServer } from './broker-http-server.ts'

/** Yields the limits that lasting state or connections can use up, for `millrace cluster health`. */
export function* brokerCapacities(
  { options, admission, descriptors, heapBytesMax = Number.POSITIVE_INFINITY }: ResolvedSettings,
  components: Omit<BrokerComponents, 'health'> & { readonly httpServer: BrokerHttpServer | null },
): Iterable<Capacity> {
  const { metadata, coordinator, transactions, shareDelivery, keyedBatches, services, httpServer } =
    components
  const of = (label: string, used: number, name: Parameters<typeof options.get>[0]): Capacity => [
    label,
    used,
    Number(options.get(name)),
    name,
  ]
  yield of('partitions', metadata.image.partitionCount, 'max.broker.partitions')
  yield of('memory for groups', coordinator.memory.total.usedBytes, 'group.coordinator.memory.max.bytes')
  yield of(
    'memory for transactional IDs',
    transactions.memory.usedBytes,
    'transaction.coordinator.memory.max.bytes',
  )
  yield of('share sessions', shareDelivery.counters.sessions, 'group.share.max.share.sessions')
  const { usedBytes, freeBytes } = shareDelivery.memory
  yield ['memory for share sessions', usedBytes, usedBytes + freeBytes, 'group.share.memory.max.bytes']
  yield [
    'idempotency keys of records',
    keyedBatches.keyCount,
    keyedBatches.keysMax,
    'http.idempotency.keys.max',
  ]
  yield* serviceCapacities(services)
  yield [
    'heap of Node.js, if the services fill their budget',
    services.memory.budget.totalBytes,
    heapBytesMax,
    '--max-old-space-size in NODE_OPTIONS and restart the broker, or lower service.memory.bytes',
  ]
  const connectionsMax = dynamicOption('max.connections', options, metadata)()
  yield ['Kafka connections', descriptors.used('connection'), connectionsMax, 'max.connections']
  for (const kind of ['connection', 'other'] as const)
    yield ['file descriptors', descriptors.used(kind), descriptors.limit(kind), 'ulimit -n']
  for (const { endpoints } of httpServer?.admissions ?? [admission])
    for (const endpoint of endpoints) yield* endpoint.capacities()
}

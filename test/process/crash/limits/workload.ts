import { rateLimiterService } from '../../../../src/extensions/rate-limiter/service.ts'
import { partitionOfKey } from '../../../../src/state-machine/partition-of-key.ts'
import {
  leaderChangeTimesMs,
  mayBeStale,
  type ServiceWorkload,
  type ServiceWorkloadContext,
} from '../service-workload.ts'
import type { Violation } from '../violations.ts'
import { checkLimits } from './checker.ts'
import { LimitClients } from './clients.ts'

/** The domain of requests that specify none. */
const DOMAIN = 'default'

/**
 * Starts clients that check, set and delete limits. Acknowledged limits must survive, and a fault may lose
 * only the last second of usage.
 */
export async function startLimitWorkload(brokers: ServiceWorkloadContext): Promise<ServiceWorkload> {
  const clients = new LimitClients(brokers.http, brokers.random)
  await clients.start()
  return {
    get completed() {
      return clients.completed
    },
    async settle() {
      await clients.stop()
      await clients.readFinalState()
    },
    check: () => check(clients, brokers),
    abandon: () => clients.abandon(),
  }
}

async function check(
  { clients }: LimitClients,
  { timeline }: ServiceWorkloadContext,
): Promise<readonly Violation[]> {
  const { name, partitionCount } = rateLimiterService
  const elections = await timeline.electionTimesMs(name, partitionCount)
  const changes = leaderChangeTimesMs(elections[partitionOfKey(DOMAIN, partitionCount)] ?? [], timeline)
  // A deposed leader may return stale usage.
  const histories = clients.map(({ name: client, operations }) => ({
    name: client,
    operations: operations.filter(
      (operation) => operation.kind !== 'read-usage' || !mayBeStale(changes, operation),
    ),
  }))
  return checkLimits(histories, [...timeline.faultTimesMs, ...changes])
}

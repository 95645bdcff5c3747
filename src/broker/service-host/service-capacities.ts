import type { MemoryAccount, MemoryPool } from '../../base/memory-pool.ts'
import { CAPACITY_WARNING_USAGE, type Capacity } from '../../model/broker/health-report.ts'
import { LIMIT_CONFIGS } from '../../state-machine/service/memory-budget.ts'
import type { HostedServices } from './hosted-services.ts'

/** Most accounts are far smaller than any share of their parent, and need no check. */
const NEGLIGIBLE_SHARE = 1 / 1_000

/** Yields the memory and disk space of the service partitions that this broker leads, and the shares of them. */
export function* serviceCapacities({ hosts, memory }: HostedServices): Iterable<Capacity> {
  for (const usage of memory.usage()) yield ['memory of all services', usage, 1, LIMIT_CONFIGS.budget]
  for (const [service, { partitions }] of hosts) {
    const setting = service === 'share-state' ? 'group.share.state.memory.max.bytes' : LIMIT_CONFIGS.budget
    for (const { memory: pools } of partitions.machines()) {
      for (const pool of [pools.state, pools.responses, pools.settings])
        yield* capacitiesOf(pool, `memory of the ${service} service`, setting)
      yield* capacitiesOf(
        pools.disk,
        `disk space of the ${service} service`,
        'service.storage.bytes, or add disk space',
      )
    }
  }
}

/** Yields the outermost levels of a pool that are almost full. The labels name no user or resource, which ACLs may hide. */
function* capacitiesOf(pool: MemoryPool, label: string, setting: string): Iterable<Capacity> {
  const pending: [MemoryPool | MemoryAccount, depth: number][] = [[pool, 0]]
  for (const [account, depth] of pending) {
    const { usedBytes } = account
    const bytesMax = usedBytes + Math.max(0, account.freeBytes)
    if (usedBytes >= bytesMax * CAPACITY_WARNING_USAGE) {
      const level = depth === 1 ? 'user' : 'resource'
      yield depth === 0
        ? [label, usedBytes, bytesMax, setting]
        : [
            `one ${level}'s share of the ${label}`,
            usedBytes,
            bytesMax,
            `${LIMIT_CONFIGS[level]} or ${setting}`,
          ]
    } else
      for (const child of 'users' in account ? account.users.values() : account.resources)
        if (child.usedBytes > bytesMax * NEGLIGIBLE_SHARE) pending.push([child, depth + 1])
  }
}

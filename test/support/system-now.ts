import type { PartitionId, SystemNow } from '../../src/machine/system/system-machine.ts'

/** The time and surroundings for a decision of a system's machine. Every record goes to `target`; null: there is no topic. */
export function systemNow(wallMs = 0, target: PartitionId | null = null): SystemNow {
  return {
    wallMs,
    monotonicMs: 0,
    uniqueId: () => 'unique',
    random: () => 0,
    principal: null,
    routeOf: () => target ?? 'no-topic',
    denialOf: () => null,
    sourceOwner: () => undefined,
    isKept: () => false,
    isBlocked: () => false,
    isOutboxFull: () => false,
    positionOf: () => null,
    positionsOf: () => null,
  }
}

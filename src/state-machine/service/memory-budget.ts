import { type MemoryLevel, MemoryPool, NO_USER, type PoolLimits } from '../../base/memory-pool.ts'
import type { MachineLog } from '../machine-log.ts'
import { ReceiptMemory } from './requests/receipt-memory.ts'

/** The `service.memory.*` configs, as they apply to one service. */
export interface MemoryConfig {
  /** The effective value of `service.memory.bytes`. */
  totalBytes(): number
  /** The service's fraction of `totalBytes`, from `service.memory.weights`. */
  fraction(): number
  /** The percentage that a user may take of the memory that other users leave free. */
  userPercent(user: string): number
  /** Whether the user's percentage comes from `service.memory.per.user.overrides`. */
  hasOverride?(user: string): boolean
  resourcePercent(): number
  /** The value of `service.storage.bytes`. Default: unlimited. */
  storageBytes?(): number
  /** Whether the service's pools borrow memory now. Default: each has a fixed slice. */
  isShared?(): boolean
  lenderFor?(partition: number): MemoryLender
}

/** Returns the limits of a pool that borrows memory. `sliceBytes` is what fixed fractions would give the pool. */
export type MemoryLender = (
  sliceBytes: () => number,
  reservePercent: number,
  pool: PoolName,
) => Required<Omit<PoolLimits, 'userPercent' | 'resourcePercent' | 'reject'>>

/**
 * The percentage of a service's memory budget for each auxiliary pool. The service's own state gets the rest.
 */
export interface MemorySplit {
  /** The percentage of a service's memory for responses stored under idempotency keys. */
  readonly responses: number
  /** The percentage of a service's memory for the fencing tokens that requests have carried, and for `RowReceipts`. */
  readonly fences: number
  /** The percentage of a service's memory for records that wait to be written to other topics. */
  readonly output: number
  /** The percentage of a service's memory for settings that every partition has a copy of. */
  readonly settings: number
  /** The percentage of a service's memory for cached data that can be fetched again. */
  readonly cache: number
}

type DiskState = Pick<MachineLog, 'isLowOnSpace' | 'capacityBytes'>

/**
 * The part of a log's capacity that live values may take. A checkpoint needs three times their size (ADR 63),
 * and without a checkpoint no disk space is ever freed.
 */
const LIVE_VALUES_SHARE = 1 / 4

type PoolName = 'state' | keyof MemorySplit

/** The memory pools of one service partition, by purpose. `disk` counts stored values instead of memory. */
export type PartitionMemory = Readonly<Record<PoolName | 'disk', MemoryPool>>

/** The usage and capacity of one memory pool, for metrics. */
export interface MemoryUsage {
  readonly partition: number
  readonly pool: string
  readonly usedBytes: number
  readonly capacityBytes: number
}

const DEFAULT_SPLIT: MemorySplit = { responses: 15, fences: 2, output: 15, settings: 0, cache: 0 }
/** The part of a state pool that only the growth of existing state may use. */
const STATE_RESERVE_PERCENT = 10

/** The name of the broker config behind each kind of memory limit. */
export const LIMIT_CONFIGS: Readonly<Record<MemoryLevel, string>> = {
  budget: 'service.memory.bytes',
  user: 'service.memory.per.user.percent',
  resource: 'service.memory.per.resource.percent',
}

const UNLIMITED: MemoryConfig = {
  totalBytes: () => Number.MAX_SAFE_INTEGER,
  fraction: () => 1,
  userPercent: () => 100,
  resourcePercent: () => 100,
}

/** The most partitions of one service of which any one broker, and any one host, has a replica. */
export interface ReplicaCounts {
  readonly perBroker: number
  readonly perHost: number
}

/** The counts of a service that has one partition. */
export const ONE_REPLICA = (): ReplicaCounts => ({ perBroker: 1, perHost: 1 })

/**
 * The memory of one service on each broker. Fixed fractions give each pool of each partition a slice, such that the
 * slices of a broker's replicas add up to at most the budget (ADR 88). A `MemoryLender` guarantees a pool a part of
 * its slice, and lends it more (ADR 49).
 */
export class MemoryBudget {
  /** The number of allocations that this broker has rejected, by limit. */
  readonly rejections: Record<MemoryLevel, number> = { budget: 0, user: 0, resource: 0 }
  readonly receipts = new ReceiptMemory(() =>
    this.#config.isShared?.() ? null : this.#replicaCounts().perBroker,
  )
  readonly #service: string
  readonly #replicaCounts: () => ReplicaCounts
  readonly #config: MemoryConfig
  readonly #percents: Readonly<Record<PoolName, number>>

  constructor(
    service = '',
    replicaCounts = ONE_REPLICA,
    config = UNLIMITED,
    split: Partial<MemorySplit> = {},
  ) {
    this.#service = service
    this.#replicaCounts = replicaCounts
    this.#config = config
    const others = { ...DEFAULT_SPLIT, ...split }
    const state = Object.values(others).reduce((remaining, percent) => remaining - percent, 100)
    this.#percents = { state, ...others }
  }

  /** Creates empty pools for a new state machine instance. They need no cleanup. */
  open(log: DiskState = { isLowOnSpace: false }, partition = 0): PartitionMemory {
    const lend = this.#config.lenderFor?.(partition)
    const open = (name: PoolName, reservePercent = 0) => {
      const limits = this.#limitsOf(name)
      const loan = lend?.(limits.capacityBytes, reservePercent, name)
      // Buffers, caches and fencing tokens fill any capacity, so theirs is fixed. They still count against the budget.
      const isFixed = name === 'output' || name === 'cache' || name === 'fences'
      return new MemoryPool(
        { ...limits, ...(loan && isFixed ? { onChange: loan.onChange } : loan) },
        reservePercent,
      )
    }
    return {
      state: open('state', STATE_RESERVE_PERCENT),
      responses: open('responses'),
      fences: open('fences'),
      output: open('output'),
      settings: open('settings'),
      cache: open('cache'),
      disk: new MemoryPool(this.#diskLimits(log), STATE_RESERVE_PERCENT),
    }
  }

  /** The total cache memory of a broker's partitions, for a service that keeps one cache per broker. */
  get cacheBytes(): number {
    return this.#limitsOf('cache').capacityBytes() * this.#replicaCounts().perBroker
  }

  #limitsOf(pool: PoolName): PoolLimits {
    const config = this.#config
    const share = this.#percents[pool] / 100
    return {
      capacityBytes: () =>
        Math.floor((config.totalBytes() * config.fraction() * share) / this.#replicaCounts().perBroker),
      userPercent: (user) => config.userPercent(user),
      resourcePercent: () => config.resourcePercent(),
      reject: (level, user, resource) => this.#reject(level, user, resource),
    }
  }

  #diskLimits(log: DiskState): PoolLimits {
    const { storageBytes = UNLIMITED.totalBytes } = this.#config
    // The brokers of one host share its disk.
    const availableBytes = () =>
      log.isLowOnSpace
        ? 0
        : ((log.capacityBytes ?? Number.POSITIVE_INFINITY) * LIVE_VALUES_SHARE) /
          this.#replicaCounts().perHost
    const allowedBytes = () => storageBytes() / this.#replicaCounts().perBroker
    return {
      ...this.#limitsOf('state'),
      capacityBytes: () => Math.floor(Math.min(availableBytes(), allowedBytes())),
      reject: (level, user, resource) =>
        availableBytes() < allowedBytes()
          ? `the broker that leads the ${this.#service} service is low on disk space (stored data may use a quarter of the available space)`
          : this.#describe(level, user, resource, 'disk space', `service.storage.bytes=${storageBytes()}`),
    }
  }

  #reject(level: MemoryLevel, user: string, resource: string): string {
    this.rejections[level]++
    const budget = `${LIMIT_CONFIGS.budget}=${this.#config.totalBytes()}`
    return this.#describe(level, user, resource, 'memory', budget)
  }

  #describe(level: MemoryLevel, user: string, resource: string, medium: string, budget: string): string {
    const config = this.#config
    if (level === 'budget')
      return `a partition of the ${this.#service} service has used its ${medium} (${budget})`
    const percent = level === 'user' ? config.userPercent(user) : config.resourcePercent()
    const subject =
      level === 'resource' ? resource : user === NO_USER ? 'state without an owner' : `user ${user}`
    const setting =
      level === 'user' && config.hasOverride?.(user)
        ? `service.memory.per.user.overrides=${user}:${percent}`
        : `${LIMIT_CONFIGS[level]}=${percent}`
    return `${subject} has used its share of the ${this.#service} service's ${medium} (${setting}, ${budget})`
  }
}

/** Creates memory pools without limits, for a state machine that runs outside a broker. */
export function unlimitedMemory(): PartitionMemory {
  return new MemoryBudget('', ONE_REPLICA, UNLIMITED, { settings: 1, cache: 1 }).open()
}

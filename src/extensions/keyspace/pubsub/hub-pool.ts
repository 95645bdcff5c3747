import { fixedLimits, MemoryPool } from '../../../base/memory-pool.ts'
import type { KeyspacePort } from '../state/keyspace-command.ts'
import { SubscriptionHub } from './subscription-hub.ts'

/** Each hub in use has a mailbox on the leader, so this number limits the leader's memory. */
const HUB_COUNT = 8
const SUBSCRIPTION_BYTES_MAX = 16 * 1024 * 1024
const USER_PERCENT = 25

/**
 * The subscription hubs of one broker. While there are enough, each user has its own, so that a flood of
 * messages for one user cannot displace or hold up those of another.
 */
export class HubPool {
  readonly #hubs: readonly SubscriptionHub[]

  constructor(port: KeyspacePort) {
    const memory = new MemoryPool(fixedLimits(SUBSCRIPTION_BYTES_MAX, () => USER_PERCENT))
    this.#hubs = Array.from({ length: HUB_COUNT }, () => new SubscriptionHub(port, memory))
  }

  /** Returns the hub that serves the user, or else the one with the fewest users. */
  hubOf(user: string): SubscriptionHub {
    return (
      this.#hubs.find(({ users }) => users.has(user)) ??
      this.#hubs.reduce((a, b) => (b.users.size < a.users.size ? b : a))
    )
  }
}

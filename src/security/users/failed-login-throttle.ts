import { backoffMs } from '../../base/backoff.ts'
import { setNewest } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import { parseIpAddress } from '../../base/ip-network.ts'

/** The number of failed logins from one address that get only the normal delay. */
const FREE_FAILURES_MAX = 10
/** The interval after which a client address's count of failed logins decreases by one. */
const DECAY_INTERVAL_MS = 6_000
/**
 * The base of the exponential backoff: the nth failure beyond `FREE_FAILURES_MAX` is delayed by this value
 * times 2^n.
 */
const BASE_DELAY_MS = 100
/** The maximum backoff before responding to a failed login. */
const DELAY_MS_MAX = 10_000
/** The maximum number of client addresses tracked. */
const ADDRESSES_MAX = 10_000
/** The length of the IPv6 prefix (/64) that identifies a client's network. */
const IPV6_PREFIX_BYTES = 8

/**
 * Slows brute-force attacks across all listeners. The more logins fail from one address, the longer each
 * failure response is delayed. Successful logins are never delayed, because legitimate clients may share the
 * address.
 */
export class FailedLoginThrottle {
  readonly #environment: Environment
  /**
   * The monotonic time at which each address's failure count decays to zero. Ordered by last failure, oldest
   * first.
   */
  readonly #resetMsByAddress = new Map<string, number>()

  constructor(environment: Environment) {
    this.#environment = environment
  }

  /**
   * Records a failed login, and returns how long to delay its response, in ms. The result is at least
   * `delayMs`.
   */
  recordFailure(host: string, delayMs: number): number {
    const address = clientNetworkOf(host)
    const nowMs = this.#environment.monotonicMs()
    const resetMs = Math.max(nowMs, this.#resetMsByAddress.get(address) ?? 0) + DECAY_INTERVAL_MS
    setNewest(this.#resetMsByAddress, address, resetMs, ADDRESSES_MAX)
    const excessFailures = Math.ceil((resetMs - nowMs) / DECAY_INTERVAL_MS) - FREE_FAILURES_MAX
    return excessFailures <= 0
      ? delayMs
      : Math.max(delayMs, backoffMs(excessFailures, BASE_DELAY_MS, DELAY_MS_MAX))
  }
}

/**
 * Returns the part of an address that an attacker cannot vary freely: a whole IPv4 address, or the /64 prefix
 * of an IPv6 address.
 */
export function clientNetworkOf(host: string): string {
  const address = parseIpAddress(host)
  return address === null || address.length <= IPV6_PREFIX_BYTES
    ? host
    : address
        .slice(0, IPV6_PREFIX_BYTES)
        .map((byte) => byte.toString(16))
        .join(':')
}

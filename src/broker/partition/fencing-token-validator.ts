import type { Environment } from '../../base/environment.ts'
import type { LockTokenLookup, LockTokenRange } from '../../model/broker/fencing-token.ts'
import { FenceHeaders } from '../../model/formats/fence-headers.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { RecordCursor } from '../../protocol/record-cursor.ts'
import type { TopicConfig } from '../options/topic-config.ts'
import {
  type BatchRejection,
  createRejection,
  decompressionLimitsOf,
  type RecordError,
} from './batch-validation.ts'

/** The maximum number of locks cached per partition. An evicted lock is looked up again. */
const LOCKS_MAX = 10_000
const ERRORS_MAX = 1_000
/**
 * How long a lock lookup stays valid. Shorter than any lease, so that a producer that paused for a whole
 * lease is checked again.
 */
const CACHE_TTL_MS = 500
/** How long a batch, and the batches queued behind it, wait for one lock lookup. */
const LOOKUP_TIMEOUT_MS = 1_000
/**
 * The maximum rounds of lock lookups to validate one batch's fencing tokens. A batch with more locks than the
 * cache holds would otherwise retry forever.
 */
const ATTEMPTS_MAX = 4

/** The range of valid fencing tokens for a lock, from the last lookup and the records written since. */
interface CachedLock {
  /** The smallest fencing token that is accepted. */
  readonly oldest: number
  /** The largest fencing token issued, or null if the lookup failed. */
  readonly newest: number | null
  /** The sequence number of the lock lookup that produced this cached range of fencing tokens. */
  readonly lookupId: number
  /** The monotonic time at which the lookup started. */
  readonly requestedMs: number
}

/** The state of a batch that is waiting for lock lookups. */
interface WaitingBatch {
  /**
   * The sequence number of the last lock lookup that started before the batch arrived. Any later lookup
   * covers every fencing token that the batch can carry.
   */
  readonly lookupId: number
  readonly attempts: number
}

/**
 * Enforces fencing tokens on one partition (`fence.enable`). Rejects a record if a larger token has already
 * been written for its lock, or if its token no longer holds the lock.
 *
 * The state is in memory only. A new leader looks up each lock before it accepts records for that lock. Every
 * earlier writer had acquired the lock by then, so the result is at least as large as any token in the log.
 */
export class FencingTokenValidator {
  readonly #tokensOf: LockTokenLookup
  readonly #environment: Environment
  readonly #cache = new Map<string, CachedLock>()
  /** The lookups in progress, by lock name. */
  #pendingLookups = new Map<string, Promise<void>>()
  #lastLookupId = 0
  readonly #waiting = new WeakMap<Buffer, WaitingBatch>()
  /** The leader epoch for which the cache is valid. */
  #leaderEpoch = -1
  readonly #headers = new FenceHeaders()

  constructor(tokensOf: LockTokenLookup, environment: Environment) {
    this.#tokensOf = tokensOf
    this.#environment = environment
  }

  /**
   * Checks the fencing tokens of a batch whose records have been validated. Returns null if they are
   * accepted, and the batch must then be appended immediately. If a lock lookup is needed, the rejection has
   * `retryAfter`: pass the same buffer again when that settles.
   */
  // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
  validate(batch: Buffer, config: TopicConfig, leaderEpoch: number): BatchRejection | null {
    if (leaderEpoch !== this.#leaderEpoch) {
      this.#cache.clear()
      this.#pendingLookups = new Map()
      this.#leaderEpoch = leaderEpoch
    }
    const headers = this.#headers
    const waiting = this.#waiting.get(batch) ?? { lookupId: this.#lastLookupId, attempts: 0 }
    const batchTokens = new Map<string, number>()
    const locksToLookUp = new Set<string>()
    const recordErrors: RecordError[] = []
    let isKnown = true
    const record = new RecordCursor(batch, 0, decompressionLimitsOf(config))
    for (let index = 0; record.next() && recordErrors.length < ERRORS_MAX; index++) {
      const headerError = headers.read(record)
      if (headerError === 'missing' && !config.requiresFence) continue
      if (headerError !== null) {
        recordErrors.push({ batchIndex: index, message: HEADER_ERROR_MESSAGES[headerError] })
        continue
      }
      const { lock, token } = headers
      const cached = this.#cache.get(lock)
      const oldest = batchTokens.get(lock) ?? cached?.oldest ?? 0
      if (token < oldest)
        recordErrors.push({ batchIndex: index, message: staleTokenMessage(lock, token, oldest) })
      else if (cached === undefined || this.#needsLookup(cached, token, waiting)) locksToLookUp.add(lock)
      else if (cached.newest === null) isKnown = false
      else if (token > cached.newest)
        recordErrors.push({ batchIndex: index, message: unissuedTokenMessage(lock, token) })
      else batchTokens.set(lock, token)
    }
    if (recordErrors.length > 0)
      return {
        errorCode: ERROR_CODES.POLICY_VIOLATION,
        message: `rejected by fence.enable: ${recordErrors[0]!.message}`,
        recordErrors,
      }
    if (locksToLookUp.size > 0 && waiting.attempts < ATTEMPTS_MAX) {
      this.#waiting.set(batch, { ...waiting, attempts: waiting.attempts + 1 })
      return {
        ...LOCK_STATE_UNAVAILABLE,
        retryAfter: Promise.all(Array.from(locksToLookUp, (lock) => this.#lookUp(lock))),
      }
    }
    if (locksToLookUp.size > 0 || !isKnown) return LOCK_STATE_UNAVAILABLE
    for (const [lock, token] of batchTokens)
      this.#updateCache(lock, { ...this.#cache.get(lock)!, oldest: token })
    return null
  }

  /**
   * Returns whether a token that is not known to be stale needs a new lock lookup before it can be accepted.
   */
  #needsLookup({ lookupId, newest, requestedMs }: CachedLock, token: number, waiting: WaitingBatch): boolean {
    if (lookupId > waiting.lookupId) return false
    return newest === null || token > newest || this.#environment.monotonicMs() - requestedMs >= CACHE_TTL_MS
  }

  #lookUp(lock: string): Promise<void> {
    const pendingLookups = this.#pendingLookups
    const pending = pendingLookups.get(lock)
    if (pending !== undefined || pendingLookups.size >= LOCKS_MAX) return pending ?? Promise.resolve()
    const lookupId = ++this.#lastLookupId
    const requestedMs = this.#environment.monotonicMs()
    const lookup: Promise<void> = new Promise((resolve) => {
      const settle = (tokens: LockTokenRange | null): void => {
        timer.cancel()
        // Ignore a late result that a newer lookup has replaced. Also ignore a result from an earlier leader
        // epoch, which does not cover the writes since then.
        if (pendingLookups === this.#pendingLookups && pendingLookups.get(lock) === lookup) {
          pendingLookups.delete(lock)
          const oldest = Math.max(tokens?.oldest ?? 0, this.#cache.get(lock)?.oldest ?? 0)
          this.#updateCache(lock, { oldest, newest: tokens?.newest ?? null, lookupId, requestedMs })
        }
        resolve()
      }
      const timer = this.#environment.setTimer(LOOKUP_TIMEOUT_MS, () => settle(null))
      void this.#tokensOf(lock).then(settle)
    })
    pendingLookups.set(lock, lookup)
    return lookup
  }

  #updateCache(lock: string, cached: CachedLock): void {
    this.#cache.delete(lock)
    this.#cache.set(lock, cached)
    if (this.#cache.size <= LOCKS_MAX) return
    const [leastRecentLock] = this.#cache.keys()
    this.#cache.delete(leastRecentLock!)
  }
}

function staleTokenMessage(lock: string, token: number, oldest: number): string {
  return `fencing token ${token} for lock ${lock} is stale: the oldest valid token is ${oldest}`
}

function unissuedTokenMessage(lock: string, token: number): string {
  return `fencing token ${token} was never issued for lock ${lock}`
}

const HEADER_ERROR_MESSAGES = {
  missing: 'the record must have the headers fence.lock and fence.token (a lock name and its fencing token)',
  malformed: 'the fence.lock header must be a valid lock name, and fence.token must be a positive integer',
} as const

const LOCK_STATE_UNAVAILABLE = createRejection(
  ERROR_CODES.NOT_ENOUGH_REPLICAS,
  "cannot verify the records' fencing token yet because the lock's state is unavailable: retry",
)

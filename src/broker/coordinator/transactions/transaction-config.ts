/** The configuration of the transaction coordinator. */
export interface TransactionConfig {
  /** The longest transaction timeout that a producer may request (transaction.max.timeout.ms). */
  readonly timeoutMsMax: number
  /**
   * The interval between checks for timed-out transactions
   * (transaction.abort.timed.out.transaction.cleanup.interval.ms).
   */
  readonly timeoutCheckMs: number
  /** How long an inactive transactional ID is kept (transactional.id.expiration.ms). */
  readonly idExpirationMs: number
  /**
   * The interval between checks for expired transactional IDs
   * (transaction.remove.expired.transaction.cleanup.interval.ms).
   */
  readonly expirationCheckMs: number
  /**
   * How long a request waits for the previous transaction's markers before it fails with
   * CONCURRENT_TRANSACTIONS.
   */
  readonly completionWaitMs: number
  /**
   * The memory limit for all transactional IDs on a broker, including the partition lists of their
   * transactions.
   */
  readonly memoryBytesMax: number
  /** Limits each user's share of `memoryBytesMax`. Default: no limit. */
  readonly userMemoryPercent?: (user: string) => number
}

export const TRANSACTION_CONFIG_DEFAULTS: TransactionConfig = {
  timeoutMsMax: 15 * 60_000,
  timeoutCheckMs: 10_000,
  idExpirationMs: 7 * 24 * 3_600_000,
  expirationCheckMs: 3_600_000,
  completionWaitMs: 100,
  memoryBytesMax: 128 * 1024 * 1024,
}

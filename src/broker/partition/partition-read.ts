import { type ByteSource, EMPTY_SOURCE } from '../../base/byte-source.ts'
import type { Environment } from '../../base/environment.ts'
import type { LogFields, Logger } from '../../base/logger.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { isCorruptOrUnreadable, StorageError } from '../../storage/files/storage-error.ts'
import type { AbortedTransaction } from '../../storage/log/transaction-index.ts'

/** The result of reading one partition for a fetch. */
export interface PartitionRead {
  readonly errorCode: number
  readonly highWatermark: number
  readonly lastStableOffset: number
  readonly logStartOffset: number
  readonly source: ByteSource
  /** The offset after the last record in `source`, or the fetch offset if `source` is empty. */
  readonly endOffset: number
  /**
   * The aborted transactions that overlap the records, sorted by first offset (E11), or null for a
   * read_uncommitted fetch.
   */
  readonly abortedTransactions: readonly AbortedTransaction[] | null
}

/**
 * Returns the result of a failed read. The watermarks are -1, so that clients do not mistake them for updates
 * (E7).
 */
export function failedRead(errorCode: number = ERROR_CODES.OFFSET_OUT_OF_RANGE): PartitionRead {
  return {
    errorCode,
    highWatermark: -1,
    lastStableOffset: -1,
    logStartOffset: -1,
    source: EMPTY_SOURCE,
    endOffset: -1,
    abortedTransactions: null,
  }
}

/** The minimum interval between log messages about failed reads of one partition. */
const ERROR_LOG_INTERVAL_MS = 10_000

/**
 * Logs a partition's disk read errors, reports the affected files for a corruption check, and maps the errors
 * to Kafka error codes.
 */
export class ReadErrorReporter {
  readonly #environment: Environment
  readonly #logger: Logger
  readonly #fields: LogFields
  readonly #onDamage: (path: string) => void
  #lastLoggedMs = Number.NEGATIVE_INFINITY

  /** `options.onDamage` is called with the path of a missing or unreadable file. */
  constructor(options: {
    environment: Environment
    logger: Logger
    topic: string
    index: number
    onDamage: (path: string) => void
  }) {
    this.#environment = options.environment
    this.#logger = options.logger
    this.#onDamage = options.onDamage
    this.#fields = { topic: options.topic, partition: options.index }
  }

  /**
   * Reports a read error and returns the code for the client: CORRUPT_MESSAGE or KAFKA_STORAGE_ERROR.
   * Rethrows any error that is not a StorageError.
   */
  report(error: unknown): number {
    if (!(error instanceof StorageError)) throw error
    const nowMs = this.#environment.monotonicMs()
    if (nowMs - this.#lastLoggedMs >= ERROR_LOG_INTERVAL_MS) {
      this.#lastLoggedMs = nowMs
      this.#logger.error('failed to read a partition log', { ...this.#fields, error: error.message })
    }
    if (error.fault === 'missing' || isCorruptOrUnreadable(error)) this.#onDamage(error.path)
    return error.fault === 'corrupt' ? ERROR_CODES.CORRUPT_MESSAGE : ERROR_CODES.KAFKA_STORAGE_ERROR
  }
}

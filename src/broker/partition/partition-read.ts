import { type ByteSource, EMPTY_SOURCE } from '../../base/byte-source.ts'
import type { Environment } from '../../base/environment.ts'
import type { LogFields, Logger } from '../../base/logger.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { isUnreadable, StorageError } from '../../storage/files/storage-error.ts'
import type { AbortedTransaction } from '../../storage/log/transaction-index.ts'

/** The result of reading one partition for a fetch. */
export interface PartitionRead {
  readonly errorCode: number
  readonly highWatermark: number
  readonly lastStableOffset: number
  readonly logStartOffset: number
  readonly source: ByteSource
  /** The offset behind the last record of `source`; where it is empty, where the reading began. */
  readonly endOffset: number
  /** The aborted ones of the transactions with records in it, by first offset (E11); null: nobody asked. */
  readonly abortedTransactions: readonly AbortedTransaction[] | null
}

/** The result of a failed read: unknown watermarks, so that nobody takes them for news (E7). */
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

/** A read that fails is said once in so long, however many come. */
const SAID_AGAIN_MS = 10_000

/** Logs reads that the disk lets fail, has the files checked that they were of, and turns them into error codes. */
export class ReadFaults {
  readonly #environment: Environment
  readonly #logger: Logger
  readonly #fields: LogFields
  readonly #damaged: (path: string) => void
  #saidMs = Number.NEGATIVE_INFINITY

  /** `damaged` is told of a file that does not give what it should. */
  constructor(options: {
    environment: Environment
    logger: Logger
    topic: string
    index: number
    damaged: (path: string) => void
  }) {
    this.#environment = options.environment
    this.#logger = options.logger
    this.#damaged = options.damaged
    this.#fields = { topic: options.topic, partition: options.index }
  }

  /** The code for the reader, CORRUPT_MESSAGE or KAFKA_STORAGE_ERROR; says what is wrong. Throws what the disk has not done. */
  tell(error: unknown): number {
    if (!(error instanceof StorageError)) throw error
    const nowMs = this.#environment.monotonicMs()
    if (nowMs - this.#saidMs >= SAID_AGAIN_MS) {
      this.#saidMs = nowMs
      this.#logger.error('failed to read a partition log', { ...this.#fields, error: error.message })
    }
    if (error.fault === 'missing' || isUnreadable(error)) this.#damaged(error.path)
    return error.fault === 'corrupt' ? ERROR_CODES.CORRUPT_MESSAGE : ERROR_CODES.KAFKA_STORAGE_ERROR
  }
}

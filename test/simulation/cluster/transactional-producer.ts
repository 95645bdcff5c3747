import { ERROR_CODES, errorName } from '../../../src/protocol/error-codes.ts'
import { encodeBatch, type RecordInput } from '../../../src/protocol/records.ts'
import { type ClusterClient, nullIfNoResponse, type PartitionAddress } from './cluster-client.ts'
import { isRetriable, sendBatch, sequenceKey } from './producers.ts'
import { Violation } from './violation.ts'

const TIMEOUT_MS = 15_000

/** The result of a transaction as its producer knows it. `unknown`: a commit was sent and not confirmed. */
export type Outcome = 'committed' | 'aborted' | 'unknown'

/** One batch of a transaction. */
interface TransactionalWrite {
  readonly address: PartitionAddress
  readonly records: readonly RecordInput[]
  readonly onAcknowledged?: (baseOffset: number) => void
}

interface Session {
  readonly producerId: number
  readonly producerEpoch: number
  /** The next sequence number of each partition in this epoch. */
  readonly sequences: Map<string, number>
}

/**
 * A model of a transactional producer. In version 1 of the protocol, the client adds partitions to the
 * transaction. In version 2 (KIP-890), the partition leader adds them, and every transaction has its own
 * epoch.
 */
export class TransactionalProducer {
  readonly #client: ClusterClient
  readonly #id: string
  readonly #version: 1 | 2
  #session: Session | null = null

  constructor(client: ClusterClient, transactionalId: string, version: 1 | 2) {
    this.#client = client
    this.#id = transactionalId
    this.#version = version
  }

  /** Runs one transaction, which stays open for `openMs` after its last write. */
  async run(writes: readonly TransactionalWrite[], isCommit: boolean, openMs = 0): Promise<Outcome> {
    const session = await this.initialize()
    this.#session = null
    // The next epoch, or the timeout, aborts a transaction that its producer abandons.
    if (!(await this.#write(session, writes))) return 'aborted'
    if (openMs > 0) await this.#client.process.sleep(openMs)
    const { next, hadNoResponse } = await this.#end(session, isCommit)
    // In version 1, a delayed EndTxn request can end a later transaction of the same epoch, also in Kafka
    // (KIP-890).
    this.#session = hadNoResponse && this.#version === 1 ? null : next
    if (!isCommit) return 'aborted'
    return next === null ? 'unknown' : 'committed'
  }

  /** Obtains a new epoch if the last transaction failed, which completes that transaction. */
  async initialize(): Promise<Session> {
    const transactionalId = this.#id
    const request = { transactionalId, transactionTimeoutMs: TIMEOUT_MS, producerId: -1, producerEpoch: -1 }
    while (this.#session === null) {
      const response = await this.#client
        .callCoordinator(transactionalId, 1, 'InitProducerId', 4, request)
        .catch(nullIfNoResponse)
      if (response?.errorCode === 0) this.#session = newSession(response)
      else {
        if (response !== null) this.#client.handleCoordinatorError(transactionalId, response.errorCode)
        await this.#client.backOff()
      }
    }
    return this.#session
  }

  /** Returns false if the transaction cannot continue. */
  async #write(session: Session, writes: readonly TransactionalWrite[]): Promise<boolean> {
    const client = this.#client
    const { producerId, producerEpoch, sequences } = session
    const endMs = client.process.monotonicMs() + TIMEOUT_MS
    if (this.#version === 1 && !(await this.#addPartitions(session, writes, endMs))) return false
    const options = { transactionalId: this.#id, version: this.#version === 1 ? 9 : 12 }
    for (const { address, records, onAcknowledged } of writes) {
      const baseSequence = sequences.get(sequenceKey(address)) ?? 0
      const batch = encodeBatch({ records, producerId, producerEpoch, baseSequence, isTransactional: true })
      for (;;) {
        if (client.process.monotonicMs() > endMs) return false
        const response = await sendBatch(client, address, batch, options)
        if (response?.errorCode === 0) {
          onAcknowledged?.(response.baseOffset)
          break
        }
        if (response !== null && !isRepeatable(response.errorCode)) return false
        client.invalidateMetadata(address.topic)
        await client.backOff()
      }
      sequences.set(sequenceKey(address), baseSequence + records.length)
    }
    return true
  }

  async #addPartitions(
    session: Session,
    writes: readonly TransactionalWrite[],
    endMs: number,
  ): Promise<boolean> {
    const client = this.#client
    const topics = [...new Set(writes.map(({ address }) => address.topic))].map((name) => ({
      name,
      partitions: writes
        .filter(({ address }) => address.topic === name)
        .map(({ address }) => address.partition),
    }))
    while (client.process.monotonicMs() <= endMs) {
      const response = await client
        .callCoordinator(this.#id, 1, 'AddPartitionsToTxn', 3, {
          transactions: [],
          v3AndBelowTransactionalId: this.#id,
          v3AndBelowProducerId: session.producerId,
          v3AndBelowProducerEpoch: session.producerEpoch,
          v3AndBelowTopics: topics,
        })
        .catch(nullIfNoResponse)
      const codes = response?.resultsByTopicV3AndBelow.flatMap(({ resultsByPartition }) =>
        resultsByPartition.map(({ partitionErrorCode }) => partitionErrorCode),
      )
      if (codes?.every((code) => code === 0)) return true
      for (const code of codes ?? [])
        if (!client.handleCoordinatorError(this.#id, code) && !isRepeatable(code)) return false
      await client.backOff()
    }
    return false
  }

  /**
   * Sends EndTxn to commit or abort. In the result, `next` is the producer session for the next transaction,
   * or null if the coordinator did not confirm the outcome.
   */
  async #end(
    session: Session,
    committed: boolean,
  ): Promise<{ next: Session | null; hadNoResponse: boolean }> {
    const client = this.#client
    const { producerId, producerEpoch } = session
    const request = { transactionalId: this.#id, producerId, producerEpoch, committed }
    let hadNoResponse = false
    for (;;) {
      const response = await client
        .callCoordinator(this.#id, 1, 'EndTxn', this.#version === 1 ? 4 : 5, request)
        .catch(nullIfNoResponse)
      if (response === null) hadNoResponse = true
      else if (response.errorCode === 0)
        return { next: this.#version === 1 ? session : newSession(response), hadNoResponse }
      else if (
        !client.handleCoordinatorError(this.#id, response.errorCode) &&
        !isRepeatable(response.errorCode)
      )
        return { next: null, hadNoResponse }
      await client.backOff()
    }
  }
}

function newSession({ producerId, producerEpoch }: Omit<Session, 'sequences'>): Session {
  return { producerId, producerEpoch, sequences: new Map() }
}

function isRepeatable(errorCode: number): boolean {
  if (errorCode === ERROR_CODES.UNKNOWN_SERVER_ERROR)
    throw new Violation(`a transactional producer received ${errorName(errorCode)}`)
  return errorCode === ERROR_CODES.CONCURRENT_TRANSACTIONS || isRetriable(errorCode)
}

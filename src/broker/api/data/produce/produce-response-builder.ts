import type { Mutable } from '../../../../base/mutable.ts'
import type { RequestOf, ResponseOf } from '../../../../protocol/api.ts'
import { ERROR_CODES } from '../../../../protocol/error-codes.ts'
import { REJECTED_RECORDS_MAX } from '../../../../protocol/records-validation.ts'
import { type BrokerEndpointLookup, leaderEndpoints } from '../../../fetch/leader-endpoints.ts'
import {
  CLOSE_CONNECTION,
  type HandlerResult,
  NO_RESPONSE,
  type RequestContext,
} from '../../../net/handler.ts'
import type { RecordError } from '../../../partition/batch-validation.ts'
import {
  type CurrentLeader,
  isLeadershipMoving,
  NO_LEADER,
  type PartitionRegistry,
} from '../../../partition/partition-registry.ts'
import type { Acknowledgement } from '../../../partition/replica.ts'

type ProduceResponse = ResponseOf<'Produce'>
export type PartitionResponse = Mutable<ProduceResponse['responses'][number]['partitionResponses'][number]>

const ACKS_ALL = -1
/** The first Produce version whose response includes the current leader of a partition (KIP-951). */
const CURRENT_LEADER_SINCE = 10
/** The upper bound on the client's Produce timeout. The value is taken from Kafka. */
const TIMEOUT_MS_MAX = 300_000

/**
 * Collects the partition results of one Produce request. The response is complete when every batch has failed
 * or is as durable as `acks` requires.
 */
export class ProduceResponseBuilder {
  readonly responses: ProduceResponse['responses'] = []
  readonly timeoutMs: number
  readonly #registry: PartitionRegistry
  readonly #brokersFor: BrokerEndpointLookup
  readonly #context: RequestContext
  readonly #acks: number
  /**
   * The number of writes whose outcome is pending, usually because they are not yet as durable as `acks`
   * requires.
   */
  #pendingCount = 0
  /** The partitions that failed with NOT_LEADER_OR_FOLLOWER. The response includes their current leaders. */
  readonly #notLeaderPartitions: { readonly topic: string; readonly response: PartitionResponse }[] = []
  #remainingRecordErrors = REJECTED_RECORDS_MAX
  #resolve: ((response: HandlerResult<'Produce'>) => void) | null = null

  constructor(
    { acks, timeoutMs }: RequestOf<'Produce'>,
    context: RequestContext,
    registry: PartitionRegistry,
    brokersFor: BrokerEndpointLookup,
  ) {
    this.#registry = registry
    this.#brokersFor = brokersFor
    this.#context = context
    this.#acks = acks
    // As in Kafka, the client's timeout limits only the wait for replicas.
    this.timeoutMs = acks === -1 ? Math.min(TIMEOUT_MS_MAX, Math.max(0, timeoutMs)) : TIMEOUT_MS_MAX
  }

  /** The user that sent the request. */
  get user(): string {
    return this.#context.connection.principal.name
  }

  get hasValidAcks(): boolean {
    return this.#acks === 0 || this.#acks === 1 || this.#acks === ACKS_ALL
  }

  get acknowledgement(): Acknowledgement {
    return this.#acks === ACKS_ALL ? 'committed' : 'written'
  }

  /**
   * Sets an error on a partition's response, with a base offset of -1 as in Kafka. For
   * NOT_LEADER_OR_FOLLOWER, the final response also includes the current leader.
   */
  fail(response: PartitionResponse, topic: string, errorCode: number, message: string | null): void {
    response.errorCode = errorCode
    response.errorMessage = message
    response.baseOffset = -1
    response.logAppendTimeMs = -1
    if (errorCode === ERROR_CODES.NOT_LEADER_OR_FOLLOWER) this.#notLeaderPartitions.push({ topic, response })
  }

  /**
   * Whether a rejected partition is in the middle of a leadership transfer, so that the client could not find
   * the new leader yet.
   */
  get hasPendingLeaderTransfer(): boolean {
    return this.#notLeaderPartitions.some(({ topic, response }) =>
      isLeadershipMoving(this.#registry, topic, response.index),
    )
  }

  /**
   * Adds per-record errors, up to a limit per response. The limit prevents amplification: a 7-byte record can
   * cause a 50-byte error.
   */
  addRecordErrors(errors: readonly RecordError[], response: PartitionResponse): void {
    for (const { batchIndex, message } of errors) {
      if (this.#remainingRecordErrors-- <= 0) return
      response.recordErrors.push({ batchIndex, batchIndexErrorMessage: message })
    }
  }

  /**
   * Delays the response until a matching call to `finishPendingWrite`. Even with acks=0, the request stays
   * open until the batch is written, because the batch points into the request's buffer.
   */
  addPendingWrite(): void {
    this.#pendingCount++
  }

  /**
   * Records that a pending write has its outcome. If `isWritten` is false, the log may still need the batch,
   * so the request's buffer is not reused.
   */
  finishPendingWrite(isWritten: boolean): void {
    if (!isWritten) this.#context.keepFrame()
    this.#pendingCount--
    if (this.#pendingCount === 0) this.#resolve?.(this.#build())
  }

  /**
   * Returns the response, or a promise for it if writes are pending. Call this after all batches have been
   * appended.
   */
  complete(): HandlerResult<'Produce'> | Promise<HandlerResult<'Produce'>> {
    if (this.#pendingCount === 0) return this.#build()
    return new Promise((resolve) => {
      this.#resolve = resolve
    })
  }

  #build(): HandlerResult<'Produce'> {
    if (this.#acks !== 0) {
      const redirected = this.#context.apiVersion < CURRENT_LEADER_SINCE ? [] : this.#notLeaderPartitions
      const leaders = redirected.map(({ topic, response }): CurrentLeader => {
        response.currentLeader = this.#registry.currentLeader(topic, response.index)
        return response.currentLeader
      })
      const nodeEndpoints = leaderEndpoints(leaders, this.#brokersFor, this.#context.connection)
      return { responses: this.responses, throttleTimeMs: 0, nodeEndpoints }
    }
    for (const topic of this.responses)
      for (const partition of topic.partitionResponses) if (partition.errorCode !== 0) return CLOSE_CONNECTION
    return NO_RESPONSE
  }
}

/** Creates the initial Produce response for a partition, with no error and no offsets. */
export function createPartitionResponse(index: number): PartitionResponse {
  return {
    index,
    errorCode: 0,
    baseOffset: -1,
    logAppendTimeMs: -1,
    logStartOffset: -1,
    recordErrors: [],
    errorMessage: null,
    currentLeader: NO_LEADER,
  }
}

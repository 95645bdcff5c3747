import { ZERO_UUID } from '../../../base/uuid.ts'
import { ERROR_CODES, type ErrorName } from '../../../protocol/error-codes.ts'
import type { TxnOffsetCommitRequest } from '../../../protocol/generated/index.ts'
import type { OffsetToCommit } from '../../coordinator/groups/group-types.ts'
import { OFFSETS_TOPIC } from '../../metadata/internal-topics.ts'
import type { Handler } from '../../net/handler.ts'
import type { Partition } from '../../partition/partition.ts'
import { coordinatorErrorCode } from '../groups/coordinator-error-code.ts'
import { commitExistingPartitions } from '../groups/offset-commit.ts'
import type { TransactionApiPorts } from './handler-dependencies.ts'

const ABORTABLE_SINCE = 4
const IMPLICIT_ADD_SINCE = 5

/**
 * Handles TxnOffsetCommit: stores offsets that take effect when the transaction commits (G10).
 *
 * Versions:
 * - 4: a transaction that must be aborted yields TRANSACTION_ABORTABLE instead of INVALID_TXN_STATE.
 * - 5: implicitly adds the group's offsets partition to the transaction. Earlier versions need
 *   AddOffsetsToTxn first (G8).
 */
export function txnOffsetCommitHandler(ports: TransactionApiPorts): Handler<'TxnOffsetCommit'> {
  return async (request, { apiVersion, connection }) => {
    const topics = request.topics.map((topic) => ({ ...topic, topicId: ZERO_UUID }))
    return commitExistingPartitions(topics, false, ports.topics, (offsets) =>
      commitOffsets(ports, request, offsets, apiVersion, connection.principal.name),
    )
  }
}

/**
 * Verifies the transaction and writes its offsets. Resolves to one error code for the entire request, or to
 * one code per offset.
 */
async function commitOffsets(
  ports: TransactionApiPorts,
  request: TxnOffsetCommitRequest,
  offsets: readonly OffsetToCommit[],
  apiVersion: number,
  user: string,
): Promise<number | readonly number[]> {
  if (request.groupId === '') return ERROR_CODES.INVALID_GROUP_ID
  const index = ports.groups.host.partitionOf(request.groupId)
  const partition = index === null ? undefined : ports.partitions.get(OFFSETS_TOPIC, index)
  if (partition === undefined) return ERROR_CODES.COORDINATOR_NOT_AVAILABLE
  const { producerId, producerEpoch } = request
  const isStillLeader = partition.replica.watchLeadership()
  // With KIP-890, the marker of the previous transaction can arrive after this request and must not revoke
  // the admission.
  const admission = partition.admissions.acquire(producerId, producerEpoch, apiVersion >= IMPLICIT_ADD_SINCE)
  try {
    const error = await verifyTransaction(ports, request, partition, apiVersion)
    if (error !== 'NONE') return errorCodeOf(error, apiVersion)
    if (!isStillLeader()) return ERROR_CODES.NOT_COORDINATOR
    // If a marker ended the transaction during verification, the offsets must not be written after that
    // marker.
    const isOpen = partition.producers.isInTransaction(producerId, producerEpoch)
    if (!isOpen && !partition.admissions.isValid(admission)) return ERROR_CODES.INVALID_TXN_STATE
    // With verification disabled, only this check keeps a fenced producer's offsets out of its successor's
    // transaction.
    if (partition.producers.isFenced(producerId, producerEpoch)) return ERROR_CODES.INVALID_PRODUCER_EPOCH
    const reply = await ports.groups.commitByName({
      kind: 'transactional-commit',
      user,
      groupId: request.groupId,
      producerId,
      producerEpoch,
      generation: request.generationId,
      memberId: request.memberId,
      instanceId: request.groupInstanceId,
      offsets,
    })
    if ('rejected' in reply) return coordinatorErrorCode(reply.rejected)
    return reply.errors.map(
      (errorName) => ERROR_CODES[reply.isGroupMissing ? 'ILLEGAL_GENERATION' : errorName],
    )
  } finally {
    partition.admissions.release(admission)
  }
}

async function verifyTransaction(
  { transactions }: TransactionApiPorts,
  { transactionalId, producerId, producerEpoch }: TxnOffsetCommitRequest,
  partition: Partition,
  apiVersion: number,
): Promise<ErrorName> {
  if (partition.producers.isInTransaction(producerId, producerEpoch)) return 'NONE'
  const { error, missing } = await transactions.admit({
    transactionalId,
    producerId,
    producerEpoch,
    partitions: [{ topic: OFFSETS_TOPIC, partitions: [partition.index] }],
    topicIds: [partition.topicId],
    addsPartitions: apiVersion >= IMPLICIT_ADD_SINCE,
  })
  return missing.length > 0 ? 'TRANSACTION_ABORTABLE' : error
}

function errorCodeOf(error: ErrorName, apiVersion: number): number {
  if (error === 'TRANSACTION_ABORTABLE' && apiVersion < ABORTABLE_SINCE) return ERROR_CODES.INVALID_TXN_STATE
  if (error === 'PRODUCER_FENCED') return ERROR_CODES.INVALID_PRODUCER_EPOCH
  return ERROR_CODES[error]
}

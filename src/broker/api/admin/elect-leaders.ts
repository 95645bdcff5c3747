import { TimeSlice } from '../../../base/time-slice.ts'
import type { Uuid } from '../../../base/uuid.ts'
import {
  type ApiError,
  apiError,
  ERROR_CODES,
  invalidRequest,
  standardError,
} from '../../../protocol/error-codes.ts'
import type { ElectLeadersResponseReplicaElectionResult } from '../../../protocol/generated/index.ts'
import type { Handler } from '../../net/handler.ts'
import type { AdminPorts } from './handler-dependencies.ts'
import { partitionLeaderOf } from './reachable-brokers.ts'
import { partitionLimitError } from './request-limits.ts'

const ELECTION_TYPE = { preferred: 0, unclean: 1 } as const
/** The upper bound on the client's ElectLeaders timeout. */
const TIMEOUT_MS_MAX = 300_000

/** A leader election that has not finished. If it fails, `result` is updated in place. */
interface PendingElection {
  readonly topicId: Uuid
  readonly index: number
  readonly result: PartitionResult
}

type PartitionResult = ApiError & { readonly partitionId: number }

/**
 * Handles ElectLeaders: moves leadership to the preferred replicas (KIP-183). Responds when every election
 * has succeeded or failed, or the request times out.
 *
 * - An unclean election (KIP-460) never elects a replica that is missing committed records. The partition
 *   either has a leader already, or none is eligible.
 * - Every requested partition gets a result (C14). A request for all partitions omits those that need no
 *   election.
 * - Error messages omit the topic name, which the response would otherwise repeat for every partition.
 */
export function electLeadersHandler(ports: AdminPorts): Handler<'ElectLeaders'> {
  return async ({ electionType, topicPartitions, timeoutMs }) => {
    if (partitionLimitError(topicPartitions ?? []) !== null)
      return { throttleTimeMs: 0, errorCode: ERROR_CODES.POLICY_VIOLATION, replicaElectionResults: [] }
    const requestError = validateRequest(electionType, timeoutMs)
    const timeSlice = new TimeSlice(ports.environment)
    const elections: PendingElection[] = []
    const plan = (topic: string, index: number): PartitionResult =>
      requestError === null
        ? planElection(ports, topic, index, electionType === ELECTION_TYPE.preferred, elections)
        : { partitionId: index, ...requestError }
    const results: ElectLeadersResponseReplicaElectionResult[] = []
    for (const { topic, partitions } of topicPartitions ?? (await listAllPartitions(ports, timeSlice)))
      results.push({
        topic,
        partitionResult: await timeSlice.map(partitions, (index) => plan(topic, index)),
      })
    if (elections.length > 0) await runElections(ports, elections, Math.min(timeoutMs, TIMEOUT_MS_MAX))
    if (topicPartitions === null)
      for (const [position, { topic, partitionResult }] of results.entries()) {
        results[position] = { topic, partitionResult: partitionResult.filter(isNeeded) }
        if (timeSlice.isExpired) await timeSlice.next()
      }
    return {
      throttleTimeMs: 0,
      errorCode: requestError?.errorCode ?? ERROR_CODES.NONE,
      replicaElectionResults: results,
    }
  }
}

/**
 * Returns the error for all partitions if the election type is unknown or the timeout is not positive, or
 * else null.
 */
function validateRequest(electionType: number, timeoutMs: number): ApiError | null {
  if (electionType !== ELECTION_TYPE.preferred && electionType !== ELECTION_TYPE.unclean)
    return invalidRequest(`Unknown election type ${electionType}: use 0 (preferred leader) or 1 (unclean)`)
  return timeoutMs <= 0 ? apiError('REQUEST_TIMED_OUT') : null
}

function listAllPartitions({ metadata }: AdminPorts, timeSlice: TimeSlice) {
  return timeSlice.map([...metadata.image.topics.values()], ({ name, partitions }) => ({
    topic: name,
    partitions: partitions.map(({ index }) => index),
  }))
}

const isNeeded = ({ errorCode }: PartitionResult): boolean => errorCode !== ERROR_CODES.ELECTION_NOT_NEEDED

/**
 * Returns a partition's final result if an election is unnecessary or impossible. Otherwise adds the
 * partition to `elections` and returns a provisional success.
 */
function planElection(
  ports: AdminPorts,
  name: string,
  index: number,
  isPreferred: boolean,
  elections: PendingElection[],
): PartitionResult {
  const topic = ports.metadata.image.topics.get(name)
  const unknownCode = ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION
  if (topic === undefined)
    return { partitionId: index, errorCode: unknownCode, errorMessage: 'The topic does not exist' }
  const partition = topic.partitions[index]
  if (partition === undefined)
    return { partitionId: index, errorCode: unknownCode, errorMessage: 'The partition does not exist' }
  const { leaderId, hasLeader } = partitionLeaderOf(ports, topic, partition)
  const [preferred] = partition.replicas
  if (hasLeader && (!isPreferred || leaderId === preferred))
    return resultOf(index, ERROR_CODES.ELECTION_NOT_NEEDED)
  if (!isPreferred) return resultOf(index, ERROR_CODES.ELIGIBLE_LEADERS_NOT_AVAILABLE)
  const { brokers } = ports.metadata.image
  const liveReplicas = partition.replicas.filter((id) => brokers.get(id)?.isFenced === false)
  const hasMajority = liveReplicas.length * 2 > partition.replicas.length && liveReplicas.length > 1
  const canLead = hasMajority && liveReplicas.includes(preferred!) && partition.isr.includes(preferred!)
  if (ports.elections === null || !canLead) return resultOf(index, ERROR_CODES.PREFERRED_LEADER_NOT_AVAILABLE)
  const result = resultOf(index, ERROR_CODES.NONE)
  elections.push({ topicId: topic.id, index, result })
  return result
}

async function runElections(
  { elections }: AdminPorts,
  pending: readonly PendingElection[],
  timeoutMs: number,
): Promise<void> {
  for (const [election, failure] of await elections!.elect(pending, timeoutMs)) {
    const isTimedOut = failure === 'late'
    const errorCode = isTimedOut ? ERROR_CODES.REQUEST_TIMED_OUT : ERROR_CODES.PREFERRED_LEADER_NOT_AVAILABLE
    Object.assign(election.result, resultOf(election.index, errorCode))
  }
}

function resultOf(partitionId: number, errorCode: number): PartitionResult {
  return { partitionId, ...(errorCode === ERROR_CODES.NONE ? apiError('NONE') : standardError(errorCode)) }
}

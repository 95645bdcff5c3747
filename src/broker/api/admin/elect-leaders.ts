import { Turn } from '../../../base/turn.ts'
import type { Uuid } from '../../../base/uuid.ts'
import { ERROR_CODES, errorMessage } from '../../../protocol/error-codes.ts'
import type {
  ElectLeadersRequestTopicPartition,
  ElectLeadersResponseReplicaElectionResult,
  ElectLeadersResponseReplicaElectionResultPartitionResult,
} from '../../../protocol/generated/index.ts'
import type { Handler } from '../../net/handler.ts'
import { mapInTurns } from '../in-turns.ts'
import { leadershipOf } from './cluster-view.ts'
import type { AdminPorts } from './ports.ts'
import { tooManyPartitions } from './request-limits.ts'

const KINDS = { preferred: 0, unclean: 1 } as const
/** The longest wait, whatever the client says. */
const TIMEOUT_MS_MAX = 300_000

/** An election that has begun: its result is written when it has ended. */
interface Election {
  readonly topicId: Uuid
  readonly index: number
  readonly result: Result
}

type Result = {
  -readonly [Field in keyof ElectLeadersResponseReplicaElectionResultPartitionResult]: ElectLeadersResponseReplicaElectionResultPartitionResult[Field]
}

/**
 * ElectLeaders: has partitions led by their preferred replicas (KIP-183). It is answered when they are, or cannot be, or the client's
 * time is over. An unclean election (KIP-460) never makes a leader of a replica that lacks committed records: a partition has its
 * leader, or there is none to be had. Every partition that was named is answered (C14); of all partitions those that need nothing are
 * left out. A message says nothing of the topic: its name, once in the request, would be in the answer for each partition.
 */
export function electLeadersHandler(ports: AdminPorts): Handler<'ElectLeaders'> {
  return async ({ electionType, topicPartitions, timeoutMs }) => {
    if (tooManyPartitions(topicPartitions ?? []) !== null)
      return { throttleTimeMs: 0, errorCode: ERROR_CODES.POLICY_VIOLATION, replicaElectionResults: [] }
    const whole = wholeRefusal(electionType, timeoutMs)
    const turn = new Turn(ports.environment)
    const elections: Election[] = []
    const begin = (topic: string, index: number): Result =>
      whole === null
        ? beginElection(ports, topic, index, electionType === KINDS.preferred, elections)
        : { partitionId: index, ...whole }
    const results: ElectLeadersResponseReplicaElectionResult[] = []
    for (const { topic, partitions } of topicPartitions ?? (await everyPartition(ports, turn)))
      results.push({
        topic,
        partitionResult: await mapInTurns(turn, partitions, (index) => begin(topic, index)),
      })
    if (elections.length > 0) await end(ports, elections, Math.min(timeoutMs, TIMEOUT_MS_MAX))
    if (topicPartitions === null)
      for (const [place, { topic, partitionResult }] of results.entries()) {
        results[place] = { topic, partitionResult: partitionResult.filter(isNeeded) }
        if (turn.isOver) await turn.next()
      }
    return {
      throttleTimeMs: 0,
      errorCode: whole?.errorCode ?? ERROR_CODES.NONE,
      replicaElectionResults: results,
    }
  }
}

/** The answer for every partition of a request that asks for what there is not. */
function wholeRefusal(electionType: number, timeoutMs: number): Omit<Result, 'partitionId'> | null {
  if (electionType !== KINDS.preferred && electionType !== KINDS.unclean)
    return {
      errorCode: ERROR_CODES.INVALID_REQUEST,
      errorMessage: `Unknown election type ${electionType}: use 0 (preferred leader) or 1 (unclean)`,
    }
  return timeoutMs <= 0 ? { errorCode: ERROR_CODES.REQUEST_TIMED_OUT, errorMessage: null } : null
}

function everyPartition(
  { metadata }: AdminPorts,
  turn: Turn,
): Promise<readonly ElectLeadersRequestTopicPartition[]> {
  return mapInTurns(turn, [...metadata.image.topics.values()], ({ name, partitions }) => ({
    topic: name,
    partitions: partitions.map(({ index }) => index),
  }))
}

const isNeeded = ({ errorCode }: Result): boolean => errorCode !== ERROR_CODES.ELECTION_NOT_NEEDED

/** The result of a partition for which nothing is to be done or can be; else one that `elections` comes to hold. */
function beginElection(
  ports: AdminPorts,
  name: string,
  index: number,
  isPreferred: boolean,
  elections: Election[],
): Result {
  const topic = ports.metadata.image.topics.get(name)
  const unknown = ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION
  if (topic === undefined)
    return { partitionId: index, errorCode: unknown, errorMessage: 'The topic does not exist' }
  const partition = topic.partitions[index]
  if (partition === undefined)
    return { partitionId: index, errorCode: unknown, errorMessage: 'The partition does not exist' }
  const { leaderId, led } = leadershipOf(ports, topic, partition)
  const [preferred] = partition.replicas
  if (led && (!isPreferred || leaderId === preferred)) return resultOf(index, ERROR_CODES.ELECTION_NOT_NEEDED)
  if (!isPreferred) return resultOf(index, ERROR_CODES.ELIGIBLE_LEADERS_NOT_AVAILABLE)
  const { brokers } = ports.metadata.image
  const heard = partition.replicas.filter((id) => brokers.get(id)?.isFenced === false)
  const isMajority = heard.length * 2 > partition.replicas.length && heard.length > 1
  const canLead = isMajority && heard.includes(preferred!) && partition.isr.includes(preferred!)
  if (ports.elections === null || !canLead) return resultOf(index, ERROR_CODES.PREFERRED_LEADER_NOT_AVAILABLE)
  const result = resultOf(index, ERROR_CODES.NONE)
  elections.push({ topicId: topic.id, index, result })
  return result
}

async function end({ elections }: AdminPorts, begun: readonly Election[], timeoutMs: number): Promise<void> {
  for (const [election, failure] of await elections!.elect(begun, timeoutMs)) {
    const isLate = failure === 'late'
    const errorCode = isLate ? ERROR_CODES.REQUEST_TIMED_OUT : ERROR_CODES.PREFERRED_LEADER_NOT_AVAILABLE
    Object.assign(election.result, resultOf(election.index, errorCode))
  }
}

function resultOf(partitionId: number, errorCode: number): Result {
  return {
    partitionId,
    errorCode,
    errorMessage: errorCode === ERROR_CODES.NONE ? null : errorMessage(errorCode),
  }
}

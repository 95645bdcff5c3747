import { Turn } from '../../../base/turn.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  type CreatePartitionsRequestTopic,
  type CreatePartitionsResponseResult,
  defaultCreatePartitionsResponse,
} from '../../../protocol/generated/index.ts'
import type { Handler } from '../../net/handler.ts'
import { within } from '../deadline.ts'
import { PARTITIONS_PER_REQUEST_MAX } from './create-topics.ts'
import type { AdminPorts } from './ports.ts'
import { refusalCode, TIMED_OUT } from './refusal-codes.ts'
import { readiness, repeated, withinQuota } from './topic-results.ts'

/** From this version on a client hears by an error that its quota is used up. */
const QUOTA_ERROR_SINCE = 3
/** Topics that get partitions together; between two such parts others are served. */
const TOPICS_AT_ONCE = 100

/** CreatePartitions: gives topics more partitions; every topic of the request is named in the answer (C14), and charged (KIP-599). */
export function createPartitionsHandler(ports: AdminPorts): Handler<'CreatePartitions'> {
  return async (request, context) => {
    const { timeoutMs, validateOnly } = request
    const response = defaultCreatePartitionsResponse()
    const twice = repeated(request.topics.map(({ name }) => name))
    for (const name of twice)
      response.results.push(
        result(name, ERROR_CODES.INVALID_REQUEST, 'The topic name appears more than once in the request'),
      )
    const topics = request.topics.filter(({ name }) => !twice.has(name))
    const refuseAll = (errorCode: number, message: string | null): void => {
      for (const { name } of topics) response.results.push(result(name, errorCode, message))
    }
    const growthOf = ({ name, count }: CreatePartitionsRequestTopic): number => {
      const present = ports.metadata.image.topics.get(name)?.partitions.length ?? count
      return Math.max(0, count - present)
    }
    let throttleTimeMs = 0
    const wanted = topics.reduce((sum, topic) => sum + growthOf(topic), 0)
    if (timeoutMs <= 0) refuseAll(ERROR_CODES.REQUEST_TIMED_OUT, null)
    else if (wanted > PARTITIONS_PER_REQUEST_MAX)
      refuseAll(
        ERROR_CODES.POLICY_VIOLATION,
        `A request can create at most ${PARTITIONS_PER_REQUEST_MAX} partitions`,
      )
    else {
      const isStrict = context.apiVersion >= QUOTA_ERROR_SINCE
      const credit = validateOnly ? null : ports.quotas.mutationsOf(context, isStrict)
      const { granted, denied, ...held } = withinQuota(credit, topics, growthOf)
      throttleTimeMs = held.throttleTimeMs
      for (const { name } of denied)
        response.results.push(result(name, ERROR_CODES.THROTTLING_QUOTA_EXCEEDED, null))
      const deadlineMs = ports.environment.monotonicMs() + timeoutMs
      const turn = new Turn(ports.environment)
      for (let from = 0; from < granted.length; from += TOPICS_AT_ONCE) {
        if (from > 0 && turn.isOver) await turn.next()
        const part = granted.slice(from, from + TOPICS_AT_ONCE)
        response.results.push(...(await createPart(ports, part, validateOnly, deadlineMs)))
      }
    }
    return { ...response, throttleTimeMs }
  }
}

async function createPart(
  ports: AdminPorts,
  topics: readonly CreatePartitionsRequestTopic[],
  validateOnly: boolean,
  deadlineMs: number,
): Promise<readonly CreatePartitionsResponseResult[]> {
  const leftMs = (): number => Math.max(1, deadlineMs - ports.environment.monotonicMs())
  const addition = ports.metadata.submit({
    kind: 'create-partitions',
    topics: topics.map(({ name, count, assignments }) => ({
      name,
      count,
      assignment: assignments?.map(({ brokerIds }) => brokerIds) ?? null,
    })),
    validateOnly,
  })
  const outcome = await within(ports.environment, leftMs(), addition, TIMED_OUT)
  if ('refused' in outcome) {
    const errorCode = refusalCode(outcome.refused)
    return topics.map(({ name }) => result(name, errorCode, null))
  }
  const results = outcome.topics.map(async ({ errorCode, message, topic }, position) => {
    const late = topic === null || validateOnly ? errorCode : await readiness(ports, topic, leftMs())
    return result(topics[position]!.name, late, message)
  })
  return await Promise.all(results)
}

function result(
  name: string,
  errorCode: number,
  errorMessage: string | null,
): CreatePartitionsResponseResult {
  return { name, errorCode, errorMessage }
}

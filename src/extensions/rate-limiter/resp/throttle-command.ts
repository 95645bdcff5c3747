import { AMOUNT_MAX } from '../../../base/rate/limit-definition.ts'
import { isRejected } from '../../../state-machine/pending-requests.ts'
import type { ServicePort } from '../../../state-machine/service/define-service.ts'
import {
  type RespCall,
  type RespCommand,
  type RespLine,
  type RespValue,
  respError,
} from '../../api/resp-command.ts'
import type { LimiterCommand, LimiterReply } from '../state/limiter-machine.ts'
import type { ThrottleCheck, ThrottleCheckResult } from '../state/throttle-check.ts'
import { INVALID_LIMIT_KEY_ERROR, parseKeyArgument } from './key-argument.ts'
import { limiterUnavailableError, limitReply } from './limit-reply.ts'
import { RequestBatcher } from './request-batcher.ts'

/** The rate limit domain that stores CL.THROTTLE usage. */
const DOMAIN = 'resp'
const PERIOD_SECONDS_MAX = 366 * 24 * 3600
const INVALID_NUMBERS_ERROR = respError(
  `ERR CL.THROTTLE max_burst and quantity must be integers from 0 to ${AMOUNT_MAX - 1}, count from 1 to ${AMOUNT_MAX - 1}, and period from 1 to ${PERIOD_SECONDS_MAX} seconds`,
)

/** Returns redis-cell's CL.THROTTLE command, a rate limit check whose arguments define the limit. */
export function throttleCommand(port: ServicePort<LimiterCommand, LimiterReply>): RespCommand {
  const batch = new RequestBatcher<ThrottleCheck, RespValue>(async (checks) => {
    const reply = await port.submit(DOMAIN, { kind: 'throttle', domain: DOMAIN, checks })
    if (isRejected(reply)) return () => limiterUnavailableError(reply)
    if ('capacityError' in reply) return () => respError(`ERR ${reply.capacityError}`)
    if (!('throttleResults' in reply)) return () => limiterUnavailableError({ rejected: 'unavailable' })
    return (index) => toReply(checks[index]!, reply.throttleResults[index]!)
  })
  return {
    name: 'CL.THROTTLE',
    usage: 'key max_burst count period [quantity]',
    summary:
      'Rate-limits a key to count requests per period seconds, with bursts of max_burst extra requests',
    requires: () => [{ operation: 'write', type: 'limit', name: DOMAIN }],
    handle(call) {
      const parsed = parseThrottleCheck(call)
      return 'sign' in parsed ? parsed : batch.submit(parsed, call)
    },
  }
}

function parseThrottleCheck(call: RespCall): ThrottleCheck | RespLine {
  const key = parseKeyArgument(call, 0)
  if (key === null) return INVALID_LIMIT_KEY_ERROR
  const [maxBurst, limit, periodSeconds] = [call.integer(1), call.integer(2), call.integer(3)]
  const cost = call.count === 5 ? call.integer(4) : 1
  if (!isAmount(maxBurst) || !isAmount(limit) || !isAmount(periodSeconds) || !isAmount(cost))
    return INVALID_NUMBERS_ERROR
  if (limit === 0 || periodSeconds === 0 || periodSeconds > PERIOD_SECONDS_MAX) return INVALID_NUMBERS_ERROR
  return { key, limit, windowMs: 1000 * periodSeconds, burst: maxBurst + 1, cost }
}

function isAmount(value: number | null): value is number {
  return value !== null && value >= 0 && value < AMOUNT_MAX
}

function toReply(
  { burst }: ThrottleCheck,
  { allowed, remaining, retryAfterMs, refillMs }: ThrottleCheckResult,
): RespValue {
  return limitReply({ allowed, limit: burst, remaining, retryAfterMs, resetMs: refillMs })
}

import { AMOUNT_MAX } from '../../../base/rate/limit-definition.ts'
import type { LimitResult } from '../../../base/rate/meter.ts'
import type { RespCall, RespCommand } from '../../../endpoint/resp-command.ts'
import { type ErrorReply, type Reply, respError } from '../../../endpoint/resp-reply.ts'
import { ISOLATED_MESSAGE } from '../../../model/broker/isolation.ts'
import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import type { ServicePort } from '../../../state-machine/service/service-port.ts'
import { type CheckResult, isFallback } from '../checks/evaluate-check.ts'
import { type LimitCheck, simpleCheck } from '../checks/limit-check.ts'
import { limiterUnavailableMessage } from '../http/problems.ts'
import { ceilSeconds } from '../http/rate-limit-headers.ts'
import type { LimitChecker } from '../local/limit-checker.ts'
import { partitionOfLimitKey, THROTTLE_DOMAIN } from '../rules/key-partitioning.ts'
import { isLimitKey, isLimitName, LIMIT_NAME_REQUIREMENT } from '../rules/limit-rule.ts'
import type { LimiterCommand, LimiterReply } from '../state/limiter-machine.ts'
import type { ThrottleCheck } from '../state/throttle-check.ts'

const INVALID_COST_ERROR = respError(`ERR the rate limit cost must be an integer from 0 to ${AMOUNT_MAX}`)

/**
 * Returns the RESP command LIMIT.CHECK, which checks a key against a stored rate limit. It replies in the
 * format of CL.THROTTLE.
 */
export function limitCheckCommand(limits: LimitChecker): RespCommand {
  // Consecutive calls usually name the same limit.
  let latest: NamedLimit | null = null
  const limitOf = (call: RespCall) => {
    const text = call.text(0)
    const user = call.principal.name
    if (latest?.text !== text || latest.user !== user) latest = parseLimitName(text, user)
    return latest
  }
  return {
    name: 'LIMIT.CHECK',
    usage: 'name key [cost]',
    summary: 'Checks a key against a stored rate limit (name or domain/name) and consumes quota if allowed',
    requires: (call) => [{ operation: 'write', type: 'limit', name: limitOf(call).domain }],
    handle(call) {
      const { domain, name, isValid, group } = limitOf(call)
      if (!isValid)
        return respError(
          `ERR invalid rate limit name: use name or domain/name, where each part must ${LIMIT_NAME_REQUIREMENT}`,
        )
      const key = parseKeyArgument(call, 1)
      if (key === null) return INVALID_LIMIT_KEY_ERROR
      const cost = call.count === 3 ? call.integer(2) : 1
      if (cost === null || cost < 0 || cost > AMOUNT_MAX) return INVALID_COST_ERROR
      const check = simpleCheck(name, key, cost)
      const { principal } = call
      const partition = limits.partitionOf(domain, check)
      const send = async (checks: readonly LimitCheck[]) => {
        const reply = await limits.check(domain, checks, { principal, partition })
        return checks.map((each, index) => {
          if (limits.isIsolated && (isRejected(reply) || isFallback(reply.results[index]!)))
            return respError(`TRYAGAIN ${ISOLATED_MESSAGE}`)
          if (isRejected(reply)) return noLimitReply(limits.allowsOnError(domain, each))
          return toReply(reply.results[index]!)
        })
      }
      return limits.port.share(partition, { name: group, user: principal.name, send }, check)
    },
  }
}

type NamedLimit = ReturnType<typeof parseLimitName>

/** Parses `name` or `domain/name`. The checks of one `group` may share a command. */
function parseLimitName(text: string, user: string) {
  const parts = text.split('/', 3)
  const [domain, name] = parts.length === 1 ? ['default', text] : [parts[0]!, parts[1]!]
  const isValid = parts.length < 3 && isLimitName(domain) && isLimitName(name)
  return { text, user, domain, name, isValid, group: `limit ${domain} ${user}` }
}

function toReply(result: CheckResult): Reply {
  if ('error' in result)
    return result.allowed === undefined ? respError(`ERR ${result.error}`) : noLimitReply(result.allowed)
  return result.rule === null ? noLimitReply(result.allowed) : limitReply(result.rule.limit, result)
}

/** Builds the reply for a check that was not evaluated against any limit. */
function noLimitReply(allowed: boolean): Reply {
  return limitReply(0, { allowed, remaining: 0, retryAfterMs: Number.POSITIVE_INFINITY, resetMs: 0 })
}

const PERIOD_SECONDS_MAX = 366 * 24 * 3600
const INVALID_NUMBERS_ERROR = respError(
  `ERR CL.THROTTLE max_burst and quantity must be integers from 0 to ${AMOUNT_MAX - 1}, count from 1 to ${AMOUNT_MAX - 1}, and period from 1 to ${PERIOD_SECONDS_MAX} seconds`,
)

/** Returns redis-cell's CL.THROTTLE command, a rate limit check whose arguments define the limit. */
export function throttleCommand(port: ServicePort<LimiterCommand, LimiterReply>): RespCommand {
  return {
    name: 'CL.THROTTLE',
    usage: 'key max_burst count period [quantity]',
    summary:
      'Rate-limits a key to count requests per period seconds, with bursts of max_burst extra requests',
    requires: () => [{ operation: 'write', type: 'limit', name: THROTTLE_DOMAIN }],
    handle(call) {
      const parsed = parseThrottleCheck(call)
      if ('error' in parsed) return parsed
      const { principal } = call
      const partition = partitionOfLimitKey(THROTTLE_DOMAIN, parsed[0], port.partitionCount)
      const send = async (checks: readonly ThrottleCheck[]) => {
        const reply = await port.submit(
          partition,
          { kind: 'throttle', domain: THROTTLE_DOMAIN, checks },
          { principal },
        )
        if (isRejected(reply)) return checks.map(() => limiterUnavailableError(reply))
        if ('capacityError' in reply) return checks.map(() => respError(`ERR ${reply.capacityError}`))
        if (!('throttleResults' in reply))
          return checks.map(() => limiterUnavailableError({ rejected: 'unavailable' }))
        return checks.map(([, , , burst], index) => {
          const [allowed, remaining, retryAfterMs, resetMs] = reply.throttleResults[index]!
          return limitReply(burst, { allowed, remaining, retryAfterMs, resetMs })
        })
      }
      return port.share(partition, { name: `throttle ${principal.name}`, user: principal.name, send }, parsed)
    },
  }
}

function parseThrottleCheck(call: RespCall): ThrottleCheck | ErrorReply {
  const key = parseKeyArgument(call, 0)
  if (key === null) return INVALID_LIMIT_KEY_ERROR
  const burstMax = call.integer(1)
  const limit = call.integer(2)
  const periodSeconds = call.integer(3)
  const cost = call.count === 5 ? call.integer(4) : 1
  if (!isAmount(burstMax) || !isAmount(limit) || !isAmount(periodSeconds) || !isAmount(cost))
    return INVALID_NUMBERS_ERROR
  if (limit === 0 || periodSeconds === 0 || periodSeconds > PERIOD_SECONDS_MAX) return INVALID_NUMBERS_ERROR
  return [key, limit, 1000 * periodSeconds, burstMax + 1, cost]
}

function isAmount(value: number | null): value is number {
  return value !== null && value >= 0 && value < AMOUNT_MAX
}

const INVALID_LIMIT_KEY_ERROR = respError(
  'ERR the rate limit key must be a UTF-8 string of at most 256 characters',
)

/** Returns the rate limit key in a RESP argument, or null if the key is too long or not valid UTF-8. */
function parseKeyArgument(call: RespCall, index: number): string | null {
  const key = call.text(index)
  if (!isLimitKey(key)) return null
  // Invalid UTF-8 decodes to U+FFFD, which would make different keys collide.
  return key.includes('\ufffd') && !Buffer.from(key).equals(call.bytes(index)) ? null : key
}

/**
 * Builds a reply in redis-cell's format, an array of five integers:
 * - 0 if allowed, otherwise 1
 * - the limit
 * - the remaining units
 * - seconds until a retry can succeed, or -1 if the check was allowed or never can be
 * - seconds until the limit resets
 */
function limitReply(limit: number, { allowed, remaining, retryAfterMs, resetMs }: LimitResult): Reply {
  const retryAfter = allowed || retryAfterMs === Number.POSITIVE_INFINITY ? -1 : ceilSeconds(retryAfterMs)
  return [allowed ? 0 : 1, limit, remaining, retryAfter, ceilSeconds(resetMs)]
}

/** Builds the TRYAGAIN error that Redis clients receive when the rate limiter is unavailable. */
function limiterUnavailableError(rejected: Rejected): ErrorReply {
  return respError(`TRYAGAIN ${limiterUnavailableMessage(rejected)}`)
}

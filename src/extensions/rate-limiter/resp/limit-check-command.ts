import { AMOUNT_MAX } from '../../../base/rate/limit-definition.ts'
import { isRejected } from '../../../state-machine/pending-requests.ts'
import { type RespCall, type RespCommand, type RespValue, respError } from '../../api/resp-command.ts'
import type { CheckResult } from '../checks/evaluate-check.ts'
import type { LimitCheck } from '../checks/limit-check.ts'
import type { LimitChecker } from '../local/limit-checker.ts'
import { isLimitName, LIMIT_NAME_REQUIREMENT } from '../rules/limit-rule.ts'
import { INVALID_LIMIT_KEY_ERROR, parseKeyArgument } from './key-argument.ts'
import { limitReply } from './limit-reply.ts'
import { RequestBatcher } from './request-batcher.ts'

const INVALID_COST_ERROR = respError(`ERR the rate limit cost must be an integer from 0 to ${AMOUNT_MAX}`)

/**
 * Returns the RESP command LIMIT.CHECK, which checks a key against a stored rate limit. It replies in the
 * format of CL.THROTTLE.
 */
export function limitCheckCommand(limits: LimitChecker): RespCommand {
  /** The open batches of this event loop iteration, by domain. */
  const batches = new Map<string, RequestBatcher<LimitCheck, RespValue>>()
  const getOrCreateBatch = (domain: string): RequestBatcher<LimitCheck, RespValue> => {
    const existing = batches.get(domain)
    if (existing !== undefined) return existing
    const batch = new RequestBatcher<LimitCheck, RespValue>(async (checks) => {
      batches.delete(domain)
      const reply = await limits.check(domain, checks, null)
      if (isRejected(reply)) return (index) => noLimitReply(limits.allowsOnError(domain, checks[index]!))
      return (index) => toReply(reply.results[index]!)
    })
    batches.set(domain, batch)
    return batch
  }
  return {
    name: 'LIMIT.CHECK',
    usage: 'name key [cost]',
    summary: 'Checks a key against a stored rate limit (name or domain/name) and consumes quota if allowed',
    requires: (call) => [{ operation: 'write', type: 'limit', name: splitLimitName(call)[0]! }],
    handle(call) {
      const [domain, name, ...rest] = splitLimitName(call)
      if (rest.length > 0 || !isLimitName(domain) || !isLimitName(name))
        return respError(
          `ERR invalid rate limit name: use name or domain/name, where each part must ${LIMIT_NAME_REQUIREMENT}`,
        )
      const key = parseKeyArgument(call, 1)
      if (key === null) return INVALID_LIMIT_KEY_ERROR
      const cost = call.count === 3 ? call.integer(2) : 1
      if (cost === null || cost < 0 || cost > AMOUNT_MAX) return INVALID_COST_ERROR
      const target = { kind: 'levels', levels: [{ name, key }] } as const
      return getOrCreateBatch(domain).submit(
        { target, cost, priority: null, action: { kind: 'check' } },
        call,
      )
    },
  }
}

/**
 * Splits the first argument into domain and limit name. A third element means that the argument has too many
 * slashes.
 */
function splitLimitName(call: RespCall): readonly string[] {
  const parts = call.text(0).split('/', 3)
  return parts.length === 1 ? ['default', ...parts] : parts
}

function toReply(result: CheckResult): RespValue {
  if ('error' in result)
    return result.allowed === undefined ? respError(`ERR ${result.error}`) : noLimitReply(result.allowed)
  const { rule, ...status } = result
  return rule === null ? noLimitReply(result.allowed) : limitReply({ ...status, limit: rule.limit })
}

/** Builds the reply for a check that was not evaluated against any limit. */
function noLimitReply(allowed: boolean): RespValue {
  return limitReply({ allowed, limit: 0, remaining: 0, retryAfterMs: Number.POSITIVE_INFINITY, resetMs: 0 })
}

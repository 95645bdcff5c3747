import { AMOUNT_MAX } from '../../../base/rate/definition.ts'
import { type RespCall, type RespCommand, type RespValue, respError } from '../../../base/resp-command.ts'
import { isRefused } from '../../../machine/answers.ts'
import type { CheckResult } from '../check-limits.ts'
import type { LimitCheck } from '../limit-check.ts'
import type { LocalLimits } from '../local/local-limits.ts'
import { isName, NAME_FORM } from '../rule.ts'
import { KEY_FAULT, keyOf } from './key-argument.ts'
import { limitReply } from './limit-reply.ts'
import { TurnBatch } from './turn-batch.ts'

const COST_FAULT = respError(`ERR the rate limit cost must be an integer from 0 to ${AMOUNT_MAX}`)

/** The command for limits that are kept by the broker. Its reply is that of CL.THROTTLE. */
export function checkCommand(limits: LocalLimits): RespCommand {
  /** Of the domains that were asked about in this turn. */
  const batches = new Map<string, TurnBatch<LimitCheck, RespValue>>()
  const batchOf = (domain: string): TurnBatch<LimitCheck, RespValue> => {
    const known = batches.get(domain)
    if (known !== undefined) return known
    const batch = new TurnBatch<LimitCheck, RespValue>(async (checks) => {
      batches.delete(domain)
      const reply = await limits.check(domain, checks, null)
      if (isRefused(reply)) return (index) => withoutLimit(limits.allowsUnasked(domain, checks[index]!))
      return (index) => replyTo(reply.results[index]!)
    })
    batches.set(domain, batch)
    return batch
  }
  return {
    name: 'LIMIT.CHECK',
    usage: 'name key [cost]',
    summary: 'Checks a key against a stored rate limit (name or domain/name) and consumes quota if allowed',
    needs: (call) => [{ operation: 'write', type: 'limit', name: limitOf(call)[0]! }],
    handle(call) {
      const [domain, name, ...rest] = limitOf(call)
      if (rest.length > 0 || !isName(domain) || !isName(name))
        return respError(
          `ERR invalid rate limit name: use name or domain/name, where each part must ${NAME_FORM}`,
        )
      const key = keyOf(call, 1)
      if (key === null) return KEY_FAULT
      const cost = call.count === 3 ? call.integer(2) : 1
      if (cost === null || cost < 0 || cost > AMOUNT_MAX) return COST_FAULT
      const target = { kind: 'levels', levels: [{ name, key }] } as const
      return batchOf(domain).ask({ target, cost, priority: null, action: { kind: 'check' } }, call)
    },
  }
}

/** The domain and the name in the first argument, and what is too much there. */
function limitOf(call: RespCall): readonly string[] {
  const words = call.text(0).split('/', 3)
  return words.length === 1 ? ['default', ...words] : words
}

function replyTo(result: CheckResult): RespValue {
  if ('error' in result)
    return result.allowed === undefined ? respError(`ERR ${result.error}`) : withoutLimit(result.allowed)
  const { rule, ...standing } = result
  return rule === null ? withoutLimit(result.allowed) : limitReply({ ...standing, limit: rule.limit })
}

/** The reply where no limit has had a say. */
function withoutLimit(allowed: boolean): RespValue {
  return limitReply({ allowed, limit: 0, remaining: 0, retryAfterMs: Number.POSITIVE_INFINITY, resetMs: 0 })
}

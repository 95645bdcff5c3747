import { AMOUNT_MAX } from '../../../base/rate/definition.ts'
import {
  type RespCall,
  type RespCommand,
  type RespLine,
  type RespValue,
  respError,
} from '../../../base/resp-command.ts'
import { isRefused } from '../../../machine/answers.ts'
import type { SystemPort } from '../../../machine/system/system.ts'
import type { LimiterCommand, LimiterReply } from '../machine.ts'
import type { Throttle, Throttled } from '../throttle.ts'
import { KEY_FAULT, keyOf } from './key-argument.ts'
import { limitReply, refusalError } from './limit-reply.ts'
import { TurnBatch } from './turn-batch.ts'

/** The domain of the limits that Redis clients bring along. */
const DOMAIN = 'resp'
const PERIOD_S_MAX = 366 * 24 * 3600
const NUMBERS_FAULT = respError(
  `ERR CL.THROTTLE max_burst and quantity must be integers from 0 to ${AMOUNT_MAX - 1}, count from 1 to ${AMOUNT_MAX - 1}, and period from 1 to ${PERIOD_S_MAX} seconds`,
)

/** redis-cell's command: a check that says itself how much may pass. */
export function throttleCommand(port: SystemPort<LimiterCommand, LimiterReply>): RespCommand {
  const batch = new TurnBatch<Throttle, RespValue>(async (asked) => {
    const reply = await port.submit(DOMAIN, { kind: 'throttle', domain: DOMAIN, asked })
    if (isRefused(reply)) return () => refusalError(reply)
    if ('tooMany' in reply) return () => respError(`ERR ${reply.tooMany}`)
    if (!('throttled' in reply)) return () => refusalError({ refused: 'unavailable' })
    return (index) => replyTo(asked[index]!, reply.throttled[index]!)
  })
  return {
    name: 'CL.THROTTLE',
    usage: 'key max_burst count period [quantity]',
    summary:
      'Rate-limits a key to count requests per period seconds, with bursts of max_burst extra requests',
    needs: () => [{ operation: 'write', type: 'limit', name: DOMAIN }],
    handle(call) {
      const asked = throttleOf(call)
      return 'sign' in asked ? asked : batch.ask(asked, call)
    },
  }
}

function throttleOf(call: RespCall): Throttle | RespLine {
  const key = keyOf(call, 0)
  if (key === null) return KEY_FAULT
  const [maxBurst, limit, periodS] = [call.integer(1), call.integer(2), call.integer(3)]
  const cost = call.count === 5 ? call.integer(4) : 1
  if (!isAmount(maxBurst) || !isAmount(limit) || !isAmount(periodS) || !isAmount(cost)) return NUMBERS_FAULT
  if (limit === 0 || periodS === 0 || periodS > PERIOD_S_MAX) return NUMBERS_FAULT
  return { key, limit, windowMs: 1000 * periodS, burst: maxBurst + 1, cost }
}

function isAmount(value: number | null): value is number {
  return value !== null && value >= 0 && value < AMOUNT_MAX
}

function replyTo({ burst }: Throttle, { allowed, remaining, retryAfterMs, fullMs }: Throttled): RespValue {
  return limitReply({ allowed, limit: burst, remaining, retryAfterMs, resetMs: fullMs })
}

import { type RespCommand, respError } from '../../../base/resp-command.ts'
import { type AskedCounters, NO_NUMBER } from './asked-counters.ts'
import { rightsOnKeys } from './counter-key.ts'

/** The longest time that a counter can be given, s: 30,000 years. */
const SECONDS_MAX = 1e12
const DELETING = rightsOnKeys('delete', 0, 1)
const TOO_LONG = respError("ERR invalid expire time in 'expire' command")
/** The answers of `TTL` where there are no seconds to tell. */
const ENDLESS = -1
const NOT_THERE = -2

/** Redis' commands for keys that end by themselves, on counters; see docs/guides/redis-clients.md. */
export function lifetimeCommands(counters: AskedCounters): readonly RespCommand[] {
  return [
    {
      name: 'EXPIRE',
      usage: 'key seconds',
      summary:
        'Sets the expiration time of a counter in seconds; returns 1, or 0 if the counter does not exist',
      needs: DELETING,
      handle(call) {
        const counter = counters.counterOf(call, 0)
        const seconds = call.integer(1)
        if ('sign' in counter) return counter
        if (seconds === null) return NO_NUMBER
        if (seconds > SECONDS_MAX) return TOO_LONG
        return counters.change(counter, [{ kind: 'expire', name: counter.name, seconds }])
      },
    },
    {
      name: 'PERSIST',
      usage: 'key',
      summary: 'Removes the expiration time of a counter; returns 1 if it had one, otherwise 0',
      needs: DELETING,
      handle(call) {
        const counter = counters.counterOf(call, 0)
        if ('sign' in counter) return counter
        return counters.change(counter, [{ kind: 'persist', name: counter.name }])
      },
    },
    {
      name: 'TTL',
      usage: 'key',
      summary: `Returns the seconds until a counter expires, ${ENDLESS} if it has no expiration, or ${NOT_THERE} if it does not exist`,
      needs: rightsOnKeys('read'),
      async handle(call) {
        const replies = await counters.askAll(
          call,
          (name) => ({ kind: 'get', name, isOfLifetime: true }),
          (leftMs) => (leftMs === ENDLESS ? ENDLESS : Math.round(Number(leftMs) / 1_000)),
        )
        return 'sign' in replies ? replies : (replies[0] ?? NOT_THERE)
      },
    },
  ]
}

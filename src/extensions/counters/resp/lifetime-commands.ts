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
      summary: 'Has a counter deleted in so many seconds, and answers 1, or 0 if there is none',
      needs: DELETING,
      isForThisMachine: true,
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
      summary: 'Has a counter stay, and answers 1 if it was to be deleted at a time, else 0',
      needs: DELETING,
      isForThisMachine: true,
      handle(call) {
        const counter = counters.counterOf(call, 0)
        if ('sign' in counter) return counter
        return counters.change(counter, [{ kind: 'persist', name: counter.name }])
      },
    },
    {
      name: 'TTL',
      usage: 'key',
      summary: `Answers the seconds until a counter is deleted; ${ENDLESS}: it stays, ${NOT_THERE}: there is none`,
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

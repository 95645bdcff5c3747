import type { RespCommand } from '../../../endpoint/resp-command.ts'
import { respError } from '../../../endpoint/resp-reply.ts'
import { keyPermissions } from './counter-key-parser.ts'
import { NOT_AN_INTEGER_ERROR, type RespCounters } from './resp-counters.ts'

/** The largest duration that EXPIRE accepts: about 30,000 years. */
const EXPIRE_SECONDS_MAX = 1e12
const DELETE_FIRST_KEY = keyPermissions('delete', 0, 1)
const INVALID_EXPIRE_TIME_ERROR = respError("ERR invalid expire time in 'counter.expire' command")
/** The reply of the Redis TTL command for a key that never expires. */
const TTL_NO_EXPIRATION = -1
const TTL_NOT_FOUND = -2

/** Returns COUNTER.EXPIRE, COUNTER.PERSIST and COUNTER.TTL. */
export function expirationCommands(counters: RespCounters): readonly RespCommand[] {
  return [
    {
      name: 'COUNTER.EXPIRE',
      usage: 'key seconds',
      summary:
        'Sets the expiration time of a counter in seconds; returns 1, or 0 if the counter does not exist',
      requires: DELETE_FIRST_KEY,
      handle: (call) =>
        counters.change(call, (name) => {
          const seconds = call.integer(1)
          if (seconds === null) return NOT_AN_INTEGER_ERROR
          if (seconds > EXPIRE_SECONDS_MAX) return INVALID_EXPIRE_TIME_ERROR
          return [{ kind: 'expire', name, seconds }]
        }),
    },
    {
      name: 'COUNTER.PERSIST',
      usage: 'key',
      summary: 'Removes the expiration time of a counter; returns 1 if it had one, otherwise 0',
      requires: DELETE_FIRST_KEY,
      handle: (call) => counters.change(call, (name) => [{ kind: 'persist', name }]),
    },
    {
      name: 'COUNTER.TTL',
      usage: 'key',
      summary: `Returns the seconds until a counter expires, ${TTL_NO_EXPIRATION} if it has no expiration, or ${TTL_NOT_FOUND} if it does not exist`,
      requires: keyPermissions('read'),
      async handle(call) {
        const reply = await counters.submit(
          call,
          (name) => ({ kind: 'get', name, returnsTtl: true }),
          (remainingMs) =>
            remainingMs === TTL_NO_EXPIRATION ? TTL_NO_EXPIRATION : Math.round(Number(remainingMs) / 1_000),
        )
        return reply ?? TTL_NOT_FOUND
      },
    },
  ]
}

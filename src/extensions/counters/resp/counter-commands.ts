import { type Int64, parseInt64 } from '../../../base/int64.ts'
import type { RespCall, RespCommand } from '../../../endpoint/resp-command.ts'
import { type ErrorReply, respError } from '../../../endpoint/resp-reply.ts'
import type { CounterPort } from '../state/counter-command.ts'
import { SketchMerger } from '../worker/sketch-merger.ts'
import { keyPermissions } from './counter-key-parser.ts'
import { expirationCommands } from './expiration-commands.ts'
import { hyperLogLogCommands } from './hyperloglog-commands.ts'
import { NOT_AN_INTEGER_ERROR, RespCounters } from './resp-counters.ts'

/** The integer syntax of Redis: no plus sign and no leading zeros. */
const INTEGER_PATTERN = /^(?:0|-?[1-9]\d{0,18})$/
const READ_ALL_KEYS = keyPermissions('read')
/**
 * The ACL check for a Redis counter command of the form `key amount`: it requires write permission for the
 * first argument only.
 */
const WRITE_FIRST_KEY = keyPermissions('write', 0, 1)
const DECREMENT_OVERFLOW_ERROR = respError('ERR decrement would overflow')

/**
 * Returns the `COUNTER.*` commands. Each replies like the Redis command that it is named after; see
 * docs/guides/redis-service-commands.md.
 */
export function counterCommands(port: CounterPort): readonly RespCommand[] {
  const counters = new RespCounters(port)
  const incrementCommand = (
    name: string,
    usage: string,
    summary: string,
    getAmount: (call: RespCall) => Int64 | ErrorReply,
  ): RespCommand => ({
    name,
    usage,
    summary: `${summary} and returns the new value`,
    requires: WRITE_FIRST_KEY,
    handle(call) {
      const by = getAmount(call)
      return typeof by === 'object' ? by : counters.submit(call, (name) => ({ kind: 'add', name, by }))
    },
  })
  return [
    incrementCommand('COUNTER.INCR', 'key', 'Increments a counter by 1', () => 1),
    incrementCommand('COUNTER.INCRBY', 'key increment', 'Increments a counter by a number', parseAmount),
    incrementCommand('COUNTER.DECR', 'key', 'Decrements a counter by 1', () => -1),
    incrementCommand('COUNTER.DECRBY', 'key decrement', 'Decrements a counter by a number', (call) =>
      negate(parseAmount(call)),
    ),
    {
      name: 'COUNTER.GET',
      usage: 'key',
      summary: 'Returns the value of a counter',
      requires: READ_ALL_KEYS,
      handle: (call) => counters.submit(call, (name) => ({ kind: 'get', name }), String),
    },
    {
      name: 'COUNTER.MGET',
      usage: 'key ...',
      summary: 'Returns the values of one or more counters',
      requires: READ_ALL_KEYS,
      handle: (call) => counters.submitForEachKey(call, (name) => ({ kind: 'get', name }), String),
    },
    {
      name: 'COUNTER.EXISTS',
      usage: 'key ...',
      summary: 'Returns how many of the given counters exist',
      requires: READ_ALL_KEYS,
      handle: (call) => counters.count(call, 'get'),
    },
    {
      name: 'COUNTER.DEL',
      usage: 'key ...',
      summary: 'Deletes counters and returns the number deleted',
      requires: keyPermissions('delete'),
      handle: (call) => counters.count(call, 'delete'),
    },
    ...expirationCommands(counters),
    ...hyperLogLogCommands(counters, new SketchMerger(port)),
  ]
}

function parseAmount(call: RespCall): Int64 | ErrorReply {
  const text = call.text(1)
  return (INTEGER_PATTERN.test(text) ? parseInt64(text) : null) ?? NOT_AN_INTEGER_ERROR
}

function negate(amount: Int64 | ErrorReply): Int64 | ErrorReply {
  if (typeof amount === 'number') return 0 - amount
  if (typeof amount === 'object') return amount
  return parseInt64(amount.startsWith('-') ? amount.slice(1) : `-${amount}`) ?? DECREMENT_OVERFLOW_ERROR
}

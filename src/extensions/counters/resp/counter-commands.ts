import { type Int64, int64Of } from '../../../base/int64.ts'
import { type RespCall, type RespCommand, type RespLine, respError } from '../../../base/resp-command.ts'
import { Unions } from '../sketches/unions.ts'
import { AskedCounters, NO_NUMBER } from './asked-counters.ts'
import type { CounterPort } from './commit-group.ts'
import { rightsOnKeys } from './counter-key.ts'
import { lifetimeCommands } from './lifetime-commands.ts'
import { uniqueCommands } from './unique-commands.ts'

/** As Redis reads numbers: no plus sign, no zeros before others. */
const AMOUNT = /^(?:0|-?[1-9]\d{0,18})$/
const READING = rightsOnKeys('read')
/** Behind the key is a number. */
const WRITING = rightsOnKeys('write', 0, 1)
const BELOW_ALL = respError('ERR decrement would overflow')

/** Redis' commands for numbers, for keys that end and for different elements, on counters; see docs/guides/redis-clients.md. */
export function counterCommands(port: CounterPort): readonly RespCommand[] {
  const counters = new AskedCounters(port)
  const addition = (
    name: string,
    usage: string,
    summary: string,
    byOf: (call: RespCall) => Int64 | RespLine,
  ): RespCommand => ({
    name,
    usage,
    summary: `${summary} and returns the new value`,
    needs: WRITING,
    handle(call) {
      const by = byOf(call)
      return typeof by === 'object' ? by : counters.add(call, by)
    },
  })
  return [
    addition('INCR', 'key', 'Increments a counter by 1', () => 1),
    addition('INCRBY', 'key increment', 'Increments a counter by a number', amountOf),
    addition('DECR', 'key', 'Decrements a counter by 1', () => -1),
    addition('DECRBY', 'key decrement', 'Decrements a counter by a number', (call) =>
      negativeOf(amountOf(call)),
    ),
    {
      name: 'GET',
      usage: 'key',
      summary: 'Returns the value of a counter',
      needs: READING,
      handle: (call) => counters.get(call),
    },
    {
      name: 'MGET',
      usage: 'key ...',
      summary: 'Returns the values of one or more counters',
      needs: READING,
      handle: (call) => counters.getAll(call),
    },
    {
      name: 'EXISTS',
      usage: 'key ...',
      summary: 'Returns how many of the given counters exist',
      needs: READING,
      handle: (call) => counters.count(call, 'get'),
    },
    {
      name: 'DEL',
      usage: 'key ...',
      summary: 'Deletes counters and returns the number deleted',
      needs: rightsOnKeys('delete'),
      handle: (call) => counters.count(call, 'delete'),
    },
    ...lifetimeCommands(counters),
    ...uniqueCommands(counters, new Unions(port)),
  ]
}

function amountOf(call: RespCall): Int64 | RespLine {
  const text = call.text(1)
  return (AMOUNT.test(text) ? int64Of(text) : null) ?? NO_NUMBER
}

function negativeOf(amount: Int64 | RespLine): Int64 | RespLine {
  if (typeof amount === 'number') return 0 - amount
  if (typeof amount === 'object') return amount
  return int64Of(amount.startsWith('-') ? amount.slice(1) : `-${amount}`) ?? BELOW_ALL
}

import { RESP_OK, type RespCall, type RespCommand, type RespLine } from '../../../base/resp-command.ts'
import { markOf } from '../../../base/sketch/element-mark.ts'
import type { UniqueSketch } from '../../../base/sketch/unique-sketch.ts'
import type { Change } from '../changes.ts'
import type { Unions } from '../sketches/unions.ts'
import type { AskedCounter, AskedCounters } from './asked-counters.ts'
import { rightsOnKeys } from './counter-key.ts'

/** Of the first key. */
const WRITING = rightsOnKeys('write', 0, 1)

/** Redis' commands for HyperLogLogs, on what counters know of different elements; see docs/guides/redis-clients.md. */
export function uniqueCommands(counters: AskedCounters, unions: Unions): readonly RespCommand[] {
  return [
    {
      name: 'PFADD',
      usage: 'key element ...',
      summary:
        "Adds elements to a counter's distinct count (HyperLogLog); returns 1 if the estimate changed, otherwise 0",
      needs: WRITING,
      handle(call) {
        const counter = counters.counterOf(call, 0)
        return 'sign' in counter ? counter : counters.change(counter, notesOf(call, counter.name))
      },
    },
    {
      name: 'PFCOUNT',
      usage: 'key ...',
      summary: 'Returns the approximate number of distinct elements in the union of the given counters',
      needs: rightsOnKeys('read'),
      async handle(call) {
        const union = await unionOf(counters, unions, call)
        return 'sign' in union ? union : Math.round(union.estimate())
      },
    },
    {
      name: 'PFMERGE',
      usage: 'key key ...',
      summary:
        'Merges the distinct elements of the other listed counters into the distinct count (HyperLogLog) of the first',
      needs: (call) => [...WRITING(call), ...rightsOnKeys('read', 1)(call)],
      async handle(call) {
        const target = counters.counterOf(call, 0)
        const union = await unionOf(counters, unions, call)
        if ('sign' in union) return union
        const { name } = target as AskedCounter
        const reply = await counters.change(target as AskedCounter, [
          { kind: 'union', name, packed: union.packed() },
        ])
        return typeof reply === 'number' ? RESP_OK : reply
      },
    },
  ]
}

function notesOf(call: RespCall, name: string): readonly Change[] {
  return Array.from({ length: call.count - 1 }, (_, index) => {
    const key = markOf(call.bytes(index + 1))
    return { kind: 'note', name, sketch: 'uniques', key, by: 1 }
  })
}

/** The different elements of all counters that are named, or the first error. */
async function unionOf(
  counters: AskedCounters,
  unions: Unions,
  call: RespCall,
): Promise<UniqueSketch | RespLine> {
  const all = await counters.askAll(
    call,
    (name) => ({ kind: 'get', name, sketch: 'uniques' }),
    (_, packed) => packed!,
  )
  if ('sign' in all) return all
  return await unions.of(all.filter((packed) => packed !== null) as Buffer[])
}

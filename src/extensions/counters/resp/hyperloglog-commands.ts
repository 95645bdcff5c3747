import { elementHash } from '../../../base/sketch/element-hash.ts'
import type { HyperLogLog } from '../../../base/sketch/hyperloglog.ts'
import type { RespCall, RespCommand } from '../../../endpoint/resp-command.ts'
import { type ErrorReply, OK } from '../../../endpoint/resp-reply.ts'
import type { CounterChange } from '../state/counter-change-batch.ts'
import type { SketchMerger } from '../worker/sketch-merger.ts'
import { keyPermissions } from './counter-key-parser.ts'
import type { RespCounters } from './resp-counters.ts'

const WRITE_FIRST_KEY = keyPermissions('write', 0, 1)

/** Returns the `COUNTER.PF*` commands, which use the distinct-count sketches of counters. */
export function hyperLogLogCommands(counters: RespCounters, merger: SketchMerger): readonly RespCommand[] {
  return [
    {
      name: 'COUNTER.PFADD',
      usage: 'key element ...',
      summary:
        "Adds elements to a counter's distinct count (HyperLogLog); returns 1 if the estimate changed, otherwise 0",
      requires: WRITE_FIRST_KEY,
      handle: (call) => counters.change(call, (name) => elementUpdates(call, name)),
    },
    {
      name: 'COUNTER.PFCOUNT',
      usage: 'key ...',
      summary: 'Returns the approximate number of distinct elements in the union of the given counters',
      requires: keyPermissions('read'),
      async handle(call) {
        const union = await readUnion(counters, merger, call)
        return 'error' in union ? union : Math.round(union.estimate())
      },
    },
    {
      name: 'COUNTER.PFMERGE',
      usage: 'key key ...',
      summary:
        'Merges the distinct elements of the other listed counters into the distinct count (HyperLogLog) of the first',
      requires: (call) => [...WRITE_FIRST_KEY(call), ...keyPermissions('read', 1)(call)],
      async handle(call) {
        const union = await readUnion(counters, merger, call)
        if ('error' in union) return union
        const reply = await counters.change(call, (name) => [
          { kind: 'union', name, encoded: union.encode() },
        ])
        return typeof reply === 'number' ? OK : reply
      },
    },
  ]
}

function elementUpdates(call: RespCall, name: string): CounterChange[] {
  return Array.from({ length: call.count - 1 }, (_, index) => {
    const key = elementHash(call.bytes(index + 1))
    return { kind: 'sketch-update', name, sketch: 'uniques', key, by: 1 }
  })
}

/**
 * Returns the union of the HyperLogLog sketches of all counters named in a Redis command, or the first error.
 */
async function readUnion(
  counters: RespCounters,
  merger: SketchMerger,
  call: RespCall,
): Promise<HyperLogLog | ErrorReply> {
  const sketches = await counters.submitForEachKey(
    call,
    (name) => ({ kind: 'get', name, sketch: 'uniques' }),
    (_, encoded) => encoded!,
  )
  if ('error' in sketches) return sketches
  return await merger.union(sketches.filter((encoded) => Buffer.isBuffer(encoded)))
}

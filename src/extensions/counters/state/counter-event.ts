import { Packr } from 'msgpackr'
import { chunksOf } from '../../../base/collections.ts'
import type { Int64 } from '../../../base/int64.ts'
import type { EventCodec } from '../../../state-machine/state-machine.ts'
import {
  type AuxiliaryEvent,
  decodeAuxiliaryEvent,
  encodeAuxiliaryEvent,
  isAuxiliaryEvent,
} from './auxiliary-event.ts'
import type { CountedRanges, RecordRange } from './record-range.ts'
import { decodeSketchEvent, encodeSketchEvent, type SketchEvent } from './sketches/sketch-event.ts'
import type { SerializedWindowSums } from './windows/window-sums.ts'

/** A counter's name and value. */
export type CounterEntry = readonly [name: string, value: Int64]

/** An event in the log of the counter service. Each event applies to one namespace. */
export type CounterEvent = { readonly namespace: string } & (
  | { readonly kind: 'counted'; readonly counts: readonly CounterEntry[]; readonly timeline?: number }
  | { readonly kind: 'deleted'; readonly name: string }
  /** Sets all time-window sums of a counter. */
  | {
      readonly kind: 'window-sums'
      readonly name: string
      readonly sums: SerializedWindowSums
      readonly zone: string | null
    }
  /** Adds to the time-window sums of counters. Ignored for counters whose windows are not tracked. */
  | { readonly kind: 'window-increments'; readonly increments: readonly WindowIncrement[] }
  | ({ readonly kind: 'counted-ranges'; readonly partition: number } & CountedRanges)
  | AuxiliaryEvent
  | SketchEvent
)

/**
 * An increment to a counter's time-window sums. `atS` is in Unix seconds, and `day` is the day number in the
 * time zone of the counter's windows.
 */
export type WindowIncrement = readonly [name: string, atS: number, by: Int64, day: number]

/** The maximum number of counters in one checkpoint event. */
export const CHECKPOINT_ENTRIES_MAX = 100

/** Returns the event with which a state machine on `timeline` logs the values of counters. */
export function countedEvent(
  namespace: string,
  counts: readonly CounterEntry[],
  timeline: number,
): CounterEvent {
  return timeline === 0
    ? { kind: 'counted', namespace, counts }
    : { kind: 'counted', namespace, counts, timeline }
}

const packr = new Packr({ useRecords: false })

/**
 * Encodes counter events as log records. The record value is a MessagePack array of the event type ID, the
 * namespace, and then:
 * - `counted` (0): repeated name and value. The record key is the writer's timeline in decimal, unless that is 0.
 * - `deleted` (1): name
 * - `window-sums` (2): name, sums and time zone
 * - `window-increments` (3): repeated name, time, amount and day
 * - `counted-ranges` (31): partition, latest range and earlier range
 *
 * For the other types, see `encodeAuxiliaryEvent` and `encodeSketchEvent`.
 */
export const counterCodec: EventCodec<CounterEvent> = {
  encode(event) {
    const key = event.kind === 'counted' && event.timeline ? Buffer.from(`${event.timeline}`) : null
    return { key, value: packr.pack(encodeFields(event)) }
  },
  decode(key, value) {
    if (value === null) return null
    const fields = packr.unpack(value) as [number, string, ...Int64[]]
    const [kind, namespace] = fields
    switch (kind) {
      case 0: {
        const counts: CounterEntry[] = []
        for (let index = 2; index < fields.length; index += 2)
          counts.push([fields[index] as string, fields[index + 1]!])
        return countedEvent(namespace, counts, key === null ? 0 : Number(key.toString()))
      }
      case 1:
        return { kind: 'deleted', namespace, name: fields[2] as string }
      case 2: {
        const [name, sums, zone] = fields.slice(2) as unknown as [string, SerializedWindowSums, string | null]
        return { kind: 'window-sums', namespace, name, sums, zone }
      }
      case 3: {
        const increments = [...chunksOf(fields.slice(2), 4)] as unknown as WindowIncrement[]
        return { kind: 'window-increments', namespace, increments }
      }
      case 31: {
        const [partition, latest, earlier] = fields.slice(2) as unknown as [
          number,
          RecordRange,
          RecordRange | null,
        ]
        return { kind: 'counted-ranges', namespace, partition, latest, earlier }
      }
      default:
        return decodeAuxiliaryEvent(fields) ?? decodeSketchEvent(fields)
    }
  },
}

function encodeFields(event: CounterEvent): readonly unknown[] {
  switch (event.kind) {
    case 'counted': {
      const fields: unknown[] = [0, event.namespace]
      for (const [name, value] of event.counts) fields.push(name, value)
      return fields
    }
    case 'deleted':
      return [1, event.namespace, event.name]
    case 'window-sums':
      return [2, event.namespace, event.name, event.sums, event.zone]
    case 'window-increments':
      return [3, event.namespace, ...event.increments.flat()]
    case 'counted-ranges':
      return [31, event.namespace, event.partition, event.latest, event.earlier]
    default:
      return isAuxiliaryEvent(event) ? encodeAuxiliaryEvent(event) : encodeSketchEvent(event)
  }
}

import type { Int64 } from '../../base/int64.ts'
import type { History } from './history/history.ts'
import type { CounterEnd } from './lifetime/lifetime.ts'
import type { Part, Parts } from './parts/parts.ts'
import type { RecentEvent } from './recent/recent-event.ts'
import type { SaidSettings } from './settings/settings.ts'

/** A counter, and the time at which it was changed, whole seconds since 1970. */
export type Touch = readonly [name: string, atS: number]

/** The events of what is kept beside the values of counters, as parts of those of counters. */
export type TraceEvent = { readonly namespace: string } & (
  | { readonly kind: 'untimed'; readonly name: string }
  /** The clock was set back to this time since something was added to sums; see `TimeSums`. */
  | { readonly kind: 'set-back'; readonly name: string; readonly atS: number; readonly day: number }
  /** The times at which counters were changed, where they have a time to live. */
  | { readonly kind: 'touched'; readonly touched: readonly Touch[] }
  /** The times at which counters end by themselves. */
  | { readonly kind: 'ends'; readonly ends: readonly CounterEnd[] }
  | ({ readonly kind: 'configured' } & SaidSettings)
  /** The user that is charged for the namespace's memory. Ignored if the namespace does not exist. */
  | { readonly kind: 'owned'; readonly user: string }
  | { readonly kind: 'history'; readonly name: string; readonly history: History }
  /** Additions of requests to counters whose history goes on. */
  | { readonly kind: 'direct'; readonly added: readonly (readonly [name: string, by: Int64])[] }
  | { readonly kind: 'parts'; readonly name: string; readonly parts: Parts }
  /** A change of this cluster's part, which does nothing where there are no parts. */
  | { readonly kind: 'own-part'; readonly name: string; readonly part: Part }
  /** The last epoch of the parts of counters that are gone. The namespace has no name. */
  | { readonly kind: 'epoch'; readonly epoch: number }
  | RecentEvent
)

/** The numbers of the kinds in the counters' log, for good. */
const KINDS = {
  untimed: 10,
  touched: 11,
  configured: 12,
  history: 13,
  direct: 14,
  parts: 15,
  'own-part': 16,
  epoch: 17,
  'set-back': 18,
  ends: 19,
  // Sketches have those between.
  recent: 23,
  seen: 24,
  united: 25,
  owned: 30,
} satisfies Readonly<Record<TraceEvent['kind'], number>>
const KIND_OF = new Map(Object.entries(KINDS).map(([kind, number]) => [number, kind as TraceEvent['kind']]))

export function isTrace(event: { readonly kind: string }): event is TraceEvent {
  return Object.hasOwn(KINDS, event.kind)
}

/** The fields of an event in the counters' log: the kind's number, the namespace, and a map of all else. */
export function traceFieldsOf({ kind, namespace, ...said }: TraceEvent): readonly unknown[] {
  return [KINDS[kind], namespace, said]
}

/** The event that has these fields; null: it is of another kind. */
export function traceEventOf([number, namespace, said]: readonly unknown[]): TraceEvent | null {
  const kind = KIND_OF.get(number as number)
  return kind === undefined ? null : ({ kind, namespace, ...(said as object) } as TraceEvent)
}

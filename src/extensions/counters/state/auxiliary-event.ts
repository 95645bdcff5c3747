import type { Int64 } from '../../../base/int64.ts'
import type { ExpirationEntry } from './expiration/counter-expiration.ts'
import type { Contribution, Contributions } from './multi-cluster/contributions.ts'
import type { SettingsRecord } from './settings/namespace-settings.ts'

/** A counter's name and the time of its last change, in Unix seconds. */
export type CounterTouch = readonly [name: string, atS: number]

/**
 * A log event for counter state other than the values, such as time windows, expiration, settings
 * and per-cluster contributions.
 */
export type AuxiliaryEvent = { readonly namespace: string } & (
  | { readonly kind: 'windows-dropped'; readonly name: string }
  /** The clock has moved backward to `atS` since the counter's last increment; see `WindowSums.rewindTo`. */
  | { readonly kind: 'clock-rewound'; readonly name: string; readonly atS: number; readonly day: number }
  /** Records when counters were last changed, in a namespace with a TTL. */
  | { readonly kind: 'touched'; readonly touched: readonly CounterTouch[] }
  /** Sets or clears the expiration times of counters. */
  | { readonly kind: 'expirations'; readonly expirations: readonly ExpirationEntry[] }
  | ({ readonly kind: 'configured' } & SettingsRecord)
  /** The user that is charged for the namespace's memory. Ignored if the namespace does not exist. */
  | { readonly kind: 'owned'; readonly user: string }
  | { readonly kind: 'parts'; readonly name: string; readonly parts: Contributions }
  /**
   * Updates the local cluster's contribution to a counter. Ignored if contributions are not tracked for the
   * counter.
   */
  | { readonly kind: 'own-part'; readonly name: string; readonly part: Contribution }
  /** Records the highest epoch that this cluster has issued on a timeline. The namespace is the empty string. */
  | { readonly kind: 'epoch'; readonly timeline?: number; readonly epoch: number }
  /** Records the values with which counters that are not shared ended an earlier timeline. */
  | {
      readonly kind: 'inherited'
      readonly timeline: number
      readonly counts: readonly (readonly [name: string, value: Int64])[]
    }
  | { readonly kind: 'inherited-dropped'; readonly name: string }
  | DistinctWindowEvent
)

/** The numeric ID of each event type in the counter log. The IDs are stored on disk and must never change. */
const TYPE_IDS = {
  'windows-dropped': 10,
  touched: 11,
  configured: 12,
  // IDs 13 and 14 are reserved: older logs may contain them, and replay skips them.
  parts: 15,
  'own-part': 16,
  epoch: 17,
  'clock-rewound': 18,
  expirations: 19,
  // Sketch events use IDs 20 to 22.
  'distinct-window': 23,
  seen: 24,
  'elements-merged': 25,
  inherited: 26,
  'inherited-dropped': 27,
  owned: 30,
  // `counted-ranges` uses ID 31.
} satisfies Readonly<Record<AuxiliaryEvent['kind'], number>>
const KIND_BY_TYPE_ID = new Map(
  Object.entries(TYPE_IDS).map(([kind, typeId]) => [typeId, kind as AuxiliaryEvent['kind']]),
)

export function isAuxiliaryEvent(event: { readonly kind: string }): event is AuxiliaryEvent {
  return Object.hasOwn(TYPE_IDS, event.kind)
}

/**
 * Converts an event to the array stored in the counter log: the type ID, the namespace, and a map of the
 * remaining fields.
 */
export function encodeAuxiliaryEvent({ kind, namespace, ...payload }: AuxiliaryEvent): readonly unknown[] {
  return [TYPE_IDS[kind], namespace, payload]
}

/** Decodes an array from the counter log. Returns null if its type ID is not that of an `AuxiliaryEvent`. */
export function decodeAuxiliaryEvent(fields: readonly unknown[]): AuxiliaryEvent | null {
  const [typeId, namespace, payload] = fields
  const kind = KIND_BY_TYPE_ID.get(typeId as number)
  return kind === undefined ? null : ({ kind, namespace, ...(payload as object) } as AuxiliaryEvent)
}

/**
 * A log event that updates a counter's sliding-window distinct count. `nowS` is the event's creation time in
 * Unix seconds.
 */
export type DistinctWindowEvent = { readonly name: string } & (
  | /** Replaces the counter's entire sliding-window sketch. */ {
      readonly kind: 'distinct-window'
      readonly encoded: Buffer
    }
  /** Adds elements, given as a flat list of (element hash, seconds before `nowS`) pairs. */
  | { readonly kind: 'seen'; readonly nowS: number; readonly seen: readonly number[] }
  /** Adds all elements of a serialized HyperLogLog sketch, with the time `nowS`. */
  | { readonly kind: 'elements-merged'; readonly nowS: number; readonly encoded: Buffer }
)

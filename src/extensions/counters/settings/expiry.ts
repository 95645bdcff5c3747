import type { SystemDecision, SystemNow } from '../../../machine/system/system-machine.ts'
import type { Count, CounterEvent } from '../counter-event.ts'
import type { Namespace } from '../namespace.ts'
import type { Touch } from '../trace-event.ts'
import { expiryDenial } from './settings.ts'
import type { ExpireCommand } from './settings-command.ts'

type Decision = SystemDecision<ExpireCommand, CounterEvent, never>

/** The names that are looked at in one step: a millisecond or two. */
const STEP_NAMES = 4_000
/** The time between two steps. */
const STEP_MS = 1
/** A ttl has so many parts: a change is written down where the last one that was is a part older, and so often is looked. */
const PARTS = 16
const FIRST_MS = 60_000
const APART_MS = 10

function partS(ttlS: number): number {
  return Math.ceil(ttlS / PARTS)
}

/** The changes of counters whose time is to be written down. */
export function touches(
  known: Namespace | undefined,
  changed: readonly Count[],
  nowMs: number,
): readonly Touch[] {
  const ttlS = known?.settings?.ttlS ?? null
  if (ttlS === null) return []
  const nowS = Math.floor(nowMs / 1_000)
  const touched: Touch[] = []
  for (const [name] of changed)
    if (nowS >= (known!.changedS.get(name) ?? 0) + partS(ttlS)) touched.push([name, nowS])
  return touched
}

/** The timer by which the counters of a namespace are looked through; `ttlS` null: not any more. */
export function expiryTimer(namespace: string, ttlS: number | null) {
  const command: ExpireCommand = { kind: 'expire', namespace }
  return { key: `expire ${namespace}`, delayMs: ttlS === null ? null : partS(ttlS) * 1_000, command }
}

/**
 * The same where the machine has just begun to serve: soon, since brokers may be started anew more often than it would look. `index`: of
 * the namespace among them, which are not to be looked through in one turn.
 */
export function firstExpiryTimer(namespace: string, ttlS: number, index: number) {
  const timer = expiryTimer(namespace, ttlS)
  return { ...timer, delayMs: Math.min(timer.delayMs!, FIRST_MS) + index * APART_MS }
}

/** Deletes the counters of a namespace that were not changed for as long as its ttl says, some names at a time. */
export function expire(
  { namespace, names }: ExpireCommand,
  known: Namespace | undefined,
  { wallMs, denialOf }: SystemNow,
): Decision {
  const settings = known?.settings ?? null
  if (known === undefined || settings === null || settings.ttlS === null) {
    names?.return?.()
    return { events: [] }
  }
  if (expiryDenial(namespace, settings, denialOf) !== null) {
    names?.return?.()
    return { events: [], timers: [firstExpiryTimer(namespace, settings.ttlS, 0)] }
  }
  const nowS = Math.floor(wallMs / 1_000)
  const entries = names ?? known.counts.entriesOfNow()
  const keptS = settings.ttlS + partS(settings.ttlS)
  const events: CounterEvent[] = []
  for (let left = STEP_NAMES; left > 0; left--) {
    const next = entries.next()
    if (next.done === true) return { events, timers: [expiryTimer(namespace, settings.ttlS)] }
    const [name] = next.value
    const changedS = Math.max(known.changedS.get(name) ?? 0, settings.ttlSinceS)
    if (nowS >= changedS + keptS) events.push({ kind: 'deleted', namespace, name })
  }
  const again: ExpireCommand = { kind: 'expire', namespace, names: entries }
  return {
    events,
    timers: [{ ...expiryTimer(namespace, settings.ttlS), delayMs: STEP_MS, command: again }],
  }
}

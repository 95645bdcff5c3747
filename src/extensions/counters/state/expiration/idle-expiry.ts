import type { ServiceContext, ServiceDecision } from '../../../../state-machine/service/service-machine.ts'
import type { CounterTouch } from '../auxiliary-event.ts'
import type { CounterEntry, CounterEvent } from '../counter-event.ts'
import type { NamespaceState } from '../namespace-state.ts'
import { expiryDenial } from '../settings/namespace-settings.ts'
import type { ExpireIdleCommand } from '../settings/settings-command.ts'

type Decision = ServiceDecision<ExpireIdleCommand, CounterEvent, never>

/** The number of counter names scanned in one step, which takes 1 to 2 ms. */
const NAMES_PER_STEP = 4_000
/** The pause between two steps of a scan for idle counters. */
const STEP_DELAY_MS = 1
/**
 * The number of scans for idle counters per TTL. A counter's last-changed time is also persisted at most once
 * per scan interval.
 */
const SCANS_PER_TTL = 16
const FIRST_SCAN_DELAY_MS_MAX = 60_000
const SCAN_STAGGER_MS = 10

function scanIntervalS(ttlS: number): number {
  return Math.ceil(ttlS / SCANS_PER_TTL)
}

/**
 * Returns new last-changed times for the changed counters whose stored time is at least one scan interval
 * old. Returns none if the namespace has no TTL.
 */
export function touchesToPersist(
  stored: NamespaceState | undefined,
  changed: readonly CounterEntry[],
  nowMs: number,
): readonly CounterTouch[] {
  const ttlS = stored?.settings?.ttlS ?? null
  if (ttlS === null) return []
  const nowS = Math.floor(nowMs / 1_000)
  const touched: CounterTouch[] = []
  for (const [name] of changed)
    if (nowS >= (stored!.lastChangedS.get(name) ?? 0) + scanIntervalS(ttlS)) touched.push([name, nowS])
  return touched
}

/** Returns the timer for a namespace's next scan for idle counters. A null `ttlS` cancels the timer. */
export function expiryTimer(namespace: string, ttlS: number | null) {
  const command: ExpireIdleCommand = { kind: 'expire', namespace }
  return { key: `expire ${namespace}`, delayMs: ttlS === null ? null : scanIntervalS(ttlS) * 1_000, command }
}

/**
 * Returns the timer for the first scan for idle counters after a restart or failover. It fires early, because
 * brokers may restart more often than the scan interval. `index` staggers the namespaces so that they are not
 * all scanned at once.
 */
export function firstExpiryTimer(namespace: string, ttlS: number, index: number) {
  const timer = expiryTimer(namespace, ttlS)
  return { ...timer, delayMs: Math.min(timer.delayMs!, FIRST_SCAN_DELAY_MS_MAX) + index * SCAN_STAGGER_MS }
}

/**
 * Runs one step of the scan that deletes counters unchanged for longer than their namespace's TTL, and
 * schedules the next step or scan.
 */
export function expireIdleCounters(
  { namespace, names }: ExpireIdleCommand,
  stored: NamespaceState | undefined,
  { wallMs, expiryMs, denialOf }: ServiceContext,
): Decision {
  const settings = stored?.settings ?? null
  if (stored === undefined || settings === null || settings.ttlS === null) {
    names?.return?.()
    return { events: [] }
  }
  if (expiryMs?.() === 0 || expiryDenial(namespace, settings, denialOf) !== null) {
    names?.return?.()
    return { events: [], timers: [firstExpiryTimer(namespace, settings.ttlS, 0)] }
  }
  const nowS = Math.floor(wallMs / 1_000)
  const entries = names ?? stored.counts.checkpointEntries()
  const retentionS = settings.ttlS + scanIntervalS(settings.ttlS)
  const events: CounterEvent[] = []
  for (let remaining = NAMES_PER_STEP; remaining > 0; remaining--) {
    const next = entries.next()
    if (next.done === true) return { events, timers: [expiryTimer(namespace, settings.ttlS)] }
    const [name] = next.value
    const lastChangedS = Math.max(stored.lastChangedS.get(name) ?? 0, settings.ttlSinceS)
    if (nowS >= lastChangedS + retentionS) events.push({ kind: 'deleted', namespace, name })
  }
  const nextCommand: ExpireIdleCommand = { kind: 'expire', namespace, names: entries }
  return {
    events,
    timers: [{ ...expiryTimer(namespace, settings.ttlS), delayMs: STEP_DELAY_MS, command: nextCommand }],
  }
}

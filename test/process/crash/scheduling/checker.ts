import { type Violation, Violations } from '../violations.ts'

/** A record that is expected in the target topic at a given time. */
export interface DueRecord {
  readonly name: string
  /** The Unix time at which the record is due for delivery. */
  readonly dueMs: number
  /** False if the outcome of the request is unknown, so that the record may be absent. */
  readonly isRequired: boolean
}

/** A record in the target topic, with the Unix times from its headers. */
export interface DeliveredRecord {
  readonly name: string
  readonly scheduledForMs: number
  readonly firedAtMs: number
  readonly timestampMs: number
}

type Rule = 'missing' | 'duplicate' | 'early' | 'wrong-time' | 'phantom'

/**
 * Checks that each expected record was delivered exactly once and not early, and that nothing else was
 * delivered.
 */
export function checkDeliveries(
  due: Iterable<DueRecord>,
  delivered: readonly DeliveredRecord[],
): readonly Violation<Rule>[] {
  const violations = new Violations<Rule>()
  const dueByName = new Map([...due].map((record) => [record.name, record]))
  const seen = new Set<string>()
  for (const { name, scheduledForMs, firedAtMs, timestampMs } of delivered) {
    const expected = dueByName.get(name)
    if (expected === undefined) violations.report('phantom', `${name} was never scheduled, or was aborted`)
    else if (scheduledForMs !== expected.dueMs)
      violations.report('wrong-time', `${name} was due at ${expected.dueMs}, not ${scheduledForMs}`)
    else if (Math.min(firedAtMs, timestampMs) < expected.dueMs)
      violations.report('early', `${name}, due at ${expected.dueMs}, fired at ${firedAtMs} (${timestampMs})`)
    if (seen.has(name)) violations.report('duplicate', `${name} fired again at ${firedAtMs}`)
    seen.add(name)
  }
  for (const { name, dueMs, isRequired } of dueByName.values())
    if (isRequired && !seen.has(name)) violations.report('missing', `${name}, due at ${dueMs}`)
  return violations.list()
}

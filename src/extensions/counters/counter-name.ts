import { partitionOfKey } from '../../machine/partition-of-key.ts'
import { COUNTER_NAME } from '../../protocol/increment.ts'

/** As topics are named, since the namespace of what a topic counts is its name. */
export const NAMESPACE = /^(?!\.{1,2}$)[A-Za-z0-9._-]{1,249}$/
const NAMESPACE_FORM =
  'a counter namespace must be a valid topic name: 1 to 249 letters, digits, dots, hyphens or underscores'
export const COUNTER_NAME_FORM =
  'a counter name must have 1 to 200 valid Unicode characters, contain no control characters, and not be "." or ".."'

/** The machines among which counters are shared out, for good: with another number they would change theirs. */
export const MACHINE_COUNT = 4
/** The key of each machine. */
export const MACHINE_KEYS: readonly string[] = Array.from({ length: MACHINE_COUNT }, (_, index) =>
  String(index),
)

/** The key of the machine that owns a counter: one does, so that the answer to an addition is exact. */
export function machineKeyOf(namespace: string, name: string): string {
  return MACHINE_KEYS[partitionOfKey(`${namespace}/${name}`, MACHINE_COUNT)]!
}

/** The fault in the names of a counter, as a sentence; null: they may be ones. */
export function nameFault(namespace: string, name?: string): string | null {
  if (!NAMESPACE.test(namespace)) return NAMESPACE_FORM
  return name === undefined || COUNTER_NAME.test(name) ? null : COUNTER_NAME_FORM
}

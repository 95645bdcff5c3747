import { COUNTER_NAME } from './counter-increment.ts'

/**
 * Matches a valid counter namespace. The rules are those of topic names, because counters fed by a topic use
 * its name as their namespace.
 */
export const COUNTER_NAMESPACE_PATTERN = /^(?!\.{1,2}$)[A-Za-z0-9._-]{1,249}$/
export const NAMESPACE_REQUIREMENT =
  'be a valid topic name: 1 to 249 letters, digits, dots, hyphens or underscores'
export const COUNTER_NAME_REQUIREMENT =
  'have 1 to 200 valid Unicode characters, contain no control characters, and not be "." or ".."'

/** Returns a counter's routing key. Each counter has a single owner, so an increment can return the exact new value. */
export function counterMachineKey(namespace: string, name: string): string {
  return `${namespace}/${name}`
}

/** Returns an error message if the namespace or counter name is invalid, or null if both are valid. */
export function validateCounterName(namespace: string, name?: string): string | null {
  if (!COUNTER_NAMESPACE_PATTERN.test(namespace)) return `a counter namespace must ${NAMESPACE_REQUIREMENT}`
  return name === undefined || COUNTER_NAME.test(name)
    ? null
    : `a counter name must ${COUNTER_NAME_REQUIREMENT}`
}

/**
 * Whether tests use all their seeds, sizes and variants. True if MILLRACE_FULL_SIZE is 1, as in the nightly
 * workflow, and for a harness that runs outside Vitest.
 */
export const IS_FULL_SIZE = process.env['MILLRACE_FULL_SIZE'] === '1' || process.env['VITEST'] === undefined

/** Returns the value for the current run. `short` must select a part of what `full` does. */
export function sized<T>(short: T, full: T): T {
  return IS_FULL_SIZE ? full : short
}

const OUTPUT_NAMES: ReadonlyMap<string, string> = new Map([
  ['hasInitialReplicas', 'isOriginal'],
  ['isFactorExplicit', 'isFactorChosen'],
  ['pendingTruncationOffset', 'cutOffset'],
  ['truncatesBatches', 'cutsBatches'],
])

/** Returns the fields under the names that `millrace log dump` prints, which scripts may rely on. */
export function withDumpFieldNames(fields: object): Record<string, unknown> {
  return Object.fromEntries(
    Object.entries(fields).map(([name, value]) => [OUTPUT_NAMES.get(name) ?? name, value]),
  )
}

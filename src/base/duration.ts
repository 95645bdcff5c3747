/** The length of each unit that a duration can have. */
export const UNIT_MS = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000, w: 604_800_000 } as const

/** Adds up the parts of a duration such as `1h30m`. The caller validates the text against its own grammar. */
export function sumDurationMs(text: string): number {
  let totalMs = 0
  for (const [, count, unit] of text.matchAll(/([\d.]+)(ms|[smhdw])/g))
    totalMs += Number(count) * UNIT_MS[unit as keyof typeof UNIT_MS]
  return totalMs
}

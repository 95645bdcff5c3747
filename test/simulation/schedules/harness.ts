import { defineHarness } from '../../harness/define-harness.ts'
import { integer, text } from '../../harness/options.ts'
import { checkSchedules } from './cron-oracle.ts'
import { UNUSUAL_ZONES } from './unusual-zones.ts'

export const harness = defineHarness({
  options: {
    from: integer('the first year to check, minute by minute', 2010),
    years: integer('the number of years', 10),
    zones: text('check only the time zones whose name contains TEXT', ''),
    patterns: integer('patterns per zone, each in all three DST modes', 12),
    seed: integer('the seed of the random patterns', 1),
  },
  async run({ from, years, zones, patterns: patternCount, ...options }) {
    const fromMs = Date.UTC(from, 0, 1)
    const untilMs = Date.UTC(from + years, 0, 1)
    let failures = 0
    for (const [index, zone] of UNUSUAL_ZONES.entries()) {
      if (!zone.includes(zones)) continue
      const seed = options.seed * UNUSUAL_ZONES.length + index
      const result = checkSchedules({ zone, fromMs, untilMs, unit: 'minute', patternCount, seed })
      if (typeof result === 'string') failures++
      console.log(typeof result === 'string' ? `FOUND: ${result}` : `${zone}: ${result} runs, no mismatches`)
    }
    return failures === 0
  },
})

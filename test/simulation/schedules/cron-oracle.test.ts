import { expect, it } from 'vitest'
import { harnessTests } from '../../harness/harness-tests.ts'
import { sized } from '../../support/runtime/test-size.ts'
import { checkSchedules } from './cron-oracle.ts'

const SEED = Number(process.env['MILLRACE_SEED'] ?? 1)

it.each([
  ['America/New_York', '2026-02-15', '2026-11-15'],
  ['Australia/Lord_Howe', '2026-03-15', '2026-10-15'],
  ['Africa/Casablanca', '2026-01-15', '2026-04-15'],
  ['Pacific/Apia', '2011-12-15', '2012-04-15'],
  // This zone used to set its clocks back one minute after midnight.
  ['America/St_Johns', '2011-10-15', '2011-12-01'],
])('schedules match the local time in %s from %s to %s', (zone, from, until) => {
  const fromMs = Date.parse(from)
  const untilMs = Date.parse(until)
  const runs = checkSchedules({ zone, fromMs, untilMs, unit: 'minute', patternCount: 8, seed: SEED })
  expect(runs).toBeGreaterThan(100)
})

it.each([
  ['Europe/Berlin', '2026-10-24T22:00Z', '2026-10-25T03:00Z'],
  ['Africa/Cairo', '2026-04-23T20:00Z', '2026-04-24T00:00Z'],
])('schedules with seconds match the local time in %s from %s to %s', (zone, from, until) => {
  const fromMs = Date.parse(from)
  const untilMs = Date.parse(until)
  const runs = checkSchedules({ zone, fromMs, untilMs, unit: 'second', patternCount: 20, seed: SEED })
  expect(runs).toBeGreaterThan(100)
})

harnessTests(`schedules --years 1 --zones Lord_Howe --patterns ${sized(1, 4)}`)

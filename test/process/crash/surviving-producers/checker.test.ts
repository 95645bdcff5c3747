import { expect, it } from 'vitest'
import { checkSwitch } from './checker.ts'

const written = { producer: 'java', partition: 0, sequence: 0 }
const PLANNED = Number.POSITIVE_INFINITY

it.each([
  ['a surviving record', 'acked', 10, 10, [3], [], 0],
  ['a loss that the figure covers', 'acked', 10, 10, [], [], 1],
  ['a loss that the figure does not cover', 'acked', 9, 10, [], ['lost'], 0],
  ['a loss in a planned switch', 'acked', 19, PLANNED, [], ['lost'], 0],
  ['a record that the new cluster has dropped', 'acked', 20, 10, [], ['lost'], 0],
  ['a record that is newer than the log', 'acked', 30, 10, [], [], 0],
  ['a retry that was stored again', 'acked', 20, 10, [3, 4], ['duplicate'], 0],
  ['a hidden aborted record', 'aborted', 10, 10, [], [], 0],
  ['a visible aborted record', 'aborted', 10, 10, [3], ['aborted-visible'], 0],
] as const)('classifies %s', (_, kind, ms, lossFromMs, offsets, rules, lostCount) => {
  const { violations, lost } = checkSwitch(
    [
      { ...written, kind: 'sent', ms: 0, offset: -1 },
      { ...written, kind, ms, offset: 3 },
    ],
    new Map([[0, offsets.map((offset) => ({ offset, written }))]]),
    { lossFromMs, movedMs: 20, readMs: 30 },
  )
  expect(violations.map(({ rule }) => rule)).toEqual(rules)
  expect(lost.size).toBe(lostCount)
})

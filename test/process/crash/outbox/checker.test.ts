import { expect, it } from 'vitest'
import { numberedRow } from '../../../support/checkers/outbox-effects.ts'
import { checkEffects } from './checker.ts'

const ROWS = (['job', 'job', 'record', 'webhook', 'counter', 'counter', 'counter'] as const).map(
  (kind, number) => numberedRow(kind, number, 'a'),
)

it.each([
  [[], {}],
  [['duplicated'], { counters: [4, 4] }],
  [['uncommitted'], { counters: [4, 5] }],
  [[], { counters: [4, 6] }],
  [['duplicated'], { counters: [4, 6, 6] }],
  [['lost'], { jobs: [1] }],
  [['reordered'], { jobs: [1, 0] }],
  [['reordered'], { records: [3, 2] }],
])('reports %j for %j', (rules, change) => {
  const effects = { jobs: [0, 1], records: [2, 3], counters: [4], ...change }
  const violations = checkEffects(ROWS, new Set([0, 1, 2, 3, 4]), effects, new Set([6]))
  expect(violations.map(({ rule }) => rule)).toEqual(rules)
})

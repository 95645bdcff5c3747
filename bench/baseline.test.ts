import { expect, it } from 'vitest'
import { pairedChange } from './baseline.ts'

it.each([
  { ours: [9, 90, 45], theirs: [10, 100, 50], better: 'higher', change: '10.0 ± 0.0 %' },
  { ours: [9, 90, 45], theirs: [10, 100, 50], better: 'lower', change: '-10.0 ± 0.0 %' },
  { ours: [100, 121], theirs: [100, 100], better: 'lower', change: '10.0 ± 10.5 %' },
  { ours: [9], theirs: [10], better: 'lower', change: '' },
  { ours: [0, 1], theirs: [1, 1], better: 'lower', change: '' },
] as const)('compares $ours with $theirs in pairs, if $better is better', ({ change, ...row }) => {
  expect(pairedChange(row)).toBe(change)
})

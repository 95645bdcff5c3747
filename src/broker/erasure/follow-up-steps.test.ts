import { expect, it } from 'vitest'
import type { Erasure, ErasureTopic } from '../../model/broker/erasure.ts'
import { hasFollowUps, nextFollowUpStep, planFollowUp } from './follow-up-steps.ts'

const DELAYED = { id: 'delayed', name: 'delayed', endOffsets: [5] }
const PLAIN = { id: 'plain', name: 'plain', endOffsets: [5] }
const LATE_DELAYED = { ...DELAYED, endOffsets: [8], offsets: [[7]] }
const LATE_PLAIN = { ...PLAIN, endOffsets: [8], offsets: [[7]] }
const COPIES = { id: 'copies', name: 'copies', endOffsets: [3], origins: [DELAYED] }
const keysIn = (...topics: ErasureTopic[]): Erasure => ({
  kind: 'keys',
  id: '',
  createdMs: 0,
  salt: '',
  hashes: '',
  topics,
})
const stored = (kind: Erasure['kind'], completedMs: number | null) => ({
  kind,
  completion: completedMs === null ? null : { completedMs, removedDisks: [] },
})

it.each<[string, Erasure, boolean]>([
  ['a request with keys', keysIn(PLAIN), true],
  ['a follow-up for late copies', keysIn(LATE_PLAIN), false],
  ['a follow-up for delayed copies', keysIn(COPIES), false],
  ["a request for the services' logs", { kind: 'services', id: '', createdMs: 0, topics: [PLAIN] }, false],
])('decides whether %s has follow-ups', (_, erasure, expected) => {
  expect(hasFollowUps(erasure)).toBe(expected)
})

it.each([
  ['no follow-up', [], 'search'],
  ['an open follow-up', [stored('keys', null)], 'wait'],
  ['open services', [stored('keys', 0), stored('services', null)], 'wait'],
  ['completed services', [stored('services', 1_000)], 'done'],
  ['a recent completion', [stored('keys', 801)], 'wait'],
  ['the first pause', [stored('keys', 800)], 'search'],
  ['half of the second pause', [stored('keys', 0), stored('keys', 800)], 'wait'],
  ['a completion far in the future', [stored('keys', 9_000)], 'search'],
])('chooses the step after %s', (_, earlier, expected) => {
  expect(nextFollowUpStep(earlier, 1_000)).toBe(expected)
})

const keys = (lateCopies: ErasureTopic[], origins: ErasureTopic[]) => ({ kind: 'keys', lateCopies, origins })

it.each([
  ['a cluster without services', [], { hasCopiesTopic: false, hasCopyingLogs: false }, { kind: 'none' }],
  ['no copies', [], { hasCopiesTopic: false }, { kind: 'services' }],
  ['late copies', [], { hasCopiesTopic: false, lateCopies: [LATE_PLAIN] }, keys([LATE_PLAIN], [])],
  ['a delay topic', [], {}, keys([], [DELAYED])],
  ['a covered delay topic', [keysIn(COPIES)], {}, { kind: 'services' }],
  [
    'late copies in a delay topic',
    [keysIn(COPIES)],
    { lateCopies: [LATE_DELAYED] },
    keys([LATE_DELAYED], [LATE_DELAYED]),
  ],
  ["a restore's follow-up", [keysIn(LATE_DELAYED)], {}, keys([], [DELAYED, LATE_DELAYED])],
  [
    "a restore's follow-up after one with origins",
    [keysIn(COPIES), keysIn(LATE_DELAYED)],
    {},
    keys([], [LATE_DELAYED]),
  ],
])('plans the follow-up for %s', (_, earlier, found, expected) => {
  const hasBeenSource = (id: string) => id === DELAYED.id
  const findings = { lateCopies: [], hasCopiesTopic: true, hasCopyingLogs: true, hasBeenSource, ...found }
  expect(planFollowUp(keysIn(DELAYED, PLAIN), earlier, findings)).toEqual(expected)
})

import { expect, it } from 'vitest'
import { matchEntries } from './log-matching.ts'
import type { AppendEntries } from './messages.ts'
import { type Mark, Marks } from './model/term-marks.ts'
import type { ReplicatedLog } from './replicated-log.ts'

function mark(term: number, startOffset: number): Mark {
  return { term, minor: 0, startOffset, voters: ['a', 'b', 'c'], oldVoters: null }
}

it.each([
  ['follower', [5], [2, 3, 5]],
  ['leader', [2, 3, 5], [5]],
])('a follower truncates nothing if the %s has dropped empty terms', (_who, ownTerms, sentTerms) => {
  const marks = new Marks([mark(1, 0), ...ownTerms.map((term) => mark(term, 10))])
  const log = { marks, startOffset: 0, endOffset: 20 } as ReplicatedLog
  const previous = { term: 1, minor: 0, offset: 10 }
  const entries = sentTerms.map((term) => ({ type: 'mark', mark: mark(term, 10) }))
  expect(matchEntries(log, { previous, entries } as unknown as AppendEntries, previous)).toEqual({
    matched: { term: 5, minor: 0, offset: 10 },
    change: null,
  })
})

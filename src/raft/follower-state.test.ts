import { expect, it } from 'vitest'
import { FollowerState } from './follower-state.ts'
import type { AppendEntries } from './messages.ts'
import { Marks } from './model/term-marks.ts'
import type { ReplicatedLog } from './replicated-log.ts'

it('a follower that restarted on a full disk requests only the entries it rejected, not the whole log', () => {
  const mark = { term: 1, minor: 0, startOffset: 0, voters: ['1', '2'], oldVoters: null }
  const end = { term: 1, minor: 0, offset: 100 }
  let isDiskFull = true
  const log: ReplicatedLog = {
    marks: new Marks([mark]),
    startOffset: 0,
    endOffset: 100,
    durablePosition: () => end,
    claim: end,
    isTruncating: false,
    isYieldingLeadership: false,
    hasUnreadableEntries: false,
    get isRejecting() {
      return isDiskFull
    },
  }
  const start = { term: 1, minor: 0, offset: 0 }
  const follower = new FollowerState('2', log, 2, '1', start)
  const append: AppendEntries = {
    type: 'append',
    from: '1',
    to: '2',
    term: 2,
    previous: end,
    commit: start,
    startOffset: 0,
    entries: [{ type: 'mark', mark: { ...mark, term: 2, startOffset: 100 } }],
  }
  expect(follower.handleAppend(append, start)).toBeNull()
  isDiskFull = false
  expect(follower.takeResponse()).toMatchObject({ type: 'append-reject', hint: end })
})

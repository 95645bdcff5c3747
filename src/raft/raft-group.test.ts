import { expect, it } from 'vitest'
import { ModelLog } from '../../test/simulation/raft/model-log.ts'
import { RaftGroup } from './raft-group.ts'

function voter(self: string): RaftGroup {
  const marks = [{ term: 1, minor: 0, startOffset: 0, voters: ['1.0', '2.0'], oldVoters: null }]
  const log = new ModelLog(self, { marks }, () => 0)
  return new RaftGroup({
    self,
    log,
    hardState: log.hardState,
    isPermanentlyRemoved: () => false,
    canCommit: () => true,
  })
}

/** Both voters time out simultaneously, and receive each other's pre-vote request before the response. */
function simultaneousPreVotes(): readonly [RaftGroup, RaftGroup] {
  const first = voter('1.0')
  const second = voter('2.0')
  first.campaign()
  second.campaign()
  for (let round = 0; round < 2; round++) {
    const messages = [first, second].flatMap((group) => group.takeReady()?.messages ?? [])
    for (const message of messages) (message.to === first.self ? first : second).step(message, false)
  }
  return [first, second]
}

it('only the lower of two simultaneous pre-candidates starts an election', () => {
  expect(simultaneousPreVotes().map(({ role }) => role)).toEqual(['candidate', 'pre-candidate'])
})

it('the higher pre-candidate starts an election after a full heartbeat interval without a vote request', () => {
  const [, second] = simultaneousPreVotes()
  second.tickPreCandidate()
  expect(second.role).toBe('pre-candidate')
  second.tickPreCandidate()
  expect(second.role).toBe('candidate')
})

it('does not count a vote that was granted in an earlier term', () => {
  const [candidate] = simultaneousPreVotes()
  candidate.onPersisted(candidate.takeReady()!.hardState!)
  const { term, commit: position } = candidate
  const vote = { from: '2.0', to: '1.0', isPreVote: false, isGranted: true, position }
  candidate.step({ type: 'vote-reply', ...vote, term: term - 1 }, false)
  expect(candidate.role).toBe('candidate')
  candidate.step({ type: 'vote-reply', ...vote, term }, false)
  expect(candidate.role).toBe('elected')
})

import { expect, it } from 'vitest'
import { ToyLog } from '../../test/raft/toy-log.ts'
import { RaftGroup } from './group.ts'

function voter(self: string): RaftGroup {
  const marks = [{ term: 1, minor: 0, startOffset: 0, voters: ['1.0', '2.0'], oldVoters: null }]
  const log = new ToyLog(self, { marks }, () => 0)
  return new RaftGroup({ self, log, hardState: log.hardState, isGone: () => false, mayCommit: () => true })
}

/** Both voters time out at the same moment, and receive each other's pre-vote request before the response. */
function simultaneousPreVotes(): readonly [RaftGroup, RaftGroup] {
  const [first, second] = [voter('1.0'), voter('2.0')]
  first.stand()
  second.stand()
  for (let round = 0; round < 2; round++) {
    const messages = [first, second].flatMap((group) => group.take()?.messages ?? [])
    for (const message of messages) (message.to === first.self ? first : second).receive(message, false)
  }
  return [first, second]
}

it('only the lower of two simultaneous pre-candidates starts an election', () => {
  expect(simultaneousPreVotes().map(({ role }) => role)).toEqual(['candidate', 'pre-candidate'])
})

it('the other one starts its election after a full heartbeat interval without a vote request', () => {
  const [, second] = simultaneousPreVotes()
  second.beat()
  expect(second.role).toBe('pre-candidate')
  second.beat()
  expect(second.role).toBe('candidate')
})

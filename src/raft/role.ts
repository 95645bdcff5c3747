import type { FollowerState } from './follower-state.ts'
import type { LeaderState } from './leader-state.ts'
import type { Voters } from './quorum.ts'
import type { VoteTracker } from './vote-tracker.ts'

export interface FollowerRole {
  readonly name: 'follower'
  readonly state: FollowerState
}

/** A replica in the pre-vote phase, which checks whether it could win before it increments its term. */
interface PreCandidateRole {
  readonly name: 'pre-candidate'
  readonly votes: VoteTracker
  /**
   * The heartbeat intervals for which it has deferred its election in favor of a voter with a more up-to-date
   * log.
   */
  deferredTicks: number
}

interface CandidateRole {
  readonly name: 'candidate'
  readonly votes: VoteTracker
}

/**
 * A leader. It is `elected` until it commits an entry of its own term, because only then does it know which
 * earlier entries are committed (Raft §5.4.2). It is `resigning` during a leadership transfer.
 */
interface LeaderRole {
  readonly name: 'elected' | 'leader' | 'resigning'
  readonly leadership: LeaderState
}

/** A replica's Raft role, with the state that belongs to that role. */
export type RaftRole = FollowerRole | PreCandidateRole | CandidateRole | LeaderRole
export type RoleName = RaftRole['name']

/** The valid role transitions. The only path to leadership is candidate -> elected -> leader. */
const TRANSITIONS: Readonly<Record<RoleName, readonly RoleName[]>> = {
  follower: ['follower', 'pre-candidate', 'candidate'],
  'pre-candidate': ['follower', 'pre-candidate', 'candidate'],
  candidate: ['follower', 'pre-candidate', 'candidate', 'elected'],
  elected: ['follower', 'leader'],
  leader: ['follower', 'resigning'],
  resigning: ['follower', 'leader'],
}

export function isValidRoleTransition(role: RoleName, next: RoleName): boolean {
  return TRANSITIONS[role].includes(next)
}

/**
 * Returns whether the replica has won the pre-vote and only waits for the next tick to start its election. A
 * second candidate would split the vote.
 */
export function isAboutToCampaign(role: RaftRole, voters: Voters): boolean {
  return role.name === 'pre-candidate' && role.votes.betterCandidate === null && role.votes.hasQuorum(voters)
}

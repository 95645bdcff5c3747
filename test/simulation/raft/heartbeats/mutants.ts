import { edit, type Mutant } from '../../../harness/mutant.ts'

const SENDER = 'src/raft/heartbeats/heartbeat-sender.js'
const RECEIVER = 'src/raft/heartbeats/heartbeat-receiver.js'
const HEARTBEATS = 'src/raft/heartbeats/heartbeat-manager.js'

/** Each mutant removes one rule of the heartbeat protocol. */
export const MUTANTS: readonly Mutant[] = [
  {
    name: 'a heartbeat reply omits replicas that stopped following',
    edits: [edit(RECEIVER, 'notFollowing: this.#notFollowing,', 'notFollowing: [],')],
  },
  {
    name: 'peer liveness uses the reply time instead of the send time',
    edits: [
      edit(HEARTBEATS, 'sender.handleResponse(response)', 'sender.handleResponse(response, nowMs)'),
      edit(
        SENDER,
        'handleResponse({ sequence, notFollowing, needsReset }) {',
        'handleResponse({ sequence, notFollowing, needsReset }, nowMs) {',
      ),
      edit(SENDER, 'this.#lastContactMs = sentMs', 'this.#lastContactMs = nowMs'),
    ],
  },
  {
    name: 'a leadership check is confirmed by an earlier heartbeat',
    edits: [
      edit(SENDER, 'sentMs: nowMs, readSequence }', 'sentMs: nowMs, readSequence: readSequence + 1_000 }'),
    ],
  },
  {
    name: 'a leader does not resend its state after a reconnect',
    edits: [
      edit(SENDER, 'this.#isReset = true;', 'if (this.#sequence > 0) return [];'),
      edit(RECEIVER, 'needsReset: this.#groups.size !== this.#expectedGroupCount', 'needsReset: false'),
    ],
  },
  {
    name: 'follower positions are not probed after a reconnect',
    edits: [edit(SENDER, 'return [...this.#targets.values()];', 'return [];')],
  },
  {
    name: 'a leader keeps serving immediately after a process pause',
    edits: [edit(HEARTBEATS, 'return this.#resumedMs !== null;', 'return false;')],
  },
  {
    name: 'a local process pause counts towards election timeouts',
    edits: [edit(HEARTBEATS, 'this.#electionTimers.recordPause(lateMs);', '')],
  },
  {
    name: 'a paused leader steps down before its followers can reply',
    edits: [edit(HEARTBEATS, 'if (nowMs - resumedMs < PAUSE_RECOVERY_MS_MAX)', 'if (false)')],
  },
  {
    name: 'a leader does not step down without a quorum',
    edits: [edit(HEARTBEATS, 'if (!quorum.hasQuorumSince(sinceMs))', 'if (false)')],
  },
  {
    name: 'heartbeats keep former leaders alive',
    edits: [
      edit(HEARTBEATS, 'replica.withGroup((group) => group.stepDown());\n        for', ';\n        for'),
      edit(RECEIVER, 'tracked.isFollowing = false;\n', ''),
    ],
  },
  {
    name: 'leadership is confirmed before the first commit of the term',
    edits: [edit('src/raft/heartbeats/leader-quorum.js', "role === 'elected'", 'role === null')],
  },
  {
    name: 'a follower with a live leader grants votes',
    edits: [
      edit(
        'src/raft/raft-group.js',
        'isLeaderAlive || isAboutToCampaign(this.#role, this.#electionVoters)',
        'false',
      ),
    ],
  },
]

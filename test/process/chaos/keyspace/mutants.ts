import { edit, type Mutant } from '../../../harness/mutant.ts'

const STATE = 'src/extensions/keyspace/state'
const REQUESTS = 'src/state-machine/pending-requests.js'

/** Bugs that make the keyspace's histories non-linearizable. */
export const FAILOVER_MUTANTS: readonly Mutant[] = [
  {
    name: 'a write is acknowledged before it is committed',
    edits: [edit(REQUESTS, 'endOffset === null ||', "reply?.kind === 'batch' || endOffset === null ||")],
  },
  {
    name: 'a deposed leader serves reads',
    edits: [
      // CheckQuorum usually makes a leader step down before its successor is elected.
      edit(
        'src/raft/heartbeats/heartbeat-manager.js',
        '#checkQuorums(nowMs) {',
        '#checkQuorums(nowMs) { return;',
      ),

      edit(
        `${STATE}/keyspace-machine.js`,
        'reply: result, isRepeatable }',
        'reply: result, isRepeatable, isVolatile: isRepeatable }',
      ),
    ],
  },
  {
    name: 'a retried batch runs twice',
    edits: [edit(`${STATE}/keyspace-machine.js`, 'sessionOf(command) {', 'sessionOf(command) { return;')],
  },
  {
    name: 'a new leader expires keys by its wall clock',
    edits: [
      edit(
        `${STATE}/keyspace-clock.js`,
        '#startMs = loggedMs',
        '#startMs = Math.max(loggedMs, Math.floor(wallMs))',
      ),
    ],
  },
  {
    name: 'keys expire 10 ms early',
    edits: [edit('src/extensions/keyspace/store/key-store.js', '>= this.#clockMs', '>= this.#clockMs + 10')],
  },
]

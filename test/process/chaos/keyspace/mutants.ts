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
    name: 'a read does not confirm the leadership',
    edits: [
      edit(REQUESTS, 'leadershipCheck === null', "reply?.kind === 'batch' || leadershipCheck === null"),
    ],
  },
  {
    name: 'a retried batch runs twice',
    edits: [edit(`${STATE}/keyspace-machine.js`, 'sequence <= receipt.sequence', 'false')],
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

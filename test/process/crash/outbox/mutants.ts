import { edit, type Mutant } from '../../../harness/mutant.ts'
import type { OutboxFault } from './faults.ts'

const RELAY = 'src/cli/outbox/relay.js'
const QUERIES = 'src/cli/outbox/relay-queries.js'

/** A bug in the relay or in `outbox resume`. */
export interface OutboxMutant extends Mutant {
  /** The faults that expose the bug. */
  readonly faults: OutboxFault[]
  /** Matches the violation that the mutant must cause. */
  readonly symptom: RegExp
}

export const OUTBOX_MUTANTS: readonly OutboxMutant[] = [
  {
    name: 'a new session ignores the receipts of the last batch',
    faults: ['kill-relay', 'kill-postgres'],
    symptom: /^duplicated/,
    edits: [edit(RELAY, 'closed.applied,', 'this.isActive ? closed.applied : [],')],
  },
  {
    name: 'a batch has its rows in reverse order',
    faults: ['kill-postgres'],
    symptom: /^reordered/,
    edits: [
      edit(
        'src/cli/outbox/outbox-table.js',
        'Number.parseInt(a.id, 10) - Number.parseInt(b.id, 10)',
        'Number.parseInt(b.id, 10) - Number.parseInt(a.id, 10)',
      ),
    ],
  },
  {
    name: 'resume deletes nothing',
    faults: ['restore-base-backup', 'restore-clean'],
    symptom: /^duplicated/,
    edits: [edit('src/cli/outbox/outbox-recovery.js', 'applied.has(row.row_id)', 'false')],
  },
  {
    name: 'the ID of a row omits its nonce',
    faults: ['failover-same-address', 'restore-data-only'],
    symptom: /^lost/,
    edits: [edit(QUERIES, 'right(nonce::text, 11)', "'0'")],
  },
  {
    name: 'a relay does not check whether its database is a copy',
    faults: ['clone-files'],
    symptom: /^(uncommitted|duplicated)/,
    edits: [edit(QUERIES, 'address <> $1 AND', 'false AND')],
  },
]

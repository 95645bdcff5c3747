import { edit, type Mutant } from '../../../harness/mutant.ts'

const RELAY = 'src/cli/outbox/relay.js'

/** `symptom` matches the violation that the mutant must cause. */
export const OUTBOX_MUTANTS: readonly (Mutant & { readonly symptom: RegExp })[] = [
  {
    name: 'a new session ignores the receipts of the last batch',
    symptom: /^duplicated/,
    edits: [edit(RELAY, 'closed.applied,', 'this.isActive ? closed.applied : [],')],
  },
  {
    name: 'a batch has its rows in reverse order',
    symptom: /^reordered/,
    edits: [edit('src/cli/outbox/outbox-table.js', 'ORDER BY sized.id', 'ORDER BY sized.id DESC')],
  },
]

import { edit, type Mutant } from '../../harness/mutant.ts'

/** A broker with a deliberate bug, and the faults that expose it. */
export interface ChaosMutant extends Mutant {
  /** The `--only` filter that selects the faults. */
  readonly only: string
}

/** Bugs that appear when the connections of real clients break. */
export const CHAOS_MUTANTS: readonly ChaosMutant[] = [
  {
    name: 'a batch that is retried on a new connection is not deduplicated',
    only: 'are reset',
    edits: [edit('src/storage/producers/producer-state-manager.js', 'if (duplicate !== null)', 'if (false)')],
  },
]

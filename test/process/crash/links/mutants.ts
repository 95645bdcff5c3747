import { edit, type Mutant } from '../../../harness/mutant.ts'

/** `symptom` matches the violation that the mutant must cause. */
export const LINK_SWITCH_MUTANTS: readonly (Mutant & { readonly symptom: RegExp })[] = [
  {
    name: 'a failover reports half of its loss',
    symptom: /^lost/,
    edits: [edit('src/broker/mirror/control/link-status.js', 'Math.ceil(lagMs + ', 'Math.ceil(lagMs / 2 + ')],
  },
]

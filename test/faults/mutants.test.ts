import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { OWNER_MUTANTS } from '../authorization/owner-mutants.ts'
import { MUTANTS as EFFECTS } from '../effects/mutants.ts'
import { MUTANTS as SESSIONS } from '../fuzz/sessions/mutants.ts'
import { SIM_MUTANTS } from '../sim/mutants.ts'
import { builtFile } from '../support/package-root.ts'
import { MUTANTS as FAULTS } from './mutants.ts'

it.each([...FAULTS, ...EFFECTS, ...SIM_MUTANTS, ...OWNER_MUTANTS, ...SESSIONS])(
  'there is code for the mutant to change: $name',
  ({ edits }) => {
    for (const { file, find } of edits) expect(readFileSync(builtFile(file), 'utf8')).toContain(find)
  },
)

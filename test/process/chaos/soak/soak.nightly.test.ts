import { describe } from 'vitest'
import { harnessTests } from '../../../harness/harness-tests.ts'

describe.runIf(process.getuid?.() === 0)('as root', () => {
  harnessTests('soak --minutes 1.5 --calm 20 --seed 1')
})

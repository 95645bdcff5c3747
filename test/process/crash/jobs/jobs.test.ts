import { harnessTests } from '../../../harness/harness-tests.ts'
import { sized } from '../../../support/runtime/test-size.ts'

harnessTests(
  'crash --workload jobs --runs 2 --seed 1',
  `crash --workload jobs --brokers 3 --runs ${sized(1, 2)} --seed 1`,
)

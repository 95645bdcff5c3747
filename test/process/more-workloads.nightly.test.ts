import { harnessTests } from '../harness/harness-tests.ts'

harnessTests(
  'crash --workload standby --runs 6 --seed 1',
  'crash --workload links --runs 3 --seed 1',
  'crash --workload outbox --runs 13 --seed 1',
)

import { harnessTests } from '../../../harness/harness-tests.ts'

harnessTests(
  'crash --tiered --runs 10 --seed 1',
  'crash --tiered --brokers 3 --runs 6 --seed 2',
  'crash --tiered --workload exactly-once --runs 15 --seed 3',
  'crash --tiered --workload exactly-once --brokers 3 --runs 10 --seed 4',
  'chaos --tiered --services none --runs 4 --seed 5',
)

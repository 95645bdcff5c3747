import { harnessTests } from '../harness/harness-tests.ts'

harnessTests(
  'crash --encrypted --runs 10 --seed 1',
  'crash --encrypted --workload exactly-once --brokers 3 --runs 6 --seed 2',
  'chaos --encrypted --power --services none --runs 3 --seed 3',
)

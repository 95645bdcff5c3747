import { harnessTests } from '../harness/harness-tests.ts'

harnessTests(
  "chaos --runs 1 --seed 2 --only 'kill -9 of' --services locks --lasting 0 --no-deletions",
  'chaos --runs 1 --seed 12 --secure --services keyspace,counters --lasting 0 --no-deletions',
  'crash --workload releases',
  'crash --workload standby --runs 6 --seed 1',
  'crash --workload links --runs 3 --seed 1',
  'crash --workload jobs --runs 2 --seed 1',
  'crash --workload outbox --runs 13 --seed 1',
  'crash --workload webhooks --runs 1 --seed 1',
)

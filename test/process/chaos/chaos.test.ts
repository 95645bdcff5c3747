import { harnessTests } from '../../harness/harness-tests.ts'

harnessTests(
  'chaos --runs 1 --seed 8 --power --services webhooks,limits,keyspace --lasting 0 --no-deletions',
  "chaos --runs 1 --seed 2 --only 'kill -9 of' --services locks --lasting 0 --no-deletions",
  'chaos --runs 1 --seed 12 --secure --services keyspace,counters --lasting 0 --no-deletions',
)

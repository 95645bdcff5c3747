import { harnessTests } from '../../harness/harness-tests.ts'

harnessTests('chaos --runs 1 --seed 8 --power --services webhooks,limits,keyspace --lasting 0 --no-deletions')

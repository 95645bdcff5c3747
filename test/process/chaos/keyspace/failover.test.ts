import { harnessTests } from '../../../harness/harness-tests.ts'

harnessTests('redis-failover --runs 1 --seed 1')

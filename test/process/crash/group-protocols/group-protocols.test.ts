import { harnessTests } from '../../../harness/harness-tests.ts'

harnessTests('crash --workload groups --brokers 3 --runs 2 --seed 1')

import { harnessTests } from '../../../harness/harness-tests.ts'

harnessTests('crash --workload jobs --brokers 3 --runs 2 --seed 1')

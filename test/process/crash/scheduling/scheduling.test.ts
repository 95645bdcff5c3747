import { harnessTests } from '../../../harness/harness-tests.ts'

harnessTests('crash --workload scheduling --runs 1 --seed 1')

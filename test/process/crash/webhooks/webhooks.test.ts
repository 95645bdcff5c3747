import { harnessTests } from '../../../harness/harness-tests.ts'

harnessTests('crash --workload webhooks --runs 1 --seed 1')

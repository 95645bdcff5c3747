import { harnessTests } from '../../../harness/harness-tests.ts'

harnessTests('crash --workload soak --changes 60 --seed 1')

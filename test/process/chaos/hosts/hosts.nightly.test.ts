import { harnessTests } from '../../../harness/harness-tests.ts'

harnessTests('hosts --runs 4 --seed 1 --lasting 0')

import { harnessTests } from '../../../harness/harness-tests.ts'

harnessTests('hosts --runs 0 --seed 1 --services sdk')

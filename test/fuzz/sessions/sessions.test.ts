import { harnessTests } from '../../harness/harness-tests.ts'

harnessTests('sessions --runs 15')

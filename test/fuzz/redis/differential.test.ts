import { harnessTests } from '../../harness/harness-tests.ts'

harnessTests('redis-differential --operations 20000 --seed 1')

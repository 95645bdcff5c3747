import { harnessTests } from '../../harness/harness-tests.ts'
import { sized } from '../../support/runtime/test-size.ts'

harnessTests(`redis-differential --operations ${sized(6000, 20000)} --seed 1`)

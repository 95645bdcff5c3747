import { harnessTests } from '../../harness/harness-tests.ts'
import { sized } from '../../support/runtime/test-size.ts'

harnessTests(`sessions --runs ${sized(4, 15)}`)

import { harnessTests } from '../harness/harness-tests.ts'

harnessTests('scale-memory')

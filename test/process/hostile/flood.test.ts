import { harnessTests } from '../../harness/harness-tests.ts'

harnessTests('flood --seconds 1 --warm-up 1 --connections 2 --endless-scripts --untimed')

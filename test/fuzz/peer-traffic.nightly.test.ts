import { harnessTests } from '../harness/harness-tests.ts'

harnessTests('fuzz --minutes 1 --untimed --target peer-traffic')

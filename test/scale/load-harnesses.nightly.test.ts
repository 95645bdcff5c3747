import { harnessTests } from '../harness/harness-tests.ts'

harnessTests(
  'hostile --only half-open --seconds 0.3 --runs 1',
  'hostile --only WebSocket --seconds 0.3 --runs 1 --untimed',
  'connections --seconds 1 --runs 1 --connections 100 --untimed',
  'authorization-cost --runs 1 --untimed',
  'scale-compaction --gigabytes 0.02 --keys 10000',
  'scale-snapshots --seconds 0.5 --partitions 1 --untimed',
  'scale-backup --gigabytes 0.02 --seconds 0.5 --pairs 1',
  'scale-console --count 10 --pages /topics --seconds 0.2 --pairs 1 --untimed',
  'scale-timers --count 10000',
  'scale-acls --count 100',
  'scale-memory',
)

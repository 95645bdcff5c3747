import { harnessTests } from '../../harness/harness-tests.ts'

harnessTests(
  'raft --runs 2000',
  'raft --model disk --runs 20',
  'raft --model elections --runs 30',
  'raft --model fuzzed --runs 300',
  'raft --model heartbeats --runs 50',
)

import { harnessTests } from '../../harness/harness-tests.ts'
import { sized } from '../../support/runtime/test-size.ts'

harnessTests(
  `raft --runs ${sized(500, 2000)}`,
  `raft --model disk --runs ${sized(5, 20)}`,
  `raft --model elections --runs ${sized(8, 30)}`,
  `raft --model fuzzed --runs ${sized(75, 300)}`,
  `raft --model heartbeats --runs ${sized(12, 50)}`,
)

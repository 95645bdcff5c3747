import { brokerFaults } from './broker.ts'
import { compactionExhaustion } from './compaction-exhaustion.ts'
import { concurrentOperations } from './concurrent-operations.ts'
import { corruption } from './corruption.ts'
import { counterFaults } from './counters.ts'
import { descriptors } from './descriptors.ts'
import { fullDisk } from './full-disk.ts'
import { journalNoSpace } from './journal-no-space.ts'
import { limitFaults } from './limits.ts'
import { lostIndex } from './lost-index.ts'
import { manyRestarts } from './many-restarts.ts'
import { powerLoss } from './power-loss.ts'
import { serviceFaults } from './service.ts'
import { similarKeys } from './similar-keys.ts'
import type { Trial } from './trial.ts'
import { unreadable } from './unreadable.ts'

/** The disk fault scenarios that the single-fault sweep does not cover. */
export const TRIALS: readonly Trial[] = [
  manyRestarts,
  similarKeys,
  descriptors,
  lostIndex,
  fullDisk,
  unreadable,
  powerLoss,
  concurrentOperations,
  compactionExhaustion,
  journalNoSpace,
  brokerFaults,
  serviceFaults,
  limitFaults,
  counterFaults,
  corruption,
]

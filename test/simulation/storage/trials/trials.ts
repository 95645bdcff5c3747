import { brokerFaults } from './broker-disk-faults.ts'
import { compactionExhaustion } from './compaction-exhaustion.ts'
import { similarKeys } from './compaction-similar-keys.ts'
import { concurrentOperations } from './concurrent-operations.ts'
import { corruption } from './corruption.ts'
import { counterFaults } from './counter-disk-faults.ts'
import { encryptedSegments } from './encrypted-segments.ts'
import type { Trial } from './fault-scenario.ts'
import { descriptors } from './file-descriptor-limit.ts'
import { fullDisk } from './full-disk.ts'
import { journalNoSpace } from './journal-no-space.ts'
import { lostIndex } from './lost-index.ts'
import { manyRestarts } from './many-restarts.ts'
import { offlineTools } from './offline-tools.ts'
import { powerLoss } from './power-loss.ts'
import { limitFaults } from './rate-limiter-disk-faults.ts'
import { unreadable } from './startup-read-errors.ts'
import { serviceFaults } from './state-machine-disk-faults.ts'
import { writeAheadLog } from './write-ahead-log.ts'

/** The disk fault scenarios that the single-fault sweep does not cover. */
export const TRIALS: readonly Trial[] = [
  manyRestarts,
  similarKeys,
  descriptors,
  lostIndex,
  fullDisk,
  unreadable,
  powerLoss,
  writeAheadLog,
  offlineTools,
  encryptedSegments,
  concurrentOperations,
  compactionExhaustion,
  journalNoSpace,
  brokerFaults,
  serviceFaults,
  limitFaults,
  counterFaults,
  corruption,
]

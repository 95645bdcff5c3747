import { describe, expect, it } from 'vitest'
import {
  createRun,
  FAILURE_MODES,
  FAULTS,
  runWithFault,
  sweep,
} from '../../../test/simulation/storage/disk-fault-sweep.ts'
import {
  CONFIG,
  checkDurability,
  type StorageRun,
} from '../../../test/simulation/storage/durability-checker.ts'
import { FULL_WORKLOAD, randomWorkload } from '../../../test/simulation/storage/workload.ts'
import { seededRandom } from '../../../test/support/data/seeded-random.ts'
import { openDirectory } from '../../../test/support/fixtures/storage.ts'
import { StorageError } from '../files/storage-error.ts'

describe('recovery with a fault injected into each disk operation', () => {
  for (const fault of FAULTS) {
    for (const stopMode of FAILURE_MODES) {
      it(`loses no acknowledged data and invents none: ${fault}, then ${stopMode}`, async () => {
        expect(await sweep(FULL_WORKLOAD, fault, stopMode)).toBeGreaterThan(fault === 'io' ? 300 : 50)
      })
    }
  }

  it('loses no acknowledged data in a random workload', async () => {
    expect(await sweep(randomWorkload(seededRandom(7), 8), 'io', 'crash')).toBeGreaterThan(20)
  })

  it('loses no acknowledged data if the fault occurs during crash recovery', async () => {
    const crashedRun = async (): Promise<StorageRun> => {
      const run = createRun()
      // Lose power in the middle of the workload.
      await runWithFault(run, FULL_WORKLOAD, 170, 'io')
      return { ...run, fileSystem: run.fileSystem.crash() }
    }
    for (let faultIndex = 0; ; faultIndex++) {
      const run = await crashedRun()
      let wasInjected = false
      run.fileSystem.onOperation = ({ index }) => {
        if (index !== faultIndex) return null
        wasInjected = true
        return 'io'
      }
      try {
        const directory = await openDirectory(run.fileSystem, {
          environment: run.environment,
          config: CONFIG,
        })
        await directory.close()
      } catch (error) {
        if (!(error instanceof StorageError)) throw error
      }
      await checkDurability(run, run.fileSystem.crash())
      if (!wasInjected) break
    }
  })
})

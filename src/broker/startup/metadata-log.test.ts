import { expect, it, vi } from 'vitest'
import { MemoryMachineLog } from '../../../test/support/fakes/memory-state-machine-log.ts'
import { startMetadataNode } from '../../../test/support/fixtures/metadata-fixture.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import { followFeatureLevel } from './metadata-log.ts'

async function followWithFullDisk() {
  const environment = new ManualEnvironment()
  const metadata = await startMetadataNode(new MemoryMachineLog(), {}, 1, environment)
  const raiseFeatureLevel = vi.fn<() => Promise<void>>().mockRejectedValue(new Error('ENOSPC'))
  await followFeatureLevel(metadata, { raiseFeatureLevel }, { environment, logger: silentLogger })
  async function attemptsAfterAMinute(): Promise<number> {
    await environment.advance(60_000)
    return raiseFeatureLevel.mock.calls.length
  }
  return { metadata, raiseFeatureLevel, attemptsAfterAMinute }
}

it('retries a failed write of the feature level until it succeeds', async () => {
  const { raiseFeatureLevel, attemptsAfterAMinute } = await followWithFullDisk()
  const failures = await attemptsAfterAMinute()
  expect(failures).toBeGreaterThan(1)
  raiseFeatureLevel.mockResolvedValue()
  expect(await attemptsAfterAMinute()).toBe(failures + 1)
  expect(await attemptsAfterAMinute()).toBe(failures + 1)
})

it('stops retrying when the broker stops', async () => {
  const { metadata, attemptsAfterAMinute } = await followWithFullDisk()
  metadata.close()
  expect(await attemptsAfterAMinute()).toBe(1)
})

import { describe, expect, it } from 'vitest'
import { appendFlushed, openDirectory, openTestLog } from '../../../test/support/fixtures/storage.ts'
import { settled } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { PAGE_BYTES } from './wal-format.ts'
import { listWalFiles } from './wal-replay.ts'

it('acknowledges writes if the disk has no space for a marker', async () => {
  const { fileSystem, log } = await openTestLog({ walLimits: { writeRateMin: 0, fileBytes: 2 ** 24 } })
  fileSystem.onOperation = ({ path }) => (path.includes('/.needs-wal.') ? 'no-space' : null)
  for (let count = 0; count < 3; count++) await appendFlushed(log)
  expect((await openDirectory(fileSystem.crash())).get('t', 0)!.endOffset).toBe(3)
})

it('keeps at most two files, whether or not a round arrives during a checkpoint', async () => {
  const { fileSystem, log } = await openTestLog({ walLimits: { writeRateMin: 0, fileBytes: 4 * PAGE_BYTES } })
  const fileCounts = new Set<number>()
  for (let count = 0; count < 60; count++) {
    await appendFlushed(log)
    if (count % 3 > 0) continue
    await settled()
    fileCounts.add((await listWalFiles(fileSystem, '/data')).length)
  }
  expect(Math.max(...fileCounts)).toBe(2)
})

describe('a file that is deleted while the broker runs', () => {
  it.each([
    ['at its checkpoint', 4 * PAGE_BYTES, 0],
    ['within 10 s', 2 ** 24, 10_000],
  ])('is replaced %s', async (_, fileBytes, waitMs) => {
    const environment = new ManualEnvironment()
    const { fileSystem, log } = await openTestLog({ environment, walLimits: { writeRateMin: 0, fileBytes } })
    for (let count = 0; count < 3; count++) await appendFlushed(log)
    const [path] = await listWalFiles(fileSystem, '/data')
    await fileSystem.unlink(path!)
    await fileSystem.syncDirectory('/data')
    environment.advance(waitMs)
    for (let count = 0; count < 8; count++) {
      await settled()
      await appendFlushed(log)
    }
    expect((await openDirectory(fileSystem.crash())).get('t', 0)!.endOffset).toBe(11)
  })
})

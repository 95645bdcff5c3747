import { expect, it } from 'vitest'
import {
  appendFlushed,
  openAsLeader,
  openDirectory,
  openTestLog,
} from '../../../test/support/fixtures/storage.ts'
import { MemoryFileSystem } from '../files/memory-file-system.ts'
import { resolveInspectionTarget } from './inspection-target.ts'

it('recognizes the directory of an empty partition', async () => {
  const fileSystem = new MemoryFileSystem()
  const directory = await openDirectory(fileSystem)
  await openAsLeader(directory)
  await directory.close()
  expect(await resolveInspectionTarget(fileSystem, '/data/t-0')).toMatchObject({
    directory: '/data',
    isDataDirectory: false,
    partitions: [{ topic: 't', partition: 0 }],
  })
})

it.each(['.', './00000000000000000000.log'])(
  'finds the data directory of %s in a partition',
  async (name) => {
    const { fileSystem, log } = await openTestLog()
    await appendFlushed(log)
    expect(await resolveInspectionTarget(fileSystem, `/data/t-0/${name}`)).toMatchObject({
      directory: '/data',
      partitions: [{ path: '/data/t-0' }],
    })
  },
)

import { expect, it } from 'vitest'
import { openAsLeader, openDirectory } from '../../../test/support/fixtures/storage.ts'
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

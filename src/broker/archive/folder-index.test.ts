import { expect, it } from 'vitest'
import { FaultyStore } from '../../../test/support/fakes/faulty-store.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { ArchiveStore } from './archive-store.ts'
import { listFolder, objectKey } from './folder-index.ts'

it('lists a folder in the order of its keys, whatever the order of the store', async () => {
  const store = new FaultyStore()
  const names = [
    [0, 0],
    [9, 1000],
    [9, 20],
    [9, 200],
    [10, 5],
    [100, 7],
    [101, 0],
  ] as const
  const keys = names.map(([offset, timestampMs]) => objectKey('folder/', offset, timestampMs))
  for (const key of [...keys, 'folder/notes.txt']) await store.put(key, Buffer.from('x'))
  const listed: string[] = []
  for await (const page of listFolder(new ArchiveStore(store, null, new ManualEnvironment()), 'folder/', 101))
    listed.push(...page.map(({ key }) => key))
  expect(listed).toEqual(keys.slice(0, -1))
})

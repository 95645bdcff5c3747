import { expect, it } from 'vitest'
import { seededRandom } from '../../../test/support/data/seeded-random.ts'
import { MemoryFileSystem } from './memory-file-system.ts'

it('keeps either the old or the new name if power fails after an unsynced rename', async () => {
  const outcomes = new Set<string>()
  for (let seed = 0; seed < 20; seed++) {
    const fileSystem = new MemoryFileSystem()
    await fileSystem.makeDirectory('/data/before')
    await fileSystem.syncDirectory('/')
    await fileSystem.syncDirectory('/data')
    await fileSystem.rename('/data/before', '/data/behind')
    outcomes.add((await fileSystem.crash(seededRandom(seed)).list('/data')).join())
  }
  expect([...outcomes].sort()).toEqual(['before', 'behind'])
})

it('does not let a slow fsync undo a later one', async () => {
  const disk = new MemoryFileSystem()
  disk.poke('/file', 0, Buffer.from('-'))
  const file = await disk.open('/file', 'update')
  await file.write([Buffer.from('a')], 0)
  const slowSyncs: (() => void)[] = []
  disk.delay = () => new Promise((resolve) => (slowSyncs.length === 0 ? slowSyncs.push(resolve) : resolve()))
  const slow = file.sync()
  await file.writeSynced([Buffer.from('b')], 1)
  slowSyncs[0]!()
  await slow
  expect(disk.crash().peek('/file').toString()).toBe('ab')
})

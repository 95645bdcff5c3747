import { describe, expect, it } from 'vitest'
import { openDirectory, TOPIC_ID } from '../../../test/support/fixtures/storage.ts'
import { settled } from '../../../test/support/runtime/wait.ts'
import { coalesce } from '../../base/serial-queue.ts'
import { syncDirectoryStrict } from './file-system.ts'
import { MemoryFileSystem } from './memory-file-system.ts'

describe('coalesced directory fsyncs', () => {
  it('shares an fsync only among callers that requested it before it started', async () => {
    const fileSystem = new MemoryFileSystem()
    await fileSystem.makeDirectory('/data')
    const startedSyncs: (() => void)[] = []
    fileSystem.delay = ({ kind }) =>
      kind === 'sync-directory' ? new Promise((resolve) => startedSyncs.push(resolve)) : Promise.resolve()
    const sync = coalesce(() => syncDirectoryStrict(fileSystem, '/data'))
    const done: string[] = []
    const requestSync = (name: string) => void sync().then(() => done.push(name))
    requestSync('first')
    requestSync('second')
    await settled()
    requestSync('third')
    requestSync('fourth')
    await settled()
    expect(startedSyncs.length).toBe(1)
    startedSyncs[0]!()
    await settled()
    expect([done, startedSyncs.length]).toEqual([['first', 'second'], 2])
    startedSyncs[1]!()
    await settled()
    expect(done).toEqual(['first', 'second', 'third', 'fourth'])
  })

  it('rejects all callers of a failed fsync and retries for the next caller', async () => {
    const fileSystem = new MemoryFileSystem()
    await fileSystem.makeDirectory('/data')
    let isBroken = true
    fileSystem.onOperation = ({ kind }) => (kind === 'sync-directory' && isBroken ? 'no-descriptors' : null)
    const sync = coalesce(() => syncDirectoryStrict(fileSystem, '/data'))
    const results = await Promise.allSettled([sync(), sync()])
    expect(results.map(({ status }) => status)).toEqual(['rejected', 'rejected'])
    isBroken = false
    await sync()
  })

  it('batches fsyncs when many partitions are created or deleted concurrently', async () => {
    const fileSystem = new MemoryFileSystem()
    const directory = await openDirectory(fileSystem)
    let count = 0
    fileSystem.onOperation = ({ kind, path }) => {
      if (kind === 'sync-directory' && path === '/data') count++
      return null
    }
    const partitions = Array.from({ length: 100 }, (_, partition) => partition)
    const logs = await Promise.all(
      partitions.map((partition) =>
        directory.createPartition({
          topic: 't',
          topicId: TOPIC_ID,
          partition,
          replicaId: '1',
          voters: ['1'],
        }),
      ),
    )
    const created = count
    await Promise.all(logs.map((log) => directory.deletePartition(log)))
    expect(created).toBeLessThan(50)
    expect(count - created).toBeLessThan(50)
    expect((await openDirectory(fileSystem.crash())).logs.size).toBe(0)
  })
})

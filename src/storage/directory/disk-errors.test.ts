import { expect, it } from 'vitest'
import { appendFlushed, openTestLog } from '../../../test/support/fixtures/storage.ts'
import { settled } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { BATCH_HEADER_BYTES } from '../../protocol/record-batch.ts'

it('does not retry a directory fsync that failed with ENOSPC while deleting a partition', async () => {
  const { log, directory, fileSystem } = await openTestLog()
  fileSystem.onOperation = ({ kind }) => (kind === 'sync-directory' ? 'no-space' : null)
  const deletion = directory.deletePartition(log).catch((error: unknown) => error)
  await settled()
  expect(directory.failure).toMatchObject({ kind: 'io' })
  expect(await deletion).toBe(directory.failure)
  expect(directory.journal.groups.has(log.group.ref)).toBe(true)
})

it('reserves disk space again after an operator deleted the reserve file', async () => {
  const environment = new ManualEnvironment()
  const { fileSystem } = await openTestLog({ environment })
  fileSystem.capacityBytes = 100_000_000
  fileSystem.foreignBytes = 92_000_000
  environment.advance(1000)
  await settled()
  await fileSystem.unlink('/data/.reserve')
  environment.advance(1000)
  await settled()
  expect(await fileSystem.list('/data')).toContain('.reserve')
})

it('fails a timestamp lookup in a truncated batch instead of parsing uninitialized memory', async () => {
  const { log, fileSystem } = await openTestLog()
  await appendFlushed(log, 1, { valueBytes: 1000 })
  const file = await fileSystem.open(log.segmentPathOf(0), 'update')
  await file.truncate(BATCH_HEADER_BYTES + 10)
  await expect(log.offsetForTimestamp(0, log.endOffset)).rejects.toMatchObject({ kind: 'corrupt' })
})

it('releases the reserve file if only the journal is out of disk space', async () => {
  const environment = new ManualEnvironment()
  const {
    fileSystem,
    directory: { journal },
    log,
  } = await openTestLog({ environment })
  fileSystem.capacityBytes = 100_000_000
  environment.advance(1000)
  await settled()
  fileSystem.foreignBytes = fileSystem.capacityBytes - fileSystem.usedBytes()
  const lsn = log.replica.setHardState({ term: 9, votedFor: 'x'.repeat(300_000) })
  for (let second = 0; second < 4; second++) {
    environment.advance(1000)
    await settled()
  }
  expect(journal.durableLsn).toBe(lsn)
})

import { expect, it } from 'vitest'
import { append, appendFlushed, openDirectory, openTestLog } from '../../../test/support/fixtures/storage.ts'
import { deferred, settled } from '../../../test/support/runtime/wait.ts'

const walLimits = { writeRateMin: 0, fileBytes: 4096 }

/** Opens a log whose last batch the write-ahead log delays, because a checkpoint is behind until `release`. */
async function openDelayed() {
  const opened = await openTestLog({ walLimits })
  const { fileSystem, directory, log } = opened
  await appendFlushed(log)
  const { promise, resolve: release } = deferred<void>()
  fileSystem.delay = async ({ kind, path }) => {
    if (kind === 'sync' && path.endsWith('.log')) await promise
  }
  while (directory.wal.delayedCounts.get('checkpoint') === 0) {
    append(log)
    await settled()
  }
  return { ...opened, release }
}

it.each(['flushAll', 'rollSegment'] as const)(
  'ends a %s whose batches a truncation has dropped, although no write follows',
  async (method) => {
    const { log, release } = await openDelayed()
    let isDone = false
    void log[method]().then(() => (isDone = true))
    const truncation = log.replica.truncateTo({ ...log.replica.position(), offset: log.endOffset - 2 })
    release()
    await truncation
    await settled()
    expect(isDone).toBe(true)
  },
)

it('reports no dropped batch as durable if a log closes on a full disk during a truncation', async () => {
  const { fileSystem, directory, log } = await openTestLog()
  await appendFlushed(log)
  fileSystem.onOperation = ({ kind, path }) => (kind === 'write' && path.endsWith('.log') ? 'no-space' : null)
  append(log)
  append(log)
  await settled()
  const truncation = log.replica.truncateTo({ ...log.replica.position(), offset: 2 })
  await Promise.all([directory.close(), truncation])
  expect(log.durableEndOffset).toBe(1)
  expect((await openDirectory(fileSystem.crash())).get('t', 0)).toMatchObject({ damage: null, endOffset: 1 })
})

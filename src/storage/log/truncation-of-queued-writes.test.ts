import { expect, it } from 'vitest'
import { append, appendFlushed, openTestLog } from '../../../test/support/fixtures/storage.ts'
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

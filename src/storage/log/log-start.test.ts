import { expect, it } from 'vitest'
import { ReplicaGroup } from '../../../test/support/fixtures/replica-group.ts'
import { append, appendFlushed, openDirectory, openTestLog } from '../../../test/support/fixtures/storage.ts'
import { settled, until } from '../../../test/support/runtime/wait.ts'
import { JOURNAL_NAME } from '../files/file-names.ts'

it('deletes a segment only after the new log start offset is durable', async () => {
  const group = await ReplicaGroup.open(['1'], [], { segmentBytesMax: 200, fileDeleteDelayMs: 0 })
  const [replica] = group.replicas
  await group.elect(replica!)
  for (let index = 0; index < 20; index++) group.produce(replica!, `value ${index}`)
  await group.settle()
  const { log } = replica!.partition!
  let completeFirstSync = (): void => {}
  let syncCount = 0
  replica!.fileSystem.delay = ({ kind, path }) => {
    if (kind !== 'sync' || !path.endsWith(JOURNAL_NAME)) return Promise.resolve()
    return new Promise((resolve) => {
      if (syncCount++ === 0) completeFirstSync = resolve
    })
  }
  const moved = log.advanceStartTo(5)
  await group.settle()
  void log.advanceStartTo(15)
  completeFirstSync()
  await moved
  expect(log.batches.segments.list[0]!.baseOffset).toBeLessThanOrEqual(5)
})

const WRITTEN_MS = 1_700_000_000_000

/**
 * A follower that was reset to offset 16, within the batch from 15 to 17, and has no disk space for that
 * batch.
 */
async function fullWithinBatch(failing: 'open' | 'write') {
  const opened = await openTestLog({ config: { retentionMs: 1000 } })
  const { log, fileSystem } = opened
  await log.replica.resetTo({ term: 1, minor: 0, startOffset: 0, voters: ['1', '2'], oldVoters: null }, 16)
  fileSystem.onOperation = ({ kind, path }) => (kind === failing && path.endsWith('.log') ? 'no-space' : null)
  append(log, { baseOffset: 15, records: 3, timestamp: WRITTEN_MS })
  await until(() => log.appendRejection() === 'full')
  expect([log.startOffset, log.durableEndOffset]).toEqual([16, 15])
  return opened
}

it.each([
  ['retained', 0],
  ['expired', 5000],
])('retention does not wait for a log whose first batch cannot be written: %s', async (_name, ageMs) => {
  const { log } = await fullWithinBatch('write')
  expect(await Promise.race([log.applyRetention(WRITTEN_MS + ageMs, 16), settled()])).toBe(0)
})

it.each(['open', 'write'] as const)(
  'a log that stops before its first batch is stored reopens empty at its start: failed %s',
  async (failing) => {
    for (const stop of ['crash', 'kill', 'close'] as const) {
      const { directory, fileSystem } = await fullWithinBatch(failing)
      if (stop === 'close') await directory.close()
      const disk = stop === 'crash' ? fileSystem.crash() : fileSystem.kill()
      const log = (await openDirectory(disk)).get('t', 0)!
      expect([log.damage, log.startOffset, log.endOffset]).toEqual([null, 16, 16])
      await appendFlushed(log, 1, { baseOffset: 15, records: 3 })
      const restarted = (await openDirectory(disk.crash())).get('t', 0)!
      expect([restarted.damage, restarted.startOffset, restarted.endOffset]).toEqual([null, 16, 18])
    }
  },
)

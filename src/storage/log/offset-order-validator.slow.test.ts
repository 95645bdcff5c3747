import { describe, expect, it } from 'vitest'
import {
  type CompactedLog,
  flush,
  openCompacted,
  persistProgress,
} from '../../../test/support/fixtures/compacted-log.ts'
import { appendKeyed, compact, readCommitted } from '../../../test/support/fixtures/compaction.ts'
import {
  appendFlushed,
  openDirectory,
  openTestLog,
  readBytes,
} from '../../../test/support/fixtures/storage.ts'
import { batchBaseOffset, batchBytes } from '../../protocol/record-batch.ts'
import { planLossyRepairs } from '../inspection/lossy-repair.ts'
import { LogScrubber, type SegmentCorruption } from '../recovery/log-scrubber.ts'

const RECORDS = 3
const BATCHES = 10

/** A log of several segments, in which one bit of a base offset in the second segment is flipped. */
async function corruptLog(batch: number, bit: number, mayHaveGaps: boolean, batchCount: number) {
  const opened: CompactedLog = await openCompacted()
  const { log, producers, fileSystem } = opened
  for (let index = 0; index < batchCount; index++) {
    const records = Array.from({ length: RECORDS }, (_, at) => ({ key: `k${index}-${at}`, value: 'v' }))
    appendKeyed(log, producers, records)
  }
  await flush(opened)
  await log.rollSegment()
  if (mayHaveGaps) await log.batches.context.journal.durable(log.batches.allowGaps())
  const segment = log.batches.segments.list[1]!
  const bytes = fileSystem.peek(segment.logPath)
  expect(segment.endOffset - segment.baseOffset).toBe(4 * RECORDS)
  const at = batch * batchBytes(bytes, 0) + 7 - (bit >> 3)
  fileSystem.poke(segment.logPath, at, Buffer.from([bytes[at]! ^ (1 << (bit & 7))]))
  return { ...opened, segment, offset: segment.baseOffset + batch * RECORDS }
}

describe.each([0, 1, 2, 3, 4, 20, 55, 63])('a flip of bit %i in a base offset', (bit) => {
  async function* corruptLogs(batchCount = BATCHES) {
    for (const mayHaveGaps of [false, true])
      for (const batch of [0, 1, 2, 3]) yield await corruptLog(batch, bit, mayHaveGaps, batchCount)
  }

  it('fails a replay', async () => {
    for await (const { log } of corruptLogs())
      await expect(log.forEachBatchFrom(0, () => {})).rejects.toMatchObject({ kind: 'corrupt' })
  })

  it('fails a lookup by timestamp', async () => {
    for (const batch of [0, 1, 2]) {
      const { log, fileSystem } = await openTestLog()
      for (const timestamp of [0, 10, 20]) await appendFlushed(log, 1, { records: RECORDS, timestamp })
      const bytes = fileSystem.peek(log.segmentPathOf(0))
      const at = batch * batchBytes(bytes, 0) + 7 - (bit >> 3)
      fileSystem.poke(log.segmentPathOf(0), at, Buffer.of(bytes[at]! ^ (1 << (bit & 7))))
      await expect(log.offsetForTimestamp(10 * batch, log.endOffset)).rejects.toMatchObject({
        kind: 'corrupt',
      })
    }
  })

  it('fails a compaction', async () => {
    for await (const opened of corruptLogs())
      await expect(compact(opened.log, opened.producers, persistProgress(opened))).rejects.toMatchObject({
        kind: 'corrupt',
      })
  })

  it('is not mistaken for a torn write after a crash', async () => {
    // Recovery scans the newest segment that has records, and all of it if its index is missing.
    for await (const { fileSystem, segment, offset } of corruptLogs(8)) {
      await fileSystem.unlink(`${segment.path}.index`)
      const log = (await openDirectory(fileSystem.kill())).get('t', 0)!
      expect(log.damage).toMatchObject({ kind: 'corrupt' })
      expect(log.endOffset).toBe(offset)
      expect(log.replica.claim?.offset).toBe(segment.endOffset)
    }
  })

  it('loses only the affected batch when the operator accepts the loss', async () => {
    for await (const { fileSystem, directory, offset } of corruptLogs()) {
      await directory.close()
      for (const loss of await planLossyRepairs(fileSystem, '/data')) await loss.accept()
      const records = await readCommitted((await openCompacted(fileSystem)).log)
      const offsets = Array.from({ length: BATCHES * RECORDS }, (_, index) => index)
      offsets.splice(offset, RECORDS)
      expect(records.map((record) => record.offset)).toEqual(offsets)
    }
  })

  it('never yields a wrong position for a truncation, or a wrong batch for a small fetch', async () => {
    for await (const { fileSystem, directory } of corruptLogs()) {
      await directory.close()
      const { log } = await openCompacted(fileSystem)
      const segment = log.batches.segments.list[1]!
      for (const index of [1, 2, 3]) {
        const offset = segment.baseOffset + index * RECORDS
        const position = await log.batches.reader.batchPosition(segment, offset).catch(({ kind }) => kind)
        expect(['corrupt', (index * segment.byteLength) / 4]).toContain(position)
        const served = await readBytes(log, offset, 1).then(
          ({ bytes }) => batchBaseOffset(bytes, 0),
          ({ kind }) => kind,
        )
        expect(['corrupt', offset]).toContain(served)
      }
    }
  })

  it('of a swap file deletes no later segment', async () => {
    const { fileSystem, log, segment } = await corruptLog(3, bit, true, BATCHES)
    await fileSystem.rename(segment.logPath, `${segment.logPath}.swap`)
    const disk = fileSystem.kill()
    await openDirectory(disk)
    for (const { logPath } of log.batches.segments.list) expect(await disk.stat(logPath)).not.toBeNull()
  })

  it("is found by a scrub, which marks the batch's true offsets as corrupt", async () => {
    for await (const { log, segment, offset } of corruptLogs()) {
      const scrub = new LogScrubber(log)
      const cursor = scrub.createCursor(segment)
      const found: SegmentCorruption[] = []
      while ((await scrub.scrubNext(cursor, (corruption) => found.push(corruption))) > 0);
      expect(found).toHaveLength(1)
      expect(found[0]!.baseOffset).toBeLessThanOrEqual(offset)
      expect(found[0]!.endOffset).toBeGreaterThanOrEqual(offset + RECORDS)
    }
  })
})

it('recovery does not apply a pending truncation at a batch whose offset is too high', async () => {
  const { log, fileSystem, segment } = await corruptLog(1, 4, false, 8)
  const bytes = fileSystem.peek(segment.logPath)
  await fileSystem.unlink(`${segment.path}.index`)
  // The process ends after the truncation was journaled, and before the files were changed.
  const { context, group } = log.batches
  const keep = { ...log.marks.last(), offset: 21 }
  const truncation = { ref: group.ref, keep, append: [], truncatesBatches: true, keepsClaim: false }
  await context.journal.durable(context.journal.append({ type: 'marks', ...truncation }))
  const disk = fileSystem.kill()
  expect((await openDirectory(disk)).get('t', 0)!.damage).toMatchObject({ kind: 'corrupt' })
  expect(disk.peek(segment.logPath)).toEqual(bytes)
})

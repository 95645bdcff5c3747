import { expect, test } from 'vitest'
import { recordingLogger } from '../../../test/support/fakes/recording-logger.ts'
import {
  append,
  baseOffsets,
  openDirectory,
  openTestLog,
  readAll,
} from '../../../test/support/fixtures/storage.ts'
import { settled, until } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'

/** A log with three committed batches of 100 KB on a disk that has 20 KB left. */
async function nearlyFull(segmentBytesMax = 1 << 30) {
  const environment = new ManualEnvironment()
  const { logger, lines } = recordingLogger('info')
  const opened = await openTestLog({ environment, logger, config: { retentionMs: 1000, segmentBytesMax } })
  const { log, fileSystem } = opened
  const write = (): Buffer => append(log, { valueBytes: 100_000, timestamp: environment.wallMs() })
  for (let count = 0; count < 3; count++) write()
  await log.flushAll()
  log.highWatermark = 3
  fileSystem.capacityBytes = fileSystem.usedBytes() + 20_000
  const advanceSeconds = async (seconds: number): Promise<void> => {
    for (let count = 0; count < seconds; count++) {
      environment.advance(1000)
      await settled()
    }
  }
  return { ...opened, environment, lines, write, advanceSeconds }
}

test.each([
  ['retention', 1 << 30],
  ['DeleteRecords', 1 << 30],
  ['retention', 450_000],
])('%s frees an active segment with waiting writes (segment size %d)', async (trigger, segmentBytesMax) => {
  const { log, fileSystem, environment, lines, write, advanceSeconds } = await nearlyFull(segmentBytesMax)
  const waiting = Buffer.concat([write(), write()])
  await until(() => log.appendRejection() === 'full')
  await advanceSeconds(2)
  expect(
    await (trigger === 'retention' ? log.applyRetention(environment.wallMs()) : log.advanceStartTo(3)),
  ).toBe(1)
  expect(lines.join()).toContain('released an active segment')
  await advanceSeconds(3)
  expect([log.appendRejection(), log.startOffset, log.durableEndOffset]).toEqual([null, 3, 5])
  expect((await readAll(log)).equals(waiting)).toBe(true)
  const restarted = (await openDirectory(fileSystem.crash())).get('t', 0)!
  expect([restarted.damage, baseOffsets(await readAll(restarted))]).toEqual([null, [3, 4]])
})

test('a power failure before the waiting write leaves an empty, intact log', async () => {
  const { log, fileSystem, write } = await nearlyFull()
  write()
  await until(() => log.appendRejection() === 'full')
  await log.advanceStartTo(3)
  const restarted = (await openDirectory(fileSystem.crash())).get('t', 0)!
  expect([restarted.damage, restarted.startOffset, restarted.endOffset]).toEqual([null, 3, 3])
})

test('with little disk space, DeleteRecords frees an idle active segment or logs why it cannot', async () => {
  const { log, fileSystem, lines, advanceSeconds } = await nearlyFull()
  fileSystem.foreignBytes = 1_000_000
  fileSystem.capacityBytes += 1_000_000
  await advanceSeconds(5)
  expect([await log.advanceStartTo(2), await log.advanceStartTo(2)]).toEqual([0, 0])
  expect(lines.filter((line) => line.includes('deleted records still use disk space'))).toHaveLength(1)
  const usedBytes = fileSystem.usedBytes()
  expect(await log.advanceStartTo(3)).toBe(1)
  await advanceSeconds(1)
  expect(usedBytes - fileSystem.usedBytes()).toBeGreaterThan(290_000)
})

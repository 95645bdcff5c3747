import assert from 'node:assert/strict'
import { createProducerHooks } from '../../../../src/broker/partition/producer-state-log-hooks.ts'
import { MemoryFileSystem } from '../../../../src/storage/files/memory-file-system.ts'
import { appendKeyed, compact, readCommitted } from '../../../support/fixtures/compaction.ts'
import { openAsLeader, openDirectory } from '../../../support/fixtures/storage.ts'
import type { Trial } from './fault-scenario.ts'

const KEYS = 40

/** Checks that compaction distinguishes keys that differ in one byte at any position. */
export const similarKeys: Trial = {
  name: 'keys that differ in one byte',
  async run() {
    const { producers, hooks } = createProducerHooks()
    const config = {
      segmentBytesMax: 400,
      indexIntervalBytes: 100,
      fileDeleteDelayMs: 10,
      hasDeletePolicy: false,
    }
    const directory = await openDirectory(new MemoryFileSystem(), { config, hooksOf: () => hooks })
    const log = await openAsLeader(directory)
    const keys = Array.from(
      { length: KEYS },
      (_, position) => `${'k'.repeat(position)}x${'k'.repeat(KEYS - position)}`,
    )
    for (const key of keys) appendKeyed(log, producers, [{ key, value: key }])
    for (let other = 0; other < 20; other++)
      appendKeyed(log, producers, [{ key: `o${other}`, value: 'v'.repeat(50) }])
    await log.flushAll()
    log.highWatermark = log.endOffset
    await compact(log, producers)
    const remaining = new Set((await readCommitted(log)).map(({ value }) => value))
    for (const key of keys) assert(remaining.has(key), `the record of ${key} is missing`)
    return KEYS
  },
}

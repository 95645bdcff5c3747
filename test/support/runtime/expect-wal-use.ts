import { afterAll, afterEach, expect } from 'vitest'
import { openedDirectories } from '../fixtures/storage.ts'

/* A setup file. It fails a test file in which no test leaves a data directory with a write-ahead log to replay. */

let hasUsedWal = false

afterEach(() => {
  if (openedDirectories.splice(0).some(({ wal }) => wal.byteLength > 0)) hasUsedWal = true
})

afterAll(() => expect(hasUsedWal, 'no test in this file used the write-ahead log').toBe(true))

import { fdatasyncSync, writeSync } from 'node:fs'
import { open, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { uniqueName } from '../../test/support/data/unique-names.ts'

/**
 * Size of the file on which fsync latency is measured. It is set in advance, as for a preallocated log
 * segment.
 */
const FILE_BYTES = 64 * 1024 * 1024

/** Returns the latency in ms of each of `tries` appends followed by fdatasync. */
export async function measureSyncLatencies(
  directory: string,
  recordBytes: number,
  tries: number,
): Promise<number[]> {
  const path = join(directory, uniqueName('device'))
  const file = await open(path, 'w')
  try {
    await file.truncate(FILE_BYTES)
    const bytes = Buffer.alloc(recordBytes, 1)
    const times: number[] = []
    for (let index = 0; index < tries; index++) {
      const startMs = performance.now()
      writeSync(file.fd, bytes, 0, recordBytes, index * recordBytes)
      fdatasyncSync(file.fd)
      times.push(performance.now() - startMs)
    }
    return times
  } finally {
    await file.close()
    await rm(path)
  }
}

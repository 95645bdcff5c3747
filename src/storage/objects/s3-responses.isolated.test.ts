import { Readable } from 'node:stream'
import { expect, it } from 'vitest'
import { liveBytes } from '../../../test/support/runtime/live-bytes.ts'
import { nextTurn } from '../../../test/support/runtime/wait.ts'
import { LISTING_BYTES_MAX, readDocument } from './s3-responses.ts'

it('retains no buffer for each piece of a document', async () => {
  async function* pieces() {
    const before = liveBytes()
    for (let count = 0; count < 50_000; count++) yield Buffer.alloc(1, 'x')
    await nextTurn()
    expect(liveBytes() - before).toBeLessThan(3_000_000)
  }
  expect(String(await readDocument(Readable.from(pieces()), LISTING_BYTES_MAX))).toBe('x'.repeat(50_000))
})

import { expect, it } from 'vitest'
import { encodeBatch, type RecordHeader } from '../../protocol/records.ts'
import { buildRecordPage } from './record-page.ts'

function compressed(value: Buffer, headers: readonly RecordHeader[] = []): Buffer {
  const records = [Buffer.from('small'), value].map((recordValue) => ({
    timestamp: 0,
    key: null,
    value: recordValue,
    headers: recordValue === value ? headers : [],
  }))
  return encodeBatch({ records, compression: 'gzip' })
}

function read(bytes: Buffer, offset: number, recordsMax: number) {
  return buildRecordPage(
    [{ topic: 't', partition: 0, bytes, aborted: null }],
    new Map([[0, offset]]),
    recordsMax,
  )
}

it('a page neither decodes the batches after its end nor retains a decompressed batch', async () => {
  const batch = compressed(Buffer.alloc(1_000_000, 'x'))
  const corrupt = Buffer.from(batch).fill(0, batch.length - 8)
  const { records, next } = await read(Buffer.concat([batch, corrupt]), 0, 1)
  expect(next.get(0)).toBe(1)
  expect(records[0]!.value!.buffer.byteLength).toBeLessThan(100_000)
})

it.each([
  ['control characters', () => compressed(Buffer.alloc(2_000_000))],
  ['headers', () => compressed(Buffer.alloc(0), Array(150_000).fill({ key: '', value: null }))],
])('a small batch whose record is huge as JSON because of its %s ends the page', async (_, batchOf) => {
  const batch = batchOf()
  expect((await read(batch, 0, 10)).next.get(0)).toBe(1)
  await expect(read(batch, 1, 10)).rejects.toMatchObject({ response: { status: 422 } })
})

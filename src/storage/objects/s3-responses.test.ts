import { Readable } from 'node:stream'
import { expect, it } from 'vitest'
import { extractObjects, readDocument } from './s3-responses.ts'

it('rejects a response that would take long to parse', async () => {
  const elements = Buffer.from('<a/>'.repeat(10_000))
  const listing = (count: number) =>
    Buffer.from('<Contents><Key>a</Key><Size>1</Size></Contents>\n    '.repeat(count))
  await expect(readDocument(Readable.from([elements]))).rejects.toThrow('exceeds')
  expect(() => extractObjects(elements, '')).toThrow('without its objects')
  expect(extractObjects(listing(10_000), '').objects).toHaveLength(10_000)
  expect(() => extractObjects(listing(10_001), '')).toThrow('10000 objects')
})

it('limits the escaped characters in all keys of a page', () => {
  const listing = (count: number) =>
    Buffer.from(`<Contents><Key>${'&amp;'.repeat(count)}</Key><Size>1</Size></Contents>`.repeat(1_000))
  expect(extractObjects(listing(30), '').objects[0]!.key).toBe('&'.repeat(30))
  expect(() => extractObjects(listing(31), '')).toThrow('escaped characters')
})

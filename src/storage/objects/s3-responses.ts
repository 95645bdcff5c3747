import type { Readable } from 'node:stream'
import { finished } from 'node:stream/promises'
import type { GetObjectCommandOutput } from '@aws-sdk/client-s3'
import { ByteCollector } from '../../base/byte-collector.ts'
import type { Environment } from '../../base/environment.ts'
import { freeBuffer } from '../../base/free-buffer.ts'
import { readBuffer, type StoredObject } from './object-store.ts'

/** A listing of 1,000 keys with the maximum length needs about 1.4 MB. */
export const LISTING_BYTES_MAX = 2 * 1024 * 1024
/** S3 returns at most 1,000 objects per page, and some compatible services a few thousand. */
const LISTED_OBJECTS_MAX = 10_000
/** The limit for a document that the AWS SDK parses, which it does in one step. */
const DOCUMENT_BYTES_MAX = 32 * 1024
/** Decoding this many XML entities takes about 15 ms. */
const ENTITIES_PER_PAGE_MAX = 30_000
const ENTITIES: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" }

/** Reads an XML response. @throws Error if it is too large */
export async function readDocument(body: Readable, bytesMax = DOCUMENT_BYTES_MAX): Promise<Buffer> {
  const document = new ByteCollector()
  let byteLength = 0
  for await (const chunk of body as AsyncIterable<Buffer>) {
    byteLength += chunk.length
    if (byteLength > bytesMax) throw new Error(`the response exceeds ${bytesMax} bytes`)
    document.add(chunk)
  }
  return document.bytes
}

/** Reads the response to a ranged GET into one buffer. @throws Error unless it has exactly the requested bytes */
export async function readRange(
  { Body, ContentRange, ContentLength }: GetObjectCommandOutput,
  position: number,
  byteLength: number,
  spare: Buffer | undefined,
  environment: Environment,
): Promise<Buffer> {
  const body = Body as Readable
  // A server may omit Content-Range if the range covers the whole object.
  const [, start = 0, size = ContentLength] =
    /^bytes (\d+)-\d+\/(\d+)$/.exec(ContentRange ?? '')?.map(Number) ?? []
  const expected = Math.min(byteLength, (size ?? 0) - position)
  if (start !== position || size === undefined || expected < 0 || (ContentLength ?? expected) !== expected) {
    body.destroy()
    throw new Error('the server ignored the Range header')
  }
  const bytes = readBuffer(expected, spare)
  let count = 0
  // An async iterator would concatenate chunks.
  body.on('data', (chunk: Buffer) => {
    if (count + chunk.length > expected)
      body.destroy(new Error('the server returned more than the requested range'))
    else count += chunk.copy(bytes, count)
    freeBuffer(chunk)
    // Node.js would otherwise read up to 2 MiB from each download in one event loop iteration.
    body.pause()
    environment.defer(() => body.resume())
  })
  // The HTTP parser, an earlier listener, has copied the body out of each chunk of the socket.
  const socket = (body as { socket?: Readable }).socket?.on('data', freeBuffer)
  await finished(body.once('end', () => socket?.off('data', freeBuffer)))
  if (count !== expected) throw new Error(`the server did not return the requested ${expected} bytes`)
  return bytes
}

/**
 * Removes the objects from a ListObjectsV2 document, and returns them without `prefix`. The AWS SDK parses only the
 * rest, because a full page would block the event loop. The keys are copies, so they do not retain the document.
 */
export function extractObjects(document: Buffer, prefix: string): { objects: StoredObject[]; rest: Buffer } {
  const [head, ...entries] = document.toString().split('<Contents>', LISTED_OBJECTS_MAX + 2)
  if (entries.length > LISTED_OBJECTS_MAX)
    throw new Error(`a page of the listing exceeds ${LISTED_OBJECTS_MAX} objects`)
  let rest = head!
  let entityCount = 0
  const objects = entries.map((entry) => {
    const [fields, after] = entry.split('</Contents>', 2)
    const [, key] = /<Key>([^<]+)<\/Key>/.exec(fields!) ?? []
    const [, size] = /<Size>(\d{1,15})<\/Size>/.exec(fields!) ?? []
    if (key === undefined || size === undefined || after === undefined)
      throw new Error('the server returned an invalid listing')
    rest += after.trim()
    entityCount += key.split('&', ENTITIES_PER_PAGE_MAX + 2).length - 1
    if (entityCount > ENTITIES_PER_PAGE_MAX)
      throw new Error(`the keys in a page of the listing exceed ${ENTITIES_PER_PAGE_MAX} escaped characters`)
    const text = key.replace(/&(#?)(\w{1,8});/g, (entity, isNumeric, name) =>
      isNumeric ? String.fromCodePoint(Number(`0${name}`)) : (ENTITIES[name] ?? entity),
    )
    return { key: Buffer.from(text.slice(prefix.length)).toString(), byteLength: Number(size) }
  })
  if (rest.length > DOCUMENT_BYTES_MAX)
    throw new Error(`the response exceeds ${DOCUMENT_BYTES_MAX} bytes without its objects`)
  return { objects, rest: Buffer.from(rest) }
}

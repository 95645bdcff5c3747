import { hash } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { ObjectEncoder } from '../../src/broker/archive/archive-object.ts'
import { encodeBatch } from '../../src/protocol/records.ts'
import { formatFileOffset } from '../../src/storage/files/file-names.ts'

const PAGE_OBJECTS = 1000
const FOLDER = /^[\w-]+\/[\w-]+\/\d+\/[0-9a-f]+\//
/** The fields that AWS lists for each object, in addition to its key and size. */
const OTHER_FIELDS = `<LastModified>2026-01-01T00:00:00.000Z</LastModified><ETag>&quot;${'0'.repeat(32)}&quot;</ETag><StorageClass>STANDARD</StorageClass>`

/** A minimal S3 server in this process. It can present an archive as one object per record, without storing them. */
export class SyntheticBucket {
  /** If above 0, each folder of the archive appears to hold this many objects, with one record each. */
  objectsPerFolder = 0
  readonly #timestampMs: number
  readonly #objects = new Map<string, Buffer>()
  readonly #server = createServer((request, response) => {
    this.#serve(request, response).catch(() => response.destroy())
  })

  private constructor(timestampMs: number) {
    this.#timestampMs = timestampMs
  }

  /** `timestampMs` is the time of all generated records. */
  static async start(timestampMs: number): Promise<SyntheticBucket> {
    const bucket = new SyntheticBucket(timestampMs)
    await once(bucket.#server.listen(0, '127.0.0.1'), 'listening')
    return bucket
  }

  get url(): string {
    return `s3://bucket?endpoint=http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  close(): void {
    this.#server.close().closeAllConnections()
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<unknown> {
    const { pathname, searchParams } = new URL(request.url!, 'http://host')
    const key = pathname.slice('/bucket/'.length)
    if (key === '')
      return response.end(
        this.#list(searchParams.get('prefix') ?? '', Number(searchParams.get('continuation-token'))),
      )
    if (request.method === 'PUT') {
      const content = await buffer(request)
      if (request.headers['if-match'] !== this.#etagOf(key)) return response.writeHead(412).end()
      this.#objects.set(key, content)
      return response.end()
    }
    if (request.method === 'DELETE') return response.writeHead(this.#objects.delete(key) ? 204 : 404).end()
    const content = this.#isGenerated(key) ? this.#generate(key) : this.#objects.get(key)
    if (content === undefined) return response.writeHead(404).end()
    const [first, last] = request.headers.range!.match(/\d+/g)!.map(Number) as [number, number]
    const bytes = content.subarray(first, last + 1)
    const range = `bytes ${first}-${first + bytes.length - 1}/${content.length}`
    return response.writeHead(206, { 'content-range': range, etag: this.#etagOf(key) ?? '' }).end(bytes)
  }

  #etagOf(key: string): string | undefined {
    const content = this.#objects.get(key)
    return content && `"${hash('md5', content.subarray(0, 512))}"`
  }

  #isGenerated(key: string): boolean {
    return this.objectsPerFolder > 0 && FOLDER.test(key)
  }

  #generate(key: string): Buffer {
    const baseOffset = Number.parseInt(key.replace(FOLDER, ''), 10)
    const timestamp = this.#timestampMs
    const batch = encodeBatch({ baseOffset, records: [{ timestamp, key: null, value: Buffer.from('x') }] })
    const encoder = new ObjectEncoder()
    encoder.add({ batches: [batch], aborted: [], endOffset: baseOffset + 1, maxTimestamp: timestamp })
    return Buffer.concat(encoder.finish(key, 0, timestamp, 0))
  }

  #list(prefix: string, from: number): string {
    const entry = (key: string, size: number) =>
      `<Contents><Key>${key}</Key>${OTHER_FIELDS}<Size>${size}</Size></Contents>`
    const end = this.#isGenerated(prefix) ? Math.min(this.objectsPerFolder, from + PAGE_OBJECTS) : 0
    let xml = ''
    if (end > 0) {
      const size = this.#generate(`${prefix}0`).length
      for (let offset = from; offset < end; offset++)
        xml += entry(`${prefix}${formatFileOffset(offset)}.${offset === 0 ? 0 : this.#timestampMs}`, size)
    } else
      for (const key of [...this.#objects.keys()].sort())
        if (key.startsWith(prefix)) xml += entry(key, this.#objects.get(key)!.length)
    const isTruncated = end > 0 && end < this.objectsPerFolder
    if (isTruncated) xml += `<NextContinuationToken>${end}</NextContinuationToken>`
    return `<ListBucketResult><IsTruncated>${isTruncated}</IsTruncated>${xml}</ListBucketResult>`
  }
}

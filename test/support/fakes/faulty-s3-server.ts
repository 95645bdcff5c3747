import { EventEmitter, once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { sleep } from '../runtime/wait.ts'

type Reply = readonly [status: number, body: Buffer | string, headers?: Readonly<Record<string, string>>]

const BUCKET = 'archive'
const PAGE_OBJECTS = 50
/** The longest time for which a request is delayed before it takes effect. */
export const STALL_MS_MAX = 2_000
/** An outage outlasts the retries of the AWS SDK. */
const OUTAGE_MS = 1_500
/** The share of requests that get each fault. Only writes hang, and they do so after they have taken effect. */
const FAULTS = { '503': 0.05, outage: 0.002, stall: 0.03, 'lost response': 0.04, hang: 0.01 }

const urlOf = ({ url }: IncomingMessage) => new URL(url!, 'http://localhost')
const keyOf = (request: IncomingMessage) =>
  decodeURIComponent(urlOf(request).pathname.slice(`/${BUCKET}/`.length))
const failure = (status: number, code: string): Reply => [status, `<Error><Code>${code}</Code></Error>`]

/**
 * The part of S3 that an archive uses, in memory and without authentication. Emits `write` when it has received a
 * PUT or DELETE, and `written` when that has taken effect.
 */
export class FaultyS3Server extends EventEmitter {
  readonly objects = new Map<string, Buffer>()
  /** The keys of the objects that were read beyond their header. */
  readonly downloadedKeys = new Set<string>()
  /** The keys that were deleted while their upload hung, and that the client's retry has then stored again. */
  readonly revivedKeys = new Set<string>()
  readonly #hungKeys = new Set<string>()
  /** The number of requests by method and fault. */
  readonly counts = new Map<string, number>()
  readonly #server = createServer((request, response) => {
    this.#handle(request, response).catch(() => response.destroy())
  })
  readonly #random: () => number
  #isFaulty = true
  #outageEndMs = 0

  constructor(random: () => number) {
    super()
    this.#random = random
  }

  /** Resolves to the value for `remote.storage.url`. */
  async listen(host: string): Promise<string> {
    await once(this.#server.listen(0, host).unref(), 'listening')
    return `s3://${BUCKET}?endpoint=http://${host}:${(this.#server.address() as AddressInfo).port}`
  }

  /** Ends the faults, and the requests that hang. */
  heal(): void {
    this.#isFaulty = false
    this.#server.closeAllConnections()
  }

  #drawFault(): keyof typeof FAULTS | null {
    if (!this.#isFaulty) return null
    if (performance.now() < this.#outageEndMs) return '503'
    let choice = this.#random()
    for (const [fault, share] of Object.entries(FAULTS)) {
      choice -= share
      if (choice < 0) return fault as keyof typeof FAULTS
    }
    return null
  }

  async #handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const content = await buffer(request)
    const isWrite = request.method !== 'GET'
    const drawn = this.#drawFault()
    const fault = drawn === 'hang' && !isWrite ? null : drawn
    const name = `${request.method} ${fault ?? 'ok'}`
    this.counts.set(name, (this.counts.get(name) ?? 0) + 1)
    if (fault === 'outage') this.#outageEndMs = performance.now() + OUTAGE_MS
    const isRejected = fault === '503' || fault === 'outage'
    // A listener can kill the broker before the write takes effect.
    if (isWrite && !isRejected && this.emit('write')) await sleep(this.#random() * STALL_MS_MAX)
    else if (fault === 'stall') await sleep(this.#random() * STALL_MS_MAX)
    const [status, body, headers] = isRejected ? failure(503, 'SlowDown') : this.#apply(request, content)
    if (isWrite && !isRejected) this.emit('written')
    if (fault === 'hang' && request.method === 'PUT') this.#hungKeys.add(keyOf(request))
    if (fault === 'hang') return
    if (fault === 'lost response' && isWrite) return void response.destroy()
    response.writeHead(status, { ...headers, 'content-length': Buffer.byteLength(body) })
    if (fault === 'lost response') response.write(body.slice(0, body.length >> 1), () => response.destroy())
    else response.end(body)
  }

  #apply(request: IncomingMessage, content: Buffer): Reply {
    const { method, headers } = request
    const { searchParams } = urlOf(request)
    const key = keyOf(request)
    const bytes = this.objects.get(key)
    if (method === 'PUT') {
      if (bytes !== undefined && headers['if-none-match'] === '*') return failure(412, 'PreconditionFailed')
      if (bytes === undefined && this.#hungKeys.has(key)) this.revivedKeys.add(key)
      this.objects.set(key, content)
      return [200, '']
    }
    if (method === 'DELETE') {
      this.objects.delete(key)
      return [204, '']
    }
    if (key === '')
      return this.#list(searchParams.get('prefix') ?? '', searchParams.get('continuation-token') ?? '')
    if (bytes === undefined) return failure(404, 'NoSuchKey')
    const [first, last] = headers.range!.match(/\d+/g)!.map(Number) as [number, number]
    if (first >= bytes.length) return failure(416, 'InvalidRange')
    if (first > 0) this.downloadedKeys.add(key)
    const range = bytes.subarray(first, last + 1)
    return [206, range, { 'content-range': `bytes ${first}-${first + range.length - 1}/${bytes.length}` }]
  }

  #list(prefix: string, after: string): Reply {
    const keys = [...this.objects.keys()].filter((key) => key.startsWith(prefix) && key > after).sort()
    const isTruncated = keys.length > PAGE_OBJECTS
    const next = isTruncated ? `<NextContinuationToken>${keys[PAGE_OBJECTS - 1]}</NextContinuationToken>` : ''
    const contents = keys
      .slice(0, PAGE_OBJECTS)
      .map((key) => `<Contents><Key>${key}</Key><Size>${this.objects.get(key)!.length}</Size></Contents>`)
    const fields = `<IsTruncated>${isTruncated}</IsTruncated>${next}${contents.join('')}`
    return [200, `<ListBucketResult>${fields}</ListBucketResult>`]
  }
}

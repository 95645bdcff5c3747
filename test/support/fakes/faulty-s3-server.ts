import { EventEmitter, once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { sleep } from '../runtime/wait.ts'
import { readS3Request, S3Bucket, type S3Reply, type S3Request, s3Error } from './s3-bucket.ts'

const BUCKET = 'archive'
const PAGE_OBJECTS = 50
/** The longest time for which a request is delayed before it takes effect. */
export const STALL_MS_MAX = 2_000
/** An outage outlasts the retries of the AWS SDK. */
const OUTAGE_MS = 1_500
/** The share of requests that get each fault. Only writes hang, and they do so after they have taken effect. */
const FAULTS = { '503': 0.05, outage: 0.002, stall: 0.03, 'lost response': 0.04, hang: 0.01 }

/**
 * Serves an `S3Bucket` with random faults. Emits `write` when it has received a PUT or DELETE,
 * and `written` when that has taken effect.
 */
export class FaultyS3Server extends EventEmitter {
  readonly #bucket = new S3Bucket({ pageEntriesMax: PAGE_OBJECTS })
  readonly objects: ReadonlyMap<string, unknown> = this.#bucket.objects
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

  async #handle(message: IncomingMessage, response: ServerResponse): Promise<void> {
    const request = await readS3Request(message)
    const isWrite = request.method !== 'GET' && request.method !== 'HEAD'
    const drawn = this.#drawFault()
    const fault = drawn === 'hang' && !isWrite ? null : drawn
    const name = `${request.method} ${fault ?? 'ok'}`
    this.counts.set(name, (this.counts.get(name) ?? 0) + 1)
    if (fault === 'outage') this.#outageEndMs = performance.now() + OUTAGE_MS
    const isRejected = fault === '503' || fault === 'outage'
    // A listener can kill the broker before the write takes effect.
    if (isWrite && !isRejected && this.emit('write')) await sleep(this.#random() * STALL_MS_MAX)
    else if (fault === 'stall') await sleep(this.#random() * STALL_MS_MAX)
    const [status, body, headers] = isRejected ? s3Error(503, 'SlowDown') : this.#apply(request)
    if (isWrite && !isRejected) this.emit('written')
    if (fault === 'hang' && request.method === 'PUT') this.#hungKeys.add(request.key)
    if (fault === 'hang') return
    if (fault === 'lost response' && isWrite) return void response.destroy()
    response.writeHead(status, { ...headers, 'content-length': Buffer.byteLength(body) })
    if (fault === 'lost response') response.write(body.slice(0, body.length >> 1), () => response.destroy())
    else response.end(body)
  }

  #apply(request: S3Request): S3Reply {
    const { method, key, headers } = request
    const isNew = !this.objects.has(key)
    const reply = this.#bucket.apply(request)
    if (method === 'PUT' && isNew && this.objects.has(key) && this.#hungKeys.has(key))
      this.revivedKeys.add(key)
    if (reply[0] === 206 && !headers.range!.startsWith('bytes=0-')) this.downloadedKeys.add(key)
    return reply
  }
}

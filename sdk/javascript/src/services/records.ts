import { InvalidRequestError } from '../errors.ts'
import type { Receipt } from '../generated/models.ts'
import { lossOf } from '../json.ts'
import { scopedKey, toJson } from '../transport/encoding.ts'
import { type IdempotencyOption, type Key, keyText, rejectUnknownOptions } from '../transport/options.ts'
import type { Transport } from '../transport/transport.ts'

/** The key and headers of a record. */
export interface RecordOptions {
  /** Records with the same key go to the same partition. */
  readonly key?: Key | ArrayBufferView | ArrayBuffer | null | undefined
  readonly headers?:
    | Readonly<Record<string, Key | ArrayBufferView | ArrayBuffer | null | undefined>>
    | undefined
}

/** Publishes records. To consume them, or for high throughput, use a Kafka client. */
export class Records {
  readonly #transport: Transport

  constructor(transport: Transport) {
    this.#transport = transport
  }

  /**
   * Stores one record once, and resolves when it is durable. A string or bytes are stored as they are, `null` is a
   * tombstone, and any other value becomes JSON.
   */
  async publish(
    topic: string,
    value: unknown,
    options: RecordOptions & IdempotencyOption = {},
  ): Promise<Receipt> {
    rejectUnknownOptions(options, ['key', 'headers', 'idempotencyKey'])
    const body = encodeRecord(value instanceof Blob ? await value.arrayBuffer() : value, options)
    const input = { path: { topic }, body }
    const policy = { idempotencyKey: scopedKey('record', topic, options.idempotencyKey) }
    return (await this.#transport.call('post', '/v1/topics/{topic}/records', input, policy)).records[0]!
  }
}

/** Serializes a record for the HTTP API. */
export function encodeRecord(value: unknown, { key = null, headers = {} }: RecordOptions): string {
  if (value === undefined) throw new InvalidRequestError('the record has no value: pass null for a tombstone')
  if (typeof headers !== 'object' || headers === null || Array.isArray(headers) || lossOf(headers))
    throw new InvalidRequestError("headers must be an object such as { source: 'shop' }")
  const isJson =
    value !== null && typeof value !== 'string' && !ArrayBuffer.isView(value) && !isArrayBuffer(value)
  const content = isJson ? `{"json":${toJson('the value', value, false)}}` : encodeContent('the value', value)
  const pairs = Object.entries(headers)
    .filter(([, text]) => text !== undefined)
    .map(
      ([name, text]) =>
        `{"key":${encodeContent('the name of a header', name)},"value":${encodeContent(`header ${name}`, text)}}`,
    )
  return `{"key":${encodeContent('the key', key)},"value":${content},"headers":[${pairs.join()}]}`
}

/** Also recognizes a shared buffer, and one of another realm. */
function isArrayBuffer(value: unknown): value is ArrayBuffer {
  return Object.prototype.toString.call(value).endsWith('ArrayBuffer]')
}

function encodeContent(subject: string, content: unknown): string {
  if (isArrayBuffer(content)) return encodeContent(subject, new Uint8Array(content))
  if (ArrayBuffer.isView(content))
    return `{"base64":"${Buffer.from(content.buffer, content.byteOffset, content.byteLength).toString('base64')}"}`
  const text = keyText(content)
  if (typeof text === 'string' && /\p{Surrogate}/u.test(text))
    throw new InvalidRequestError(`${subject} has an unpaired surrogate: use valid Unicode, or bytes`)
  if (text === null || typeof text === 'string') return JSON.stringify(text)
  throw new InvalidRequestError(`${subject} must be a string, an integer, bytes or null; got ${typeof text}`)
}

import { InvalidRequestError } from '../errors.ts'
import type { Receipt } from '../generated/models.ts'
import { scopedKey, toJson } from '../transport/encoding.ts'
import { type IdempotencyOption, type Key, keyText, rejectUnknownOptions } from '../transport/options.ts'
import type { Transport } from '../transport/transport.ts'

/** The key and headers of a record. */
export interface RecordOptions {
  /** Records with the same key go to the same partition. */
  readonly key?: Key | Uint8Array | null | undefined
  readonly headers?: Readonly<Record<string, Key | Uint8Array | null | undefined>> | undefined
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
    const input = { path: { topic }, body: encodeRecord(value, options) }
    const policy = { idempotencyKey: scopedKey('record', topic, options.idempotencyKey) }
    return (await this.#transport.call('post', '/v1/topics/{topic}/records', input, policy)).records[0]!
  }
}

/** Serializes a record for the HTTP API. */
export function encodeRecord(value: unknown, { key = null, headers = {} }: RecordOptions): string {
  if (value === undefined) throw new InvalidRequestError('the record has no value: pass null for a tombstone')
  if (typeof headers !== 'object' || headers === null || Symbol.iterator in headers)
    throw new InvalidRequestError("headers must be an object such as { source: 'shop' }")
  const isJson = value !== null && typeof value !== 'string' && !ArrayBuffer.isView(value)
  const content = isJson ? `{"json":${toJson('the value', value)}}` : encodeContent('the value', value)
  const pairs = Object.entries(headers)
    .filter(([, text]) => text !== undefined)
    .map(([name, text]) => `{"key":${JSON.stringify(name)},"value":${encodeContent(`header ${name}`, text)}}`)
  return `{"key":${encodeContent('the key', key)},"value":${content},"headers":[${pairs.join()}]}`
}

function encodeContent(subject: string, content: unknown): string {
  if (ArrayBuffer.isView(content))
    return `{"base64":"${Buffer.from(content.buffer, content.byteOffset, content.byteLength).toString('base64')}"}`
  const text = keyText(content)
  if (text === null || typeof text === 'string') return JSON.stringify(text)
  throw new InvalidRequestError(`${subject} must be a string, an integer, bytes or null; got ${typeof text}`)
}

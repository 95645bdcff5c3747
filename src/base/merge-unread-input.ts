import type { Readable } from 'node:stream'
import { ByteCollector } from './byte-collector.ts'

/**
 * Makes a paused stream collect its input in one buffer. Its high-water mark counts only bytes, so one-byte TCP
 * segments or TLS records would take 200 times that memory. The stream must be read through `data` events.
 */
export function mergeUnreadInput(stream: Readable): void {
  const push = stream.push.bind(stream)
  let merged: ByteCollector | null = null
  const flush = (): void => {
    const bytes = merged?.bytes
    merged = null
    if (bytes !== undefined) push(bytes)
  }
  stream.push = (chunk: Buffer | null): boolean => {
    if (chunk === null || stream.readableLength === 0) {
      flush()
      return push(chunk)
    }
    if (merged === null) {
      merged = new ByteCollector()
      // This listener is the last, so the reader has already received the earlier chunk.
      stream.once('data', flush)
    }
    merged.add(chunk)
    return stream.readableLength + merged.bytes.length < stream.readableHighWaterMark
  }
}

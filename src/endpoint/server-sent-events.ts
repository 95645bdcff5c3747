import { Readable } from 'node:stream'
import type { HttpResponse } from './http-route.ts'

/**
 * A server-sent event. A reconnecting client sends the last `id` that it received in the Last-Event-ID
 * header.
 */
export interface ServerSentEvent {
  readonly id: string
  readonly data: object
}

/**
 * Creates a response that streams server-sent events, pulling them only as fast as the client reads. A null
 * event sends a keep-alive comment. If `events` throws, the connection closes and the client reconnects.
 */
export function eventStreamResponse(events: AsyncIterable<ServerSentEvent | null>): HttpResponse<string> {
  return {
    status: 200,
    contentType: 'text/event-stream',
    headers: { 'cache-control': 'no-store', 'x-accel-buffering': 'no' },
    body: Readable.from(encodeEvents(events), { objectMode: false }),
  }
}

async function* encodeEvents(events: AsyncIterable<ServerSentEvent | null>): AsyncGenerator<string> {
  for await (const event of events)
    yield event === null ? ':\n\n' : `id: ${event.id}\ndata: ${JSON.stringify(event.data)}\n\n`
}

import { once } from 'node:events'
import { WebSocket } from 'ws'

interface CallResponse {
  readonly status: number
  readonly headers: Record<string, string>
  readonly text: string
}

/** Opens the WebSocket of an HTTP listener, with a client that shares no code with the SDK. Each call is one message. */
export async function openCallSocket(httpUrl: string, headers: Record<string, string> = {}) {
  const webSocket = new WebSocket(`${httpUrl}/v1/socket`, { headers })
  await once(webSocket, 'open')
  const calls = new Map<number, (response: CallResponse) => void>()
  let lastId = 0
  let messageCount = 0
  webSocket.on('error', () => {})
  webSocket.on('message', (message: Buffer) => {
    messageCount++
    for (let rest = message; rest.length > 0; ) {
      const start = rest.indexOf('\n') + 1
      const [id, status, headers, bytes] = JSON.parse(rest.toString('utf8', 0, start))
      calls.get(id)?.({ status, headers, text: rest.toString('utf8', start, start + bytes) })
      calls.delete(id)
      rest = rest.subarray(start + bytes)
    }
  })
  return {
    webSocket,
    closed: new Promise<void>((resolve) => webSocket.once('close', () => resolve())),
    messageCount: () => messageCount,
    /** Never resolves if the connection closes first. */
    call: (method: string, url: string, body = '', callHeaders: Record<string, string> = {}) =>
      new Promise<CallResponse>((resolve) => {
        calls.set(++lastId, resolve)
        webSocket.send(
          `${JSON.stringify([lastId, method, url, callHeaders, Buffer.byteLength(body)])}\n${body}`,
        )
      }),
  }
}

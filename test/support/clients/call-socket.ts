import { once } from 'node:events'
import { type ClientOptions, WebSocket } from 'ws'

interface CallResponse {
  readonly status: number
  readonly headers: Record<string, string>
  readonly text: string
}

/** An open WebSocket of an HTTP listener. */
export type CallSocket = Awaited<ReturnType<typeof openCallSocket>>

/** Opens the WebSocket of an HTTP listener, with a client that shares no code with the SDK. */
export async function openCallSocket(
  httpUrl: string,
  headers: Record<string, string> = {},
  options: ClientOptions = {},
) {
  const webSocket = new WebSocket(`${httpUrl}/v1/socket`, { ...options, headers })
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
  const repeat = (count: number, method: string, url: string, body = '', callHeaders = {}) => {
    const entry = `${JSON.stringify([method, url, callHeaders, Buffer.byteLength(body)]).slice(1)}\n${body}`
    const ids = Array.from({ length: count }, () => ++lastId)
    webSocket.send(ids.map((id) => `[${id},${entry}`).join(''))
    return ids.map((id) => new Promise<CallResponse>((resolve) => calls.set(id, resolve)))
  }
  return {
    webSocket,
    closed: new Promise<void>((resolve) => webSocket.once('close', () => resolve())),
    messageCount: () => messageCount,
    /** Sends `count` equal calls in one message. They never resolve if the connection closes first. */
    repeat,
    /** Sends one call in a message of its own. Never resolves if the connection closes first. */
    call: (method: string, url: string, body = '', callHeaders: Record<string, string> = {}) =>
      repeat(1, method, url, body, callHeaders)[0]!,
  }
}

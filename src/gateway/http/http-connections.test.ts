import { addAbortListener, once } from 'node:events'
import { connect, Socket } from 'node:net'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { LISTENER_OPTIONS } from '../../../test/support/fixtures/http-listener-options.ts'
import { until } from '../../../test/support/runtime/wait.ts'
import { type HttpRoute, jsonResponse } from '../../endpoint/http-route.ts'
import { HttpListener } from './http-listener.ts'
import { HttpRoutes } from './http-routes.ts'

let listener: HttpListener
let waitingCount = 0
const clients: Socket[] = []

beforeEach(async () => {
  const routes = new HttpRoutes()
  routes.add(longPollRoute, {
    method: 'POST',
    path: '/',
    requires: 'authentication',
    handle: () => jsonResponse(200, {}),
  })
  routes.add({
    method: 'GET',
    path: '/',
    requires: 'authentication',
    handle: () => jsonResponse(200, {}),
  })
  listener = await HttpListener.open({
    ...LISTENER_OPTIONS,
    routes,
    connectionsMax: 4,
    isRouterPreloaded: true,
  })
})
afterEach(async () => {
  for (const client of clients.splice(0)) client.destroy()
  await until(() => waitingCount === 0)
  await listener.close(0)
})

const longPollRoute: HttpRoute = {
  method: 'GET',
  path: '/waits',
  requires: 'authentication',
  longPolls: true,
  handle: ({ aborted }) =>
    new Promise((resolve) => {
      waitingCount++
      addAbortListener(aborted, () => {
        waitingCount--
        resolve(jsonResponse(200, {}))
      })
    }),
}

/** Opens a connection and pipelines `count` GET requests on it. */
function sendGet(path: string, count = 1): Socket {
  const client = connect(listener.port, '127.0.0.1').on('error', () => {})
  clients.push(client)
  if (count > 0) client.write(`GET ${path} HTTP/1.1\r\nhost: localhost\r\n\r\n`.repeat(count))
  return client
}

async function readStatusLine(client: Socket): Promise<string> {
  const [bytes] = (await once(client, 'data')) as [Buffer]
  return bytes.toString('latin1').split('\r\n', 1)[0]!
}

describe('HTTP listener at its connection limit', () => {
  it('closes the longest-idle connection to serve a new client', async () => {
    const idle: Socket[] = []
    for (let count = 0; count < 4; count++) {
      const client = sendGet('/')
      expect(await readStatusLine(client)).toBe('HTTP/1.1 200 OK')
      idle.push(client)
    }
    // Reuse the first connection, so that the second has been idle longest.
    idle[0]!.write('GET / HTTP/1.1\r\nhost: localhost\r\n\r\n')
    await once(idle[0]!, 'data')
    const closed = once(idle[1]!, 'close')
    expect(await readStatusLine(sendGet('/'))).toBe('HTTP/1.1 200 OK')
    await closed
    expect(idle.map(({ destroyed }) => destroyed)).toEqual([false, true, false, false])
  })

  it('is not starved by clients that never finish their request bodies', async () => {
    for (let count = 0; count < 8; count++)
      sendGet('/', 0).write(
        'POST / HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: 9\r\n\r\n{',
      )
    expect(await readStatusLine(sendGet('/'))).toBe('HTTP/1.1 200 OK')
  })

  it('is not starved by clients that stay connected after a rejected long poll', async () => {
    sendGet('/waits')
    sendGet('/waits')
    await until(() => waitingCount === 2)
    for (let count = 0; count < 4; count++)
      expect(await readStatusLine(sendGet('/waits'))).toBe('HTTP/1.1 503 Service Unavailable')
    expect(await readStatusLine(sendGet('/'))).toBe('HTTP/1.1 200 OK')
    expect(waitingCount).toBe(2)
  })
})

describe('HTTP pipelining', () => {
  it('aborts all waiting requests when the client disconnects', async () => {
    for (let times = 0; times < 3; times++) {
      const client = sendGet('/waits', 2)
      await until(() => waitingCount === 2)
      client.destroy()
      await until(() => waitingCount === 0)
    }
  })

  it('serves up to 100 pipelined requests and closes the connection beyond that', async () => {
    const client = sendGet('/', 100)
    let text = ''
    client.on('data', (bytes: Buffer) => {
      text += bytes.toString('latin1')
    })
    await until(() => text.split('HTTP/1.1 200 OK').length === 101)
    const flood = sendGet('/', 1_000).resume()
    await once(flood, 'close')
  })
})

it('closes a connection at the keep-alive timeout only if it has no request in progress', async () => {
  const timers = vi.spyOn(Socket.prototype, 'setTimeout')
  onTestFinished(() => timers.mockRestore())
  const idle = sendGet('/')
  expect(String(await once(idle, 'data'))).toContain('Keep-Alive: timeout=75')
  sendGet('/waits')
  await until(() => waitingCount === 1)
  expect(timers.mock.calls).toEqual([[76_000], [76_000]])
  const accepted = timers.mock.contexts as Socket[]
  for (const socket of accepted) socket.emit('timeout')
  expect(accepted.map(({ destroyed }) => destroyed)).toEqual([true, false])
})

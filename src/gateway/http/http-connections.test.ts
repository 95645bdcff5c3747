import { once } from 'node:events'
import { connect, Socket } from 'node:net'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { until } from '../../../test/support/turns.ts'
import { systemEnvironment } from '../../base/environment.ts'
import { type HttpRoute, jsonAnswer } from '../../base/http-route.ts'
import { silentLogger } from '../../base/logger.ts'
import { OPEN_ENTRY } from '../../base/rights.ts'
import { HttpListener } from './http-listener.ts'
import { HttpRoutes } from './http-routes.ts'

let listener: HttpListener
let waitingCount = 0
const clients: Socket[] = []

beforeEach(async () => {
  const routes = new HttpRoutes()
  routes.add(waits, {
    method: 'POST',
    path: '/',
    needs: 'admission',
    handle: () => jsonAnswer(200, {}),
  })
  routes.add({
    method: 'GET',
    path: '/',
    needs: 'admission',
    handle: () => jsonAnswer(200, {}),
  })
  listener = await HttpListener.open({
    host: '127.0.0.1',
    port: 0,
    routes,
    environment: systemEnvironment,
    logger: silentLogger,
    connectionsMax: 4,
    bodyBytesMax: 1000,
    headerTimeoutMs: 10_000,
    entry: OPEN_ENTRY,
    isLoadedAtOnce: true,
  })
})
afterEach(async () => {
  for (const client of clients.splice(0)) client.destroy()
  await until(() => waitingCount === 0)
  await listener.close(0)
})

const waits: HttpRoute = {
  method: 'GET',
  path: '/waits',
  needs: 'admission',
  waits: true,
  handle: ({ aborted }) =>
    new Promise((resolve) => {
      waitingCount++
      aborted.addEventListener('abort', () => {
        waitingCount--
        resolve(jsonAnswer(200, {}))
      })
    }),
}

/** A client that has sent these requests. */
function ask(path: string, count = 1): Socket {
  const client = connect(listener.port, '127.0.0.1').on('error', () => {})
  clients.push(client)
  if (count > 0) client.write(`GET ${path} HTTP/1.1\r\nhost: localhost\r\n\r\n`.repeat(count))
  return client
}

async function answerTo(client: Socket): Promise<string> {
  const [bytes] = (await once(client, 'data')) as [Buffer]
  return bytes.toString('latin1').split('\r\n', 1)[0]!
}

describe('an HTTP port that has as many connections as it may have', () => {
  it('serves who comes, and closes the connection that has been idle for longest', async () => {
    const idle: Socket[] = []
    for (let count = 0; count < 4; count++) {
      const client = ask('/')
      expect(await answerTo(client)).toBe('HTTP/1.1 200 OK')
      idle.push(client)
    }
    // The first is used again.
    idle[0]!.write('GET / HTTP/1.1\r\nhost: localhost\r\n\r\n')
    await once(idle[0]!, 'data')
    const closed = once(idle[1]!, 'close')
    expect(await answerTo(ask('/'))).toBe('HTTP/1.1 200 OK')
    await closed
    expect(idle.map(({ destroyed }) => destroyed)).toEqual([false, true, false, false])
  })

  it('is not starved by clients that do not send the bodies they speak of', async () => {
    for (let count = 0; count < 8; count++)
      ask('/', 0).write(
        'POST / HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: 9\r\n\r\n{',
      )
    expect(await answerTo(ask('/'))).toBe('HTTP/1.1 200 OK')
  })

  it('is not starved by clients that may not wait and stay', async () => {
    ask('/waits')
    ask('/waits')
    await until(() => waitingCount === 2)
    for (let count = 0; count < 4; count++)
      expect(await answerTo(ask('/waits'))).toBe('HTTP/1.1 503 Service Unavailable')
    expect(await answerTo(ask('/'))).toBe('HTTP/1.1 200 OK')
    expect(waitingCount).toBe(2)
  })
})

describe('requests that are sent without waiting for answers', () => {
  it('wait no more when their client is gone', async () => {
    for (let times = 0; times < 3; times++) {
      const client = ask('/waits', 2)
      await until(() => waitingCount === 2)
      client.destroy()
      await until(() => waitingCount === 0)
    }
  })

  it('are answered up to a hundred, and more end the connection', async () => {
    const client = ask('/', 100)
    let text = ''
    client.on('data', (bytes: Buffer) => {
      text += bytes.toString('latin1')
    })
    await until(() => text.split('HTTP/1.1 200 OK').length === 101)
    const flood = ask('/', 1_000).resume()
    await once(flood, 'close')
  })
})

it('closes a connection at the keep-alive timeout only if it has no request in progress', async () => {
  const timers = vi.spyOn(Socket.prototype, 'setTimeout')
  onTestFinished(() => timers.mockRestore())
  const idle = ask('/')
  expect(String(await once(idle, 'data'))).toContain('Keep-Alive: timeout=75')
  ask('/waits')
  await until(() => waitingCount === 1)
  expect(timers.mock.calls).toEqual([[76_000], [76_000]])
  const accepted = timers.mock.contexts as Socket[]
  for (const socket of accepted) socket.emit('timeout')
  expect(accepted.map(({ destroyed }) => destroyed)).toEqual([true, false])
})

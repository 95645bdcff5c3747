import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { counterService } from '../../../../src/extensions/counters/service.ts'
import { jobService } from '../../../../src/extensions/jobs/service.ts'
import { lockService } from '../../../../src/extensions/locks/service.ts'
import { MemoryBroker } from '../../../../test/support/brokers/memory-broker.ts'
import { uniqueName } from '../../../../test/support/data/unique-names.ts'
import { packageRoot } from '../../../../test/support/runtime/package-root.ts'
import { until } from '../../../../test/support/runtime/wait.ts'
import { Millrace, type MillraceOptions } from '../node-client.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.withServices(counterService.clone(), lockService.clone(), jobService.clone())
})
afterAll(() => broker.stop())

/** Creates a client behind a TCP relay, which records the handshakes and counts the HTTP requests and the messages. */
async function connectViaRelay(options: Partial<MillraceOptions> = {}) {
  const relay = {
    handshakes: [] as string[],
    httpCount: 0,
    messageCount: 0,
    refusesSockets: false,
    /** The fault for responses on a WebSocket. */
    fault: null as 'disconnect' | 'drop' | null,
    webSockets: new Set<Socket>(),
  }
  const server = createServer((client) => {
    const upstream = connect(Number(new URL(broker.httpUrl).port), '127.0.0.1')
    for (const socket of [client, upstream])
      socket
        .on('error', () => {})
        .on('close', () => {
          relay.webSockets.delete(client)
          client.destroy()
          upstream.destroy()
        })
    client.on('data', (bytes) => {
      const isHandshake = String(bytes).startsWith('GET /v1/socket')
      if (isHandshake) relay.handshakes.push(String(bytes))
      else if (relay.webSockets.has(client)) relay.messageCount++
      else if (/^[A-Z]+ \/v1/.test(String(bytes))) relay.httpCount++
      if (isHandshake && relay.refusesSockets)
        client.end('HTTP/1.1 403 Forbidden\r\ncontent-length: 0\r\n\r\n')
      else upstream.write(bytes)
    })
    upstream.on('data', (bytes) => {
      const fault = relay.webSockets.has(client) ? relay.fault : null
      if (String(bytes).startsWith('HTTP/1.1 101')) relay.webSockets.add(client)
      if (fault === null) client.write(bytes)
      else if (fault === 'disconnect') client.destroy()
    })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const millrace = new Millrace({
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    ...options,
  })
  onTestFinished(async () => {
    await millrace.close()
    server.close()
  })
  const name = uniqueName('socket')
  const read = () => millrace.counters.get(name, 'a')
  const untilOnSocket = async () => {
    for (const count = relay.messageCount; relay.messageCount === count; ) await read()
  }
  return { relay, millrace, name, read, untilOnSocket }
}

it('sends the calls of one event loop iteration in one message', async () => {
  const { relay, millrace, name, untilOnSocket } = await connectViaRelay()
  await untilOnSocket()
  const { httpCount, messageCount } = relay
  await Promise.all(['a', 'b', 'c'].map((counter) => millrace.counters.get(name, counter)))
  expect(relay).toMatchObject({ httpCount, messageCount: messageCount + 1 })
})

it.each([
  ['a proxy refuses the WebSocket', {}, 1],
  ['the option is off', { webSocket: false }, 0],
])('uses HTTP if %s', async (_, options, handshakeCount) => {
  const { relay, read } = await connectViaRelay(options)
  relay.refusesSockets = true
  let count = 0
  for (; count < 10 || relay.handshakes.length < handshakeCount; count++) await read()
  expect([relay.httpCount, relay.handshakes.length]).toEqual([count, handshakeCount])
})

it('sends a large payload over HTTP, and receives it over the WebSocket', async () => {
  const { relay, millrace, name, untilOnSocket } = await connectViaRelay()
  await millrace.queues.set(name, {})
  await untilOnSocket()
  const { httpCount } = relay
  const payloads = ['€'.repeat(24_000), 'é'.repeat(2_000_000)]
  const received: unknown[] = []
  for (const payload of payloads) await millrace.jobs.enqueue(name, payload)
  millrace.jobs.worker(name, (job) => void received.push(job.payload))
  await until(() => received.length === 2)
  expect(received.join() === payloads.join()).toBe(true)
  expect(relay.httpCount).toBe(httpCount + 1)
})

it.each(['disconnect', 'drop'] as const)(
  'applies a change once if its response is lost (%s)',
  async (fault) => {
    const { relay, millrace, name, read, untilOnSocket } = await connectViaRelay({ requestTimeoutMs: 1_000 })
    await millrace.counters.increment(name, 'a')
    await untilOnSocket()
    relay.fault = fault
    await millrace.counters.increment(name, 'a')
    expect(Number(await read())).toBe(2)
    await until(() => relay.webSockets.size === 0)
  },
)

it('withdraws an aborted wait for a lock, and keeps the connection', async () => {
  const { relay, millrace, name, untilOnSocket } = await connectViaRelay()
  await untilOnSocket()
  const held = await millrace.locks.acquire(name)
  const controller = new AbortController()
  const { messageCount } = relay
  const waiting = millrace.locks.acquire(name, { signal: controller.signal })
  await until(() => relay.messageCount > messageCount)
  controller.abort(new Error('no longer needed'))
  await expect(waiting).rejects.toThrow('no longer needed')
  await held.release()
  await (await millrace.locks.acquire(name)).release()
  expect([relay.handshakes.length, relay.webSockets.size]).toEqual([1, 1])
})

it('opens a new WebSocket for a new token', async () => {
  let token = 'first'
  const { relay, read, untilOnSocket } = await connectViaRelay({ token: () => token })
  await untilOnSocket()
  token = 'second'
  const { messageCount } = relay
  await read()
  expect(relay.messageCount).toBe(messageCount)
  await untilOnSocket()
  expect(relay.handshakes.map((text) => /Bearer (\w+)/.exec(text)![1])).toEqual(['first', 'second'])
})

it('keeps a process alive for its calls, and not when it is idle', async () => {
  const script = `
    import { subscribe } from 'node:diagnostics_channel'
    import { Millrace } from 'millrace-client'
    const { counters } = new Millrace('${broker.httpUrl}')
    let usedHttp = true
    subscribe('undici:request:create', () => { usedHttp = true })
    while (usedHttp) {
      usedHttp = false
      await counters.get('alive', 'a')
    }
    console.log('done')`
  const options = { cwd: packageRoot, timeout: 30_000 }
  const { stdout } = await promisify(execFile)(
    process.execPath,
    ['--input-type=module', '-e', script],
    options,
  )
  expect(stdout).toBe('done\n')
})

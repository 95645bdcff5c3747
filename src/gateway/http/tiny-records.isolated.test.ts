import { once } from 'node:events'
import { connect } from 'node:net'
import { Duplex } from 'node:stream'
import { connect as connectTls } from 'node:tls'
import { expect, it, onTestFinished } from 'vitest'
import { inlineStore, tlsMaterial, tlsOptions } from '../../../test/support/data/tls-material.ts'
import { LISTENER_OPTIONS } from '../../../test/support/fixtures/http-listener-options.ts'
import { liveBytes } from '../../../test/support/runtime/live-bytes.ts'
import { nextTurn, until } from '../../../test/support/runtime/wait.ts'
import { systemEnvironment } from '../../base/environment.ts'
import { jsonResponse } from '../../endpoint/http-route.ts'
import { TlsTerminator } from '../../security/tls/tls-terminator.ts'
import { AdmissionControl } from '../admission/admission-control.ts'
import { HttpListener } from './http-listener.ts'
import { HttpRoutes } from './http-routes.ts'

const TEXT = '0123456789'.repeat(600)

/** Opens a TLS connection. `sendBytewise` sends one TLS record per byte, all in one TCP write. */
async function openClient(port: number) {
  const tcp = connect({ port, host: '127.0.0.1', noDelay: true }).on('error', () => {})
  let records: Buffer[] | null = null
  const wire = new Duplex({
    read() {},
    write(record: Buffer, _encoding, done) {
      if (records === null) tcp.write(record)
      else records.push(record)
      done()
    },
  })
  tcp.on('data', (bytes) => wire.push(bytes))
  const socket = connectTls({ socket: wire, rejectUnauthorized: false })
  await once(socket, 'session')
  const send = (text: string) => new Promise((resolve) => socket.write(text, resolve))
  const sendBytewise = async (text: string): Promise<void> => {
    records = []
    for (const character of text) await send(character)
    tcp.write(Buffer.concat(records))
    records = null
    for (let count = 0; count < 100; count++) await nextTurn()
  }
  return { socket, send, sendBytewise }
}

it.each(['login', 'queue'])(
  'retains no buffer for each TLS record that waits for the %s',
  async (cause) => {
    let suspended: (() => void)[] | null = []
    const suspend = (run: () => void) => void (suspended === null ? setImmediate(run) : suspended.push(run))
    const defer = cause === 'queue' ? suspend : setImmediate
    const admission = new AdmissionControl(Object.assign(Object.create(systemEnvironment), { defer }))
    const logIn = () => new Promise<void>(suspend).then(() => ({ name: 'alice', scope: null }))
    const routes = new HttpRoutes()
    routes.add({
      method: 'POST',
      body: {},
      path: '/',
      requires: 'authentication',
      handle: ({ body }) => jsonResponse(body === TEXT ? 200 : 400, {}),
    })
    const options = tlsOptions(inlineStore((await tlsMaterial()).server))
    const listener = await HttpListener.open({
      ...LISTENER_OPTIONS,
      routes,
      admission,
      bodyBytesMax: 100_000,
      headerTimeoutMs: 60_000,
      security: {
        ...LISTENER_OPTIONS.security,
        authenticator: { verifyToken: logIn, verifyPassword: logIn },
      },
      encryption: await TlsTerminator.open({ ...LISTENER_OPTIONS, name: 'HTTP', options }),
    })
    onTestFinished(() => listener.close(0))
    const clients = await Promise.all(Array.from({ length: 4 }, () => openClient(listener.port)))
    // Node pauses the socket when the unread body reaches the high-water mark.
    const padding = ' '.repeat(cause === 'login' ? clients[0]!.socket.readableHighWaterMark : 0)
    const content = `content-type: application/json\r\ncontent-length: ${padding.length + TEXT.length + 2}`
    for (const { send } of clients)
      await send(`POST / HTTP/1.1\r\nhost: a\r\nauthorization: Bearer a\r\n${content}\r\n\r\n${padding}`)
    await until(() => suspended!.length > 0)
    const before = liveBytes()
    for (const { sendBytewise } of clients) await sendBytewise(`"${TEXT}"`)
    expect(liveBytes() - before).toBeLessThan(1_300_000)
    for (const run of suspended) setImmediate(run)
    suspended = null
    for (const { socket } of clients) expect(String(await once(socket, 'data'))).toMatch(/^HTTP\/1.1 200 /)
  },
  60_000,
)

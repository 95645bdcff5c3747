import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { type AddressInfo, connect as connectPlain, createServer } from 'node:net'
import { join } from 'node:path'
import { Duplex } from 'node:stream'
import { type ConnectionOptions, connect, type TLSSocket } from 'node:tls'
import { beforeAll, expect, it, onTestFinished } from 'vitest'
import {
  inlineStore,
  type TlsMaterial,
  tlsMaterial,
  tlsOptions,
} from '../../../test/support/data/tls-material.ts'
import { recordingLogger } from '../../../test/support/fakes/recording-logger.ts'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import { until } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import type { TlsClient } from '../../base/tls-termination-types.ts'
import type { TlsOptionValues } from './tls-options.ts'
import { TlsTerminator } from './tls-terminator.ts'

let material: TlsMaterial
beforeAll(async () => {
  material = await tlsMaterial()
})

/** Starts a TLS server that sends each client its user name and then echoes its input. */
async function startServer(values: Partial<TlsOptionValues>, environment = new ManualEnvironment()) {
  const { logger, lines } = recordingLogger('info')
  const terminator = await TlsTerminator.open({
    name: 'SSL',
    options: tlsOptions(values),
    environment,
    logger,
  })
  const clients: (TlsClient | null)[] = []
  const server = createServer({ pauseOnConnect: true, noDelay: true, allowHalfOpen: true }, (socket) =>
    terminator.handshake(socket, (client) => {
      clients.push(client)
      client?.socket.on('error', () => {})
      client?.socket.write(`${client.user};`)
      client?.socket.pipe(client.socket)
    }),
  ).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  onTestFinished(() => {
    terminator.close()
    for (const client of clients) client?.socket.destroy()
    server.close()
    expect(environment.pendingTimers).toBe(0)
  })
  const dial = async (options: ConnectionOptions = {}): Promise<TLSSocket> => {
    const socket = connect({ port, host: '127.0.0.1', ca: material.authority.certificate, ...options })
    onTestFinished(() => void socket.destroy())
    await once(socket, 'secureConnect')
    socket.on('error', () => {})
    return socket
  }
  return { terminator, environment, lines, clients, port, dial }
}

function closed(socket: TLSSocket): Promise<unknown> {
  return new Promise((resolve) => socket.on('close', resolve))
}

async function readText(socket: TLSSocket): Promise<string> {
  const [bytes] = await once(socket, 'data')
  return String(bytes)
}

/**
 * A TLS record with the unknown_ca alert (RFC 8446, section 6). curl sends this alert, but Node.js clients do
 * not.
 */
const UNKNOWN_CA = Buffer.from('15030300020230', 'hex')

/** Captures the ClientHello of a Node.js TLS client. */
function clientHello(): Promise<Buffer> {
  return new Promise((resolve) => {
    const write = (chunk: Buffer, _encoding: string, done: () => void): void => {
      resolve(chunk)
      done()
    }
    connect({ socket: new Duplex({ read() {}, write }) }).on('error', () => {})
  })
}

const clientCertificate = ({ certificate, key }: TlsMaterial['alice']) => ({ cert: certificate, key })

it('encrypts both directions and prefers AES-128-GCM', async () => {
  const { dial } = await startServer(inlineStore(material.server))
  const socket = await dial()
  expect(await readText(socket)).toBe('null;')
  socket.write('hello')
  expect(await readText(socket)).toBe('hello')
  expect([socket.getProtocol(), socket.getCipher().name]).toEqual(['TLSv1.3', 'TLS_AES_128_GCM_SHA256'])
  const older = await dial({ maxVersion: 'TLSv1.2' })
  expect([older.getProtocol(), older.getCipher().name]).toEqual(['TLSv1.2', 'ECDHE-ECDSA-AES128-GCM-SHA256'])
})

const withClientAuth = (auth: string): Partial<TlsOptionValues> => ({
  ...inlineStore(material.server),
  'ssl.client.auth': auth,
  'ssl.truststore.certificates': material.authority.certificate,
  'ssl.principal.mapping.rules': 'RULE:^.*CN=([^,]+).*$/$1/L,DEFAULT',
})

it('authenticates a client by its certificate', async () => {
  const { dial } = await startServer(withClientAuth('requested'))
  expect(await readText(await dial(clientCertificate(material.alice)))).toBe('alice;')
  expect(await readText(await dial())).toBe('null;')
})

it('rejects a trusted certificate that matches no mapping rule', async () => {
  const rules = { 'ssl.principal.mapping.rules': 'RULE:CN=(bob)/$1/' }
  const { dial, clients } = await startServer({ ...withClientAuth('requested'), ...rules })
  await dial(clientCertificate(material.alice))
  await until(() => clients.length === 1)
  expect(clients).toEqual([null])
})

it.each(['requested', 'required'])(
  'rejects a certificate from an untrusted CA with ssl.client.auth=%s',
  async (auth) => {
    const { dial, clients, lines } = await startServer(withClientAuth(auth))
    const untrusted = await tlsMaterial()
    const socket = await dial(clientCertificate(untrusted.alice))
    const port = socket.localPort
    await closed(socket)
    await until(() => clients.length === 1)
    expect(clients).toEqual([null])
    expect(lines).toEqual([expect.stringMatching(/^WARN rejected a client certificate; closed.* reason=/)])
    expect(lines[0]).toContain(` client=127.0.0.1:${port} `)
  },
)

it('rejects a client without a required certificate, even on session resumption', async () => {
  const { dial, clients, lines } = await startServer(withClientAuth('required'))
  const sessions: Buffer[] = []
  const first = await dial()
  first.on('session', (session) => sessions.push(session))
  await closed(first)
  await until(() => clients.length === 1)
  for (const session of sessions) {
    await closed(await dial({ session }))
  }
  expect(clients.every((client) => client === null)).toBe(true)
  expect(lines.length).toBeGreaterThan(0)
  for (const line of lines) expect(line).toMatch(/ client=127\.0\.0\.1:[1-9]/)
})

it('logs that a client does not trust the server certificate', async () => {
  const { port, clients, lines } = await startServer(inlineStore(material.server))
  const client = connectPlain({ port, host: '127.0.0.1' }).on('error', () => {})
  onTestFinished(() => void client.destroy())
  client.write(await clientHello())
  client.once('data', () => client.write(UNKNOWN_CA))
  await until(() => clients.length === 1)
  expect(lines).toEqual([expect.stringContaining("the client does not trust this listener's certificate")])
})

it('keeps the user when a session is resumed', async () => {
  const { dial } = await startServer(withClientAuth('required'))
  const first = await dial(clientCertificate(material.alice))
  const [session] = (await once(first, 'session')) as [Buffer]
  const resumed = await dial({ ...clientCertificate(material.alice), session })
  expect(resumed.isSessionReused()).toBe(true)
  expect(await readText(resumed)).toBe('alice;')
})

it('does not resume a session whose certificate has expired', async () => {
  // OpenSSL uses the real clock, so the first handshake succeeds.
  const environment = new ManualEnvironment({ wallMs: Date.parse('2100-01-02') })
  const { dial, clients, lines } = await startServer(withClientAuth('required'), environment)
  const first = await dial(clientCertificate(material.alice))
  const [session] = (await once(first, 'session')) as [Buffer]
  await dial({ session })
  await until(() => clients.length === 2)
  expect(clients[1]).toBeNull()
  expect(lines.at(-1)).toContain('CERT_HAS_EXPIRED')
})

it('logs a warning and disconnects a plaintext client', async () => {
  const { port, clients, lines } = await startServer(inlineStore(material.server))
  for (const bytes of [
    Buffer.from('000000230012000400000001', 'hex'),
    Buffer.from('GET / HTTP/1.1\r\n\r\n'),
  ]) {
    const socket = connectPlain({ port, host: '127.0.0.1' })
    socket.on('error', () => {})
    socket.write(bytes)
    socket.resume()
    await once(socket, 'close')
  }
  await until(() => clients.length === 2)
  expect(clients).toEqual([null, null])
  const warning = expect.stringMatching(
    /^WARN client sent plaintext to a TLS listener; closed the connection client=/,
  )
  expect(lines).toEqual([warning, warning])
})

it('times out a handshake after 10 s', async () => {
  const { port, clients, lines, environment } = await startServer(inlineStore(material.server))
  const socket = connectPlain({ port, host: '127.0.0.1' })
  await once(socket, 'connect')
  await until(() => environment.pendingTimers === 2)
  environment.advance(9_999)
  expect(clients).toEqual([])
  environment.advance(1)
  await once(socket, 'close')
  await until(() => clients.length === 1)
  expect(lines).toEqual([expect.stringContaining('TLS handshake timed out')])
})

it('closes the connection of a TCP health check at once, without a warning', async () => {
  const { port, clients, lines } = await startServer(inlineStore(material.server))
  await once(connectPlain({ port, host: '127.0.0.1' }).end().resume(), 'close')
  await until(() => clients.length === 1)
  expect([clients, lines]).toEqual([[null], []])
})

it('can respond to a client that has ended its side after the handshake', async () => {
  const { clients, dial } = await startServer(inlineStore(material.server))
  const socket = await dial()
  expect(await readText(socket)).toBe('null;')
  const served = clients[0]!.socket
  served.unpipe().resume()
  socket.end()
  await once(served, 'end')
  await new Promise(setImmediate)
  served.write('late')
  expect(await readText(socket)).toBe('late')
})

it('evicts a stalled handshake to accept a new client', async () => {
  const { port, clients, dial, environment } = await startServer(inlineStore(material.server))
  const silent = Array.from({ length: 1_000 }, () => connectPlain({ port, host: '127.0.0.1' }))
  for (const socket of silent) socket.on('error', () => {})
  await until(() => environment.pendingTimers === 1_001)
  expect(await readText(await dial())).toBe('null;')
  await until(() => clients.length === 2)
  expect(clients.filter((client) => client === null)).toHaveLength(1)
  for (const socket of silent) socket.destroy()
  await until(() => clients.length === 1_001)
})

it('reloads a changed certificate only if its key matches, and keeps connections open', async () => {
  const location = join(testDirectory(), 'server.pem')
  const store = async ({ certificate, key }: TlsMaterial['server']) => writeFile(location, certificate + key)
  await store(material.server)
  const { dial, environment, terminator, lines } = await startServer({ 'ssl.keystore.location': location })
  const before = await dial()
  expect(before.getPeerCertificate().subject.CN).toBe('server')
  expect(await readText(before)).toBe('null;')

  const renewed = await material.issue('renewed')
  await store({ certificate: renewed.certificate, key: material.server.key })
  expect(await terminator.reload()).toBe(false)
  expect(await terminator.reload()).toBe(false)
  expect(lines).toEqual([expect.stringContaining('still using the previous ones')])
  const between = await dial()
  expect(between.getPeerCertificate().subject.CN).toBe('server')
  // Wait until the server has finished the handshake too. Otherwise, advancing the clock times it out.
  expect(await readText(between)).toBe('null;')

  await store(renewed)
  environment.advance(10_000)
  await until(() => lines.length === 2)
  expect(lines[1]).toContain('reloaded TLS certificates')
  expect((await dial()).getPeerCertificate().subject.CN).toBe('renewed')
  before.write('still here')
  expect(await readText(before)).toBe('still here')
})

it('falls back to the static certificates if the dynamically configured ones are missing', async () => {
  const { logger, lines } = recordingLogger('info')
  const fallback = tlsOptions(inlineStore(material.server))
  const options = tlsOptions({ 'ssl.keystore.location': '/nowhere/at/all' })
  const dependencies = { name: 'SSL', options, environment: new ManualEnvironment(), logger }
  await expect(TlsTerminator.open(dependencies)).rejects.toThrow('file not found')
  const terminator = await TlsTerminator.open({ ...dependencies, fallback })
  expect(terminator.certificateExpiresMs).not.toBeNull()
  expect(lines).toEqual([
    expect.stringMatching(/^ERROR failed to load the dynamically configured TLS certificates/),
  ])
  terminator.close()
})

it('warns once a day about a certificate that expires within 30 days', async () => {
  const dayMs = 86_400_000
  const notBefore = new Date('2026-01-01T00:00:00Z')
  const notAfter = new Date('2027-01-01T00:00:00Z')
  const options = tlsOptions(inlineStore(await material.issue('short', { notBefore, notAfter })))
  const linesAt = async (daysLeft: number): Promise<readonly string[]> => {
    const { logger, lines } = recordingLogger('info')
    const environment = new ManualEnvironment({ wallMs: notAfter.getTime() - daysLeft * dayMs })
    const terminator = await TlsTerminator.open({ name: 'SSL', options, environment, logger })
    environment.advance(30_000)
    await terminator.reload()
    terminator.close()
    expect(terminator.certificateExpiresMs).toBe(notAfter.getTime())
    return lines
  }
  expect(await linesAt(31)).toEqual([])
  expect(await linesAt(29.5)).toEqual([
    'WARN TLS certificate expires soon listener=SSL daysLeft=29 subject=O=test,CN=short expires="Jan  1 00:00:00 2027 GMT"',
  ])
  expect(await linesAt(-1)).toEqual([expect.stringMatching(/^ERROR TLS certificate has expired/)])
})

it('applies the principal mapping rules to the peer of an outgoing connection', async () => {
  const { terminator, port, clients } = await startServer({
    ...withClientAuth('required'),
    'ssl.principal.mapping.rules': 'RULE:^.*CN=(alice).*$/$1/',
  })
  // The server's own certificate matches none of its mapping rules.
  const socket = terminator.dial({ port, host: '127.0.0.1' })
  const [error] = await once(socket, 'error')
  expect(String(error)).toContain('matches no rule in ssl.principal.mapping.rules')
  await until(() => clients.length === 1)
  expect(clients).toEqual([null])
})

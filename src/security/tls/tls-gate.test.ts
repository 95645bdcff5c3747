import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { type AddressInfo, connect as connectPlain, createServer } from 'node:net'
import { join } from 'node:path'
import { Duplex } from 'node:stream'
import { type ConnectionOptions, connect, type TLSSocket } from 'node:tls'
import { beforeAll, expect, it, onTestFinished } from 'vitest'
import { keptLog } from '../../../test/support/kept-log.ts'
import { testDirectory } from '../../../test/support/test-directory.ts'
import { inlineStore, type TlsMaterial, tlsMaterial, tlsOptions } from '../../../test/support/tls-material.ts'
import { until } from '../../../test/support/turns.ts'
import type { EncryptedClient } from '../../base/encryption.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { TlsGate } from './tls-gate.ts'
import type { TlsOptionValues } from './tls-options.ts'

let material: TlsMaterial
beforeAll(async () => {
  material = await tlsMaterial()
})

/** A port behind a gate. Whoever comes in is told its user, and hears its own words. */
async function startGate(values: Partial<TlsOptionValues>, environment = new ManualEnvironment()) {
  const { logger, lines } = keptLog('info')
  const gate = await TlsGate.open({ name: 'SSL', options: tlsOptions(values), environment, logger })
  const clients: (EncryptedClient | null)[] = []
  const server = createServer({ pauseOnConnect: true, noDelay: true }, (socket) =>
    gate.welcome(socket, (client) => {
      clients.push(client)
      client?.socket.on('error', () => {})
      client?.socket.write(`${client.user};`)
      client?.socket.pipe(client.socket)
    }),
  ).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  onTestFinished(() => {
    gate.close()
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
  return { gate, environment, lines, clients, port, dial }
}

function closed(socket: TLSSocket): Promise<unknown> {
  return new Promise((resolve) => socket.on('close', resolve))
}

async function wordsOf(socket: TLSSocket): Promise<string> {
  const [words] = await once(socket, 'data')
  return String(words)
}

/** The alert of curl and others, in a record of TLS (RFC 8446, 6). Clients in Node send none. */
const UNKNOWN_CA = Buffer.from('15030300020230', 'hex')

/** The first message of a client. */
function firstWords(): Promise<Buffer> {
  return new Promise((resolve) => {
    const write = (chunk: Buffer, _encoding: string, done: () => void): void => {
      resolve(chunk)
      done()
    }
    connect({ socket: new Duplex({ read() {}, write }) }).on('error', () => {})
  })
}

const clientCertificate = ({ certificate, key }: TlsMaterial['alice']) => ({ cert: certificate, key })

it('encrypts what comes and goes, and agrees on the cheaper cipher', async () => {
  const { dial } = await startGate(inlineStore(material.server))
  const socket = await dial()
  expect(await wordsOf(socket)).toBe('null;')
  socket.write('hello')
  expect(await wordsOf(socket)).toBe('hello')
  expect([socket.getProtocol(), socket.getCipher().name]).toEqual(['TLSv1.3', 'TLS_AES_128_GCM_SHA256'])
  const older = await dial({ maxVersion: 'TLSv1.2' })
  expect([older.getProtocol(), older.getCipher().name]).toEqual(['TLSv1.2', 'ECDHE-ECDSA-AES128-GCM-SHA256'])
})

const withClients = (auth: string): Partial<TlsOptionValues> => ({
  ...inlineStore(material.server),
  'ssl.client.auth': auth,
  'ssl.truststore.certificates': material.authority.certificate,
  'ssl.principal.mapping.rules': 'RULE:^.*CN=([^,]+).*$/$1/L,DEFAULT',
})

it('knows a client by its certificate', async () => {
  const { dial } = await startGate(withClients('requested'))
  expect(await wordsOf(await dial(clientCertificate(material.alice)))).toBe('alice;')
  expect(await wordsOf(await dial())).toBe('null;')
})

it.each(['requested', 'required'])(
  'lets no certificate of another authority in where one is %s',
  async (auth) => {
    const { dial, clients, lines } = await startGate(withClients(auth))
    const stranger = await tlsMaterial()
    const socket = await dial(clientCertificate(stranger.alice))
    const port = socket.localPort
    await closed(socket)
    await until(() => clients.length === 1)
    expect(clients).toEqual([null])
    expect(lines).toEqual([expect.stringMatching(/^WARN rejected a client certificate; closed.* reason=/)])
    expect(lines[0]).toContain(` client=127.0.0.1:${port} `)
  },
)

it('lets nobody in without a certificate where one is required, not even by a session of before', async () => {
  const { dial, clients, lines } = await startGate(withClients('required'))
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

it('says in its log that a client lacks the certificate of the authority', async () => {
  const { port, clients, lines } = await startGate(inlineStore(material.server))
  const client = connectPlain({ port, host: '127.0.0.1' }).on('error', () => {})
  onTestFinished(() => void client.destroy())
  client.write(await firstWords())
  client.once('data', () => client.write(UNKNOWN_CA))
  await until(() => clients.length === 1)
  expect(lines).toEqual([expect.stringContaining("the client does not trust this listener's certificate")])
})

it('resumes a session, with the user', async () => {
  const { dial } = await startGate(withClients('required'))
  const first = await dial(clientCertificate(material.alice))
  const [session] = (await once(first, 'session')) as [Buffer]
  const again = await dial({ ...clientCertificate(material.alice), session })
  expect(again.isSessionReused()).toBe(true)
  expect(await wordsOf(again)).toBe('alice;')
})

it('does not resume a session whose certificate has expired', async () => {
  // OpenSSL uses the real clock, so the first handshake succeeds.
  const environment = new ManualEnvironment({ wallMs: Date.parse('2100-01-02') })
  const { dial, clients, lines } = await startGate(withClients('required'), environment)
  const first = await dial(clientCertificate(material.alice))
  const [session] = (await once(first, 'session')) as [Buffer]
  await dial({ session })
  await until(() => clients.length === 2)
  expect(clients[1]).toBeNull()
  expect(lines.at(-1)).toContain('CERT_HAS_EXPIRED')
})

it('says that a client without TLS is in the wrong place', async () => {
  const { port, clients, lines } = await startGate(inlineStore(material.server))
  for (const words of [
    Buffer.from('000000230012000400000001', 'hex'),
    Buffer.from('GET / HTTP/1.1\r\n\r\n'),
  ]) {
    const socket = connectPlain({ port, host: '127.0.0.1' })
    socket.on('error', () => {})
    socket.write(words)
    socket.resume()
    await once(socket, 'close')
  }
  await until(() => clients.length === 2)
  expect(clients).toEqual([null, null])
  const told = expect.stringMatching(
    /^WARN client sent plaintext to a TLS listener; closed the connection client=/,
  )
  expect(lines).toEqual([told, told])
})

it('waits 10 s for a handshake', async () => {
  const { port, clients, lines, environment } = await startGate(inlineStore(material.server))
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

it('lets clients in however many say nothing: the one that came first makes room', async () => {
  const { port, clients, dial, environment } = await startGate(inlineStore(material.server))
  const silent = Array.from({ length: 1_000 }, () => connectPlain({ port, host: '127.0.0.1' }))
  for (const socket of silent) socket.on('error', () => {})
  await until(() => environment.pendingTimers === 1_001)
  expect(await wordsOf(await dial())).toBe('null;')
  await until(() => clients.length === 2)
  expect(clients.filter((client) => client === null)).toHaveLength(1)
  for (const socket of silent) socket.destroy()
  await until(() => clients.length === 1_001)
})

it('takes up certificates when their files change, whole pairs only, and keeps connections', async () => {
  const location = join(testDirectory(), 'server.pem')
  const store = async ({ certificate, key }: TlsMaterial['server']) => writeFile(location, certificate + key)
  await store(material.server)
  const { dial, environment, gate, lines } = await startGate({ 'ssl.keystore.location': location })
  const before = await dial()
  expect(before.getPeerCertificate().subject.CN).toBe('server')
  expect(await wordsOf(before)).toBe('null;')

  const renewed = await material.issue('renewed')
  await store({ certificate: renewed.certificate, key: material.server.key })
  expect(await gate.reload()).toBe(false)
  expect(await gate.reload()).toBe(false)
  expect(lines).toEqual([expect.stringContaining('still using the previous ones')])
  const between = await dial()
  expect(between.getPeerCertificate().subject.CN).toBe('server')
  // Wait until the server has finished the handshake too. Otherwise, advancing the clock times it out.
  expect(await wordsOf(between)).toBe('null;')

  await store(renewed)
  environment.advance(10_000)
  await until(() => lines.length === 2)
  expect(lines[1]).toContain('reloaded TLS certificates')
  expect((await dial()).getPeerCertificate().subject.CN).toBe('renewed')
  before.write('still here')
  expect(await wordsOf(before)).toBe('still here')
})

it('starts with the certificates of its settings where those are gone that it was given later', async () => {
  const { logger, lines } = keptLog('info')
  const fallback = tlsOptions(inlineStore(material.server))
  const options = tlsOptions({ 'ssl.keystore.location': '/nowhere/at/all' })
  const around = { name: 'SSL', options, environment: new ManualEnvironment(), logger }
  await expect(TlsGate.open(around)).rejects.toThrow('file not found')
  const gate = await TlsGate.open({ ...around, fallback })
  expect(gate.endsMs).not.toBeNull()
  expect(lines).toEqual([
    expect.stringMatching(/^ERROR failed to load the dynamically configured TLS certificates/),
  ])
  gate.close()
})

it('warns once a day of a certificate that ends within 30 days', async () => {
  const dayMs = 86_400_000
  const notBefore = new Date('2026-01-01T00:00:00Z')
  const notAfter = new Date('2027-01-01T00:00:00Z')
  const options = tlsOptions(inlineStore(await material.issue('short', { notBefore, notAfter })))
  const linesAt = async (daysLeft: number): Promise<readonly string[]> => {
    const { logger, lines } = keptLog('info')
    const environment = new ManualEnvironment({ wallMs: notAfter.getTime() - daysLeft * dayMs })
    const gate = await TlsGate.open({ name: 'SSL', options, environment, logger })
    environment.advance(30_000)
    await gate.reload()
    gate.close()
    expect(gate.endsMs).toBe(notAfter.getTime())
    return lines
  }
  expect(await linesAt(31)).toEqual([])
  expect(await linesAt(29.5)).toEqual([
    'WARN TLS certificate expires soon listener=SSL daysLeft=29 subject=O=test,CN=short expires="Jan  1 00:00:00 2027 GMT"',
  ])
  expect(await linesAt(-1)).toEqual([expect.stringMatching(/^ERROR TLS certificate has expired/)])
})

it('takes nobody for a broker at the other end whom it would not let in as one', async () => {
  const { gate, port, clients } = await startGate({
    ...withClients('required'),
    'ssl.principal.mapping.rules': 'RULE:^.*CN=(alice).*$/$1/',
  })
  // The server itself shows a certificate that its own rules do not fit.
  const socket = gate.dial({ port, host: '127.0.0.1' })
  const [error] = await once(socket, 'error')
  expect(String(error)).toContain('matches no rule in ssl.principal.mapping.rules')
  await until(() => clients.length === 1)
  expect(clients).toEqual([null])
})

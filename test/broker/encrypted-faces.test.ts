import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { connect as connectHttp2 } from 'node:http2'
import { request } from 'node:https'
import { connect as connectPlain } from 'node:net'
import { join } from 'node:path'
import { connect } from 'node:tls'
import { beforeAll, expect, it, onTestFinished } from 'vitest'
import type { KeyPair } from '../../bin/certificates.ts'
import { ManualEnvironment } from '../../src/base/environment.ts'
import { ERROR_CODES } from '../../src/protocol/error-codes.ts'
import { freePorts } from '../support/free-ports.ts'
import { keptLog } from '../support/kept-log.ts'
import { MemoryBroker } from '../support/memory-broker.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'
import { testDirectory } from '../support/test-directory.ts'
import { type TlsMaterial, tlsMaterial } from '../support/tls-material.ts'
import { advanceUntilSettled, nextTurn, until } from '../support/turns.ts'

let material: TlsMaterial
let certificates: Readonly<Record<string, string>>
beforeAll(async () => {
  material = await tlsMaterial()
  certificates = {
    'ssl.keystore.type': 'PEM',
    'ssl.keystore.key': material.server.key,
    'ssl.keystore.certificate.chain': material.server.certificate,
    'ssl.truststore.type': 'PEM',
    'ssl.truststore.certificates': material.authority.certificate,
  }
})

const start = async (settings: Readonly<Record<string, string>>): Promise<MemoryBroker> => {
  const broker = await MemoryBroker.start({ ...certificates, ...settings })
  onTestFinished(() => broker.stop())
  return broker
}

it('HTTP is served over TLS', async () => {
  const broker = await start({
    'http.listener': '127.0.0.1:0',
    'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,HTTP:SSL',
  })
  const port = broker.broker.http!.port
  const asked = request({
    host: '127.0.0.1',
    port,
    path: '/health/ready',
    ca: material.authority.certificate,
  })
  asked.end()
  const [response] = await once(asked, 'response')
  response.resume()
  expect(response.statusCode).toBe(200)
  asked.destroy()
})

it('clients of Redis are served over TLS', async () => {
  const broker = await start({
    'resp.listener': '127.0.0.1:0',
    'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,RESP:SSL',
  })
  const client = connect({
    port: broker.broker.resp!.port,
    host: '127.0.0.1',
    ca: material.authority.certificate,
  })
  onTestFinished(() => void client.destroy())
  client.write('PING\r\n')
  expect(String((await once(client, 'data'))[0])).toBe('+PONG\r\n')
})

it('gRPC is served over TLS', async () => {
  const broker = await start({
    'rls.listener': '127.0.0.1:0',
    'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,RLS:SSL',
  })
  const session = connectHttp2(`https://127.0.0.1:${broker.broker.rls!.port}`, {
    ca: material.authority.certificate,
  })
  onTestFinished(() => void session.destroy())
  const stream = session.request({
    ':method': 'POST',
    ':path': '/none',
    'content-type': 'application/grpc',
    te: 'trailers',
  })
  stream.end()
  const [headers] = await once(stream, 'response')
  expect(headers[':status']).toBe(200)
  expect(headers['grpc-status']).toBe('12')
})

it('brokers find each other over TLS, and no stranger gets in', async () => {
  const settings = { 'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,PEER:SSL' }
  const cluster = await MemoryCluster.start({ ...certificates, ...settings }, 2)
  onTestFinished(() => cluster.stop())
  const [first] = cluster.members
  const port = first!.broker.peerPort
  for (const stranger of [
    connectPlain({ port, host: '127.0.0.1' }),
    connect({ port, host: '127.0.0.1', ca: material.authority.certificate }),
  ]) {
    const closed = new Promise((resolve) => stranger.on('close', resolve))
    stranger.on('error', () => {}).resume()
    stranger.write('\0\0\0\x10who is there?')
    await closed
  }
  expect(first!.lines.join('\n')).toMatch(
    /plaintext to a TLS listener.*listener=PEER[\s\S]*handshake failed.*listener=PEER/,
  )
})

it('the broker that creates a cluster reloads its peer certificate', async () => {
  const path = join(testDirectory(), 'peer.pem')
  writeFileSync(path, material.server.key + material.server.certificate)
  const environment = new ManualEnvironment({ wallMs: Date.now() })
  const { logger, lines } = keptLog('error')
  const settings = {
    'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,PEER:SSL',
    'ssl.keystore.location': path,
    'ssl.truststore.type': 'PEM',
    'ssl.truststore.certificates': material.authority.certificate,
    // With a fixed port, the broker opens and closes a temporary listener first.
    'peer.listener': `127.0.0.1:${(await freePorts(1))[0]}`,
  }
  const broker = await advanceUntilSettled(environment, MemoryBroker.start(settings, { environment, logger }))
  onTestFinished(() => advanceUntilSettled(environment, broker.stop()))
  writeFileSync(path, 'not a certificate')
  await until(() => lines.some((line) => /failed to reload TLS.*PEER/.test(line)), {
    environment,
    stepMs: 500,
  })
})

it.each(['PLAINTEXT', 'SSL'])(
  'warns of a port for brokers that is open to strangers: %s',
  async (protocol) => {
    const { logger, lines } = keptLog('warn')
    const map = { 'listener.security.protocol.map': `PLAINTEXT:PLAINTEXT,PEER:${protocol}` }
    const broker = await MemoryBroker.start({ ...certificates, ...map, 'peer.listener': ':0' }, { logger })
    onTestFinished(() => broker.stop())
    expect(lines.join('\n').includes('the inter-broker listener has no authentication')).toBe(
      protocol === 'PLAINTEXT',
    )
  },
)

it('a listener is given another certificate while it is open', async () => {
  const file = (name: string, { key, certificate }: KeyPair): string => {
    const path = join(testDirectory(), name)
    writeFileSync(path, key + certificate)
    return path
  }
  const broker = await MemoryBroker.start({
    listeners: 'PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0',
    'ssl.keystore.location': file('first.pem', material.server),
  })
  onTestFinished(() => broker.stop())
  const { port } = broker.broker.listeners[1]!
  const nameShown = async (): Promise<string> => {
    const socket = connect({ port, host: '127.0.0.1', ca: material.authority.certificate })
    await once(socket, 'secureConnect')
    const { CN } = socket.getPeerCertificate().subject
    socket.destroy()
    return String(CN)
  }
  expect(await nameShown()).toBe('server')
  const value = file('second.pem', await material.issue('renewed'))
  const configs = [{ name: 'listener.name.ssl.ssl.keystore.location', configOperation: 0, value }]
  const client = await broker.connect()
  const answer = await client.call('IncrementalAlterConfigs', 1, {
    resources: [{ resourceType: 4, resourceName: String(broker.broker.nodeId), configs }],
    validateOnly: false,
  })
  expect(answer.responses[0]).toMatchObject({ errorCode: 0 })
  while ((await nameShown()) !== 'renewed') await nextTurn()
})

it('a listener is not given a certificate that it cannot use', async () => {
  const file = (name: string, text: string): string => {
    const path = join(testDirectory(), name)
    writeFileSync(path, text)
    return path
  }
  const { key, certificate } = material.server
  const good = file('good.pem', key + certificate)
  const broker = await MemoryBroker.start({
    listeners: 'PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0',
    'ssl.keystore.location': good,
  })
  onTestFinished(() => broker.stop())
  const client = await broker.connect()
  const resource = { resourceType: 4, resourceName: String(broker.broker.nodeId) }
  const name = 'listener.name.ssl.ssl.keystore.location'
  const give = async (value: string, validateOnly = false) => {
    const config = { name, configOperation: 0, value }
    const { responses } = await client.call('IncrementalAlterConfigs', 1, {
      resources: [{ ...resource, configs: [config] }],
      validateOnly,
    })
    return responses[0]!
  }
  const given = async (): Promise<string | null> => {
    const { results } = await client.call('DescribeConfigs', 4, {
      resources: [{ ...resource, configurationKeys: [name] }],
      includeSynonyms: false,
      includeDocumentation: false,
    })
    return results[0]!.configs[0]?.value ?? null
  }
  expect(await give(good)).toMatchObject({ errorCode: ERROR_CODES.NONE })
  const errorCode = ERROR_CODES.INVALID_REQUEST
  for (const [path, why] of [
    ['/nowhere/a.pem', `${name}: file not found: /nowhere/a.pem`],
    [file('certificate.pem', certificate), 'no valid private key found'],
    [
      file('other.pem', material.alice.key + certificate),
      'the private key does not match the first certificate',
    ],
    [file('broken.p12', '0broken'), `${name}: `],
  ] as const) {
    for (const validateOnly of [true, false])
      expect(await give(path, validateOnly)).toMatchObject({
        errorCode,
        errorMessage: expect.stringContaining(why),
      })
    const { responses } = await client.call('AlterConfigs', 2, {
      resources: [{ ...resource, configs: [{ name, value: path }] }],
      validateOnly: false,
    })
    expect(responses[0]).toMatchObject({ errorCode })
  }
  expect(await given()).toBe(good)
})

it.each(['none', 'requested', 'required'])(
  'records go over HTTP where the listener of Kafka is encrypted, and a certificate of clients %s',
  async (auth) => {
    const broker = await start({
      'http.listener': '127.0.0.1:0',
      'listener.security.protocol.map': 'PLAINTEXT:SSL',
      'ssl.client.auth': auth,
    })
    const url = `${broker.httpUrl}/v1/topics/orders/records`
    const headers = { 'content-type': 'application/json' }
    const written = await fetch(url, { method: 'POST', body: '[{"value":"x"}]', headers })
    expect(await written.json()).toMatchObject({ records: [{ offset: 0 }] })
    const read = await fetch(url)
    expect(await read.json()).toMatchObject({ records: [{ value: 'x' }] })
  },
)

import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { connect as connectHttp2 } from 'node:http2'
import { request } from 'node:https'
import { connect as connectPlain } from 'node:net'
import { join } from 'node:path'
import { connect } from 'node:tls'
import { beforeAll, expect, it, onTestFinished } from 'vitest'
import { ManualEnvironment } from '../../../src/base/environment.ts'
import type { CertificateWithKey } from '../../../src/cli/security/certificates.ts'
import { webhooks } from '../../../src/extensions/webhooks/service.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { allListenerSettings, LISTENERS } from '../../support/brokers/all-listeners.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { Scrape } from '../../support/clients/metrics-scrape.ts'
import { type TlsMaterial, tlsMaterial } from '../../support/data/tls-material.ts'
import { recordingLogger } from '../../support/fakes/recording-logger.ts'
import { run } from '../../support/runtime/child-process.ts'
import { freePorts } from '../../support/runtime/free-ports.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'
import { advanceUntilSettled, nextTurn, until } from '../../support/runtime/wait.ts'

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

async function reportedExpiry({ broker }: MemoryBroker, listener: string): Promise<Date> {
  const scrape = new Scrape((await broker.metrics!.scrape()).text)
  return new Date(scrape.value('millrace_certificate_expiration_timestamp_seconds', { listener })! * 1000)
}

it('every listener reports the expiry of its own certificate', async () => {
  const settings = allListenerSettings(material)
  const expiries = Object.keys(LISTENERS).map((name, index) => [name, new Date(`${2090 + index}`)] as const)
  for (const [name, notAfter] of expiries) {
    const { key, certificate } = await material.issue(name, { notBefore: new Date('2020'), notAfter })
    settings[`listener.name.${name.toLowerCase()}.ssl.keystore.key`] = key
    settings[`listener.name.${name.toLowerCase()}.ssl.keystore.certificate.chain`] = certificate
  }
  const broker = await MemoryBroker.start(settings, { services: [webhooks.clone()] })
  onTestFinished(() => broker.stop())
  for (const [name, notAfter] of expiries) expect(await reportedExpiry(broker, name), name).toEqual(notAfter)
})

it('a listener reports the expiry of a certificate in a PKCS12 keystore', async () => {
  const directory = testDirectory()
  writeFileSync(join(directory, 'store.pem'), `${material.server.key}\n${material.server.certificate}`)
  const args = 'pkcs12 -export -in store.pem -out store.p12 -passout pass:secret'.split(' ')
  await run('openssl', args, { directory, timeoutMs: 60_000 })
  const broker = await MemoryBroker.start({
    'http.listener': '127.0.0.1:0',
    'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,HTTP:SSL',
    'ssl.keystore.location': join(directory, 'store.p12'),
    'ssl.keystore.password': 'secret',
  })
  onTestFinished(() => broker.stop())
  expect(await reportedExpiry(broker, 'HTTP')).toEqual(new Date('2100'))
})

it('HTTP is served over TLS', async () => {
  const broker = await start({
    'http.listener': '127.0.0.1:0',
    'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,HTTP:SSL',
  })
  const port = broker.broker.http!.port
  const httpRequest = request({
    host: '127.0.0.1',
    port,
    path: '/health/ready',
    ca: material.authority.certificate,
  })
  httpRequest.end()
  const [response] = await once(httpRequest, 'response')
  response.resume()
  expect(response.statusCode).toBe(200)
  httpRequest.destroy()
})

it('the Redis protocol is served over TLS', async () => {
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

it('brokers connect to each other over TLS and reject peers without a certificate', async () => {
  const settings = { 'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,PEER:SSL' }
  const cluster = await MemoryCluster.start({ ...certificates, ...settings }, 2)
  onTestFinished(() => cluster.stop())
  const [first] = cluster.members
  const port = first!.broker.peerPort
  for (const unauthenticated of [
    connectPlain({ port, host: '127.0.0.1' }),
    connect({ port, host: '127.0.0.1', ca: material.authority.certificate }),
  ]) {
    const closed = new Promise((resolve) => unauthenticated.on('close', resolve))
    unauthenticated.on('error', () => {}).resume()
    unauthenticated.write('\0\0\0\x10who is there?')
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
  const { logger, lines } = recordingLogger('error')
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
  'warns about a public inter-broker listener only if it is unauthenticated: %s',
  async (protocol) => {
    const { logger, lines } = recordingLogger('warn')
    const map = { 'listener.security.protocol.map': `PLAINTEXT:PLAINTEXT,PEER:${protocol}` }
    const broker = await MemoryBroker.start({ ...certificates, ...map, 'peer.listener': ':0' }, { logger })
    onTestFinished(() => broker.stop())
    expect(lines.join('\n').includes('the inter-broker listener has no authentication')).toBe(
      protocol === 'PLAINTEXT',
    )
  },
)

it('a listener certificate can be replaced without a restart', async () => {
  const file = (name: string, { key, certificate }: CertificateWithKey): string => {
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
  const servedCommonName = async (): Promise<string> => {
    const socket = connect({ port, host: '127.0.0.1', ca: material.authority.certificate })
    await once(socket, 'secureConnect')
    const { CN } = socket.getPeerCertificate().subject
    socket.destroy()
    return String(CN)
  }
  expect(await servedCommonName()).toBe('server')
  const value = file('second.pem', await material.issue('renewed'))
  const configs = [{ name: 'listener.name.ssl.ssl.keystore.location', configOperation: 0, value }]
  const client = await broker.connect()
  const response = await client.call('IncrementalAlterConfigs', 1, {
    resources: [{ resourceType: 4, resourceName: String(broker.broker.nodeId), configs }],
    validateOnly: false,
  })
  expect(response.responses[0]).toMatchObject({ errorCode: 0 })
  while ((await servedCommonName()) !== 'renewed') await nextTurn()
})

it('a config change to an unusable keystore is rejected', async () => {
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
  const setKeystore = async (value: string, validateOnly = false) => {
    const config = { name, configOperation: 0, value }
    const { responses } = await client.call('IncrementalAlterConfigs', 1, {
      resources: [{ ...resource, configs: [config] }],
      validateOnly,
    })
    return responses[0]!
  }
  const currentKeystore = async (): Promise<string | null> => {
    const { results } = await client.call('DescribeConfigs', 4, {
      resources: [{ ...resource, configurationKeys: [name] }],
      includeSynonyms: false,
      includeDocumentation: false,
    })
    return results[0]!.configs[0]?.value ?? null
  }
  expect(await setKeystore(good)).toMatchObject({ errorCode: ERROR_CODES.NONE })
  const errorCode = ERROR_CODES.INVALID_REQUEST
  for (const [path, reason] of [
    ['/nowhere/a.pem', `${name}: file not found: /nowhere/a.pem`],
    [file('certificate.pem', certificate), 'no valid private key found'],
    [
      file('other.pem', material.alice.key + certificate),
      'the private key does not match the first certificate',
    ],
    [file('broken.p12', '0broken'), `${name}: `],
  ] as const) {
    for (const validateOnly of [true, false])
      expect(await setKeystore(path, validateOnly)).toMatchObject({
        errorCode,
        errorMessage: expect.stringContaining(reason),
      })
    const { responses } = await client.call('AlterConfigs', 2, {
      resources: [{ ...resource, configs: [{ name, value: path }] }],
      validateOnly: false,
    })
    expect(responses[0]).toMatchObject({ errorCode })
  }
  expect(await currentKeystore()).toBe(good)
})

it.each(['none', 'requested', 'required'])(
  'the HTTP records API works if the Kafka listener uses TLS with ssl.client.auth=%s',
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

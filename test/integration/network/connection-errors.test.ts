import { X509Certificate } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { connect as connectHttp2 } from 'node:http2'
import { connect, Socket } from 'node:net'
import { join } from 'node:path'
import { connect as connectTls } from 'node:tls'
import { Metadata } from '@grpc/grpc-js'
import { afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { KafkaExchange } from '../../../src/broker/net/kafka-exchange.ts'
import { FrameReader } from '../../../src/broker/peers/frame-reader.ts'
import { BUILT_IN_SERVICES } from '../../../src/broker/service-host/hosted-services.ts'
import type { CertificateWithKey } from '../../../src/cli/security/certificates.ts'
import { HttpConnection } from '../../../src/gateway/http/http-connection.ts'
import { CommandReader } from '../../../src/gateway/resp/command-reader.ts'
import { allListenerSettings, greet, HTTP2_PREFACE, LISTENERS } from '../../support/brokers/all-listeners.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { der, issueRawCertificate, TAG } from '../../support/data/der-certificates.ts'
import { type TlsMaterial, tlsMaterial } from '../../support/data/tls-material.ts'
import { recordingLogger } from '../../support/fakes/recording-logger.ts'
import { packageRoot } from '../../support/runtime/package-root.ts'

let material: TlsMaterial
let withoutSubject: CertificateWithKey
beforeAll(async () => {
  material = await tlsMaterial()
  withoutSubject = issueRawCertificate(material, {
    alternativeNames: [der(TAG.uri, 'spiffe://example.org/app')],
  })
})
afterEach(() => void vi.restoreAllMocks())

function bug(): never {
  throw new TypeError('injected bug')
}

async function start(tls?: TlsMaterial) {
  const { logger, lines } = recordingLogger('error')
  const services = BUILT_IN_SERVICES.map((service) => service.clone())
  const broker = await MemoryBroker.start(allListenerSettings(tls), { logger, services })
  onTestFinished(() => broker.stop())
  const expectOneReport = async (): Promise<void> => {
    expect(lines).toEqual([expect.stringContaining('stack="TypeError: injected bug')])
    if (tls === undefined)
      expect(await (await fetch(`${broker.httpUrl}/metrics`)).text()).toContain(
        '\nmillrace_internal_errors_total 1\n',
      )
  }
  return { broker, lines, expectOneReport }
}

/** Breaks the code that each listener runs for its next request. gRPC has its own test. */
const BREAK_REQUEST: Record<keyof typeof LISTENERS, (() => void) | null> = {
  KAFKA: () => vi.spyOn(KafkaExchange.prototype, 'respond').mockImplementationOnce(bug),
  HTTP: () => vi.spyOn(HttpConnection.prototype, 'startNext').mockImplementationOnce(bug),
  PORTAL: () => vi.spyOn(HttpConnection.prototype, 'startNext').mockImplementationOnce(bug),
  RESP: () => vi.spyOn(CommandReader.prototype, 'read').mockImplementationOnce(bug),
  PEER: () => vi.spyOn(FrameReader.prototype, 'next').mockImplementationOnce(bug),
  RLS: null,
}

describe.each(Object.keys(LISTENERS) as (keyof typeof LISTENERS)[])('the %s listener', (name) => {
  const { portOf, greeting } = LISTENERS[name]
  const normalOutcome = name === 'PEER' ? 'closed' : 'served'
  const visit = ({ broker }: MemoryBroker, client?: CertificateWithKey) => {
    const address = { host: '127.0.0.1', port: portOf(broker) }
    if (client === undefined) return greet(connect(address), greeting)
    return greet(
      connectTls({ ...address, cert: client.certificate, key: client.key, rejectUnauthorized: false }),
      greeting,
    )
  }

  it('survives an exception while it accepts a connection', async () => {
    const { broker, expectOneReport } = await start()
    // Node.js calls this method for `remoteAddress`.
    vi.spyOn(Socket.prototype as unknown as { _getpeername(): void }, '_getpeername').mockImplementationOnce(
      bug,
    )
    expect(await visit(broker)).toBe('closed')
    expect(await visit(broker)).toBe(normalOutcome)
    await expectOneReport()
  })

  it('survives an exception while it checks a certificate', async () => {
    const { broker, expectOneReport } = await start(material)
    vi.spyOn(X509Certificate.prototype, 'subject', 'get').mockImplementationOnce(bug)
    expect(await visit(broker, material.alice)).toBe('closed')
    expect(await visit(broker, material.alice)).toBe(normalOutcome)
    await expectOneReport()
  })

  const breakRequest = BREAK_REQUEST[name]
  if (breakRequest !== null)
    it('survives an exception outside of a request handler', async () => {
      const { broker, expectOneReport } = await start()
      breakRequest()
      expect(await visit(broker)).toBe('closed')
      expect(await visit(broker)).toBe(normalOutcome)
      await expectOneReport()
    })

  it('accepts a certificate with an empty subject only if it is trusted and has another name', async () => {
    const { broker, lines } = await start({ ...material, server: withoutSubject })
    const untrusted = issueRawCertificate(await tlsMaterial(), { alternativeNames: [der(TAG.dns, 'app')] })
    expect(await visit(broker, untrusted)).toBe('closed')
    expect(await visit(broker, issueRawCertificate(material, { alternativeNames: [] }))).toBe('closed')
    expect(await visit(broker, withoutSubject)).toBe(normalOutcome)
    expect(lines).toEqual([])
  })
})

it('an exception in the gRPC library closes only its connection', async () => {
  const { broker, expectOneReport } = await start()
  vi.spyOn(Metadata, 'fromHttp2Headers').mockImplementationOnce(bug)
  const session = connectHttp2(`http://127.0.0.1:${broker.broker.rls!.port}`).on('error', () => {})
  const path = '/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit'
  session
    .request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc' })
    .on('error', () => {})
    .resume()
    .end()
  await new Promise((resolve) => session.on('close', resolve))
  await expectOneReport()
})

it('a malformed HTTP/2 frame on a failed session does not abort the process (CVE-2026-27135)', async () => {
  const { broker } = await start()
  const socket = connect({ host: '127.0.0.1', port: broker.broker.rls!.port })
  const settings = '000000040000000000'
  const goAway = '0000080700000000000000000000000000'
  const headers = '000006010400000001838684010161'
  const oneByteSettings = '00000104000000000000'
  const frames = Buffer.from(settings + goAway + headers + oneByteSettings, 'hex')
  socket
    .on('error', () => {})
    .resume()
    .write(Buffer.concat([Buffer.from(HTTP2_PREFACE), frames]))
  await new Promise((resolve) => socket.on('close', resolve))
  expect((await fetch(`${broker.httpUrl}/health/ready`)).status).toBe(200)
})

it('an exception while sending an asynchronous Kafka response closes only its connection', async () => {
  const { broker, expectOneReport } = await start()
  const client = await broker.connect()
  BREAK_REQUEST.KAFKA!()
  await expect(broker.createTopic(client, 'first')).rejects.toThrow()
  await broker.createTopic(await broker.connect(), 'second')
  await expectOneReport()
})

it('brokers whose certificates have an empty subject form a cluster', async () => {
  const settings = {
    ...allListenerSettings({ ...material, server: withoutSubject }),
    'listener.security.protocol.map': 'KAFKA:PLAINTEXT,PEER:SSL',
  }
  const cluster = await MemoryCluster.start(settings, 2)
  onTestFinished(() => cluster.stop())
  expect(new Set(cluster.members.map(({ broker }) => broker.broker.nodeId)).size).toBe(2)
})

it('code that serves connections has no assertion, which would stop the broker', () => {
  const servesConnections =
    /^(protocol|endpoint|gateway|egress|security\/(tls|sasl)|broker\/(net|api|peers)|extensions\/[^/]+\/(http|resp))\/[^.]+\.ts$/
  const importsAssertion = /\b(assert|unreachable)\b.* from '.*\/assert\.ts'/
  const source = join(packageRoot, 'src')
  const files = readdirSync(source, { recursive: true, encoding: 'utf8' }).filter((file) =>
    servesConnections.test(file),
  )
  expect(files.length).toBeGreaterThan(100)
  expect(files.filter((file) => importsAssertion.test(readFileSync(join(source, file), 'utf8')))).toEqual([])
})

import { writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { afterEach, describe, expect, it } from 'vitest'
import {
  AUTHORITY,
  RECEIVER_CERTIFICATE,
  RECEIVER_KEY,
  SENDER_CERTIFICATE,
  SENDER_KEY,
} from '../../../../test/support/data/certificates.ts'
import { FakeIo } from '../../../../test/support/fakes/fake-cli-io.ts'
import { testDirectory } from '../../../../test/support/runtime/test-directory.ts'
import { runCli } from '../../program.ts'
import { EXIT_UNREACHABLE } from '../cli-error.ts'
import { BrokerHttpClient } from '../http/broker-http-client.ts'
import { COMMAND_CONFIG_ENV, loadCommandConfig } from './command-config.ts'

const cleanups: (() => unknown)[] = []
afterEach(() => {
  for (const step of cleanups.splice(0)) step()
})

/**
 * Creates a `FakeIo` whose command config file contains `properties`. Writes `files` to the same directory,
 * and replaces `DIR` in the properties with its path.
 */
function ioWith(properties: string, files: Readonly<Record<string, string>> = {}): FakeIo {
  const directory = testDirectory()
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text)
  const path = join(directory, 'client.properties')
  writeFileSync(path, properties.replaceAll('DIR', directory))
  const io = new FakeIo()
  io.variables[COMMAND_CONFIG_ENV] = path
  return io
}

describe('command config file', () => {
  it('treats Java and librdkafka property names as equivalent', () => {
    const files = { 'ca.pem': AUTHORITY, 'me.pem': SENDER_KEY + SENDER_CERTIFICATE }
    const java = loadCommandConfig(
      ioWith(
        `bootstrap.servers=a:1
         security.protocol=SASL_SSL
         sasl.mechanism=SCRAM-SHA-512
         sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="alice" password="a\\\\"b;c";
         ssl.truststore.type=PEM
         ssl.truststore.location=DIR/ca.pem
         ssl.keystore.location=DIR/me.pem`,
        files,
      ),
    )
    const librdkafka = loadCommandConfig(
      ioWith(
        `metadata.broker.list=a:1
         security.protocol=sasl_ssl
         sasl.mechanisms=SCRAM-SHA-512
         sasl.username=alice
         sasl.password=a"b;c
         ssl.ca.location=DIR/ca.pem
         ssl.certificate.location=DIR/me.pem
         ssl.key.location=DIR/me.pem`,
        files,
      ),
    )
    expect(java).toEqual(librdkafka)
    expect(java).toMatchObject({
      bootstrap: 'a:1',
      security: {
        ssl: { ca: AUTHORITY },
        sasl: { mechanism: 'scram-sha-512', username: 'alice', password: 'a"b;c' },
      },
    })
  })

  it('reads the OAuth token from a file when authenticating', async () => {
    const io = ioWith(
      `security.protocol=SASL_PLAINTEXT
       sasl.mechanism=OAUTHBEARER
       sasl.oauthbearer.token.endpoint.url=file://DIR/token`,
      { token: 'a.b.c\n' },
    )
    const { sasl } = loadCommandConfig(io).security
    expect(sasl?.mechanism === 'oauthbearer' && (await sasl.oauthBearerProvider())).toEqual({
      value: 'a.b.c',
    })
  })

  it('warns once about each unknown property', () => {
    const io = ioWith('linger.mss=5\nshoe.size=43\nclient.id=a\nMIGHAgEAMBMGByqGSM49')
    for (let time = 0; time < 2; time++) expect(loadCommandConfig(io)).toEqual({ security: {} })
    const path = io.variables[COMMAND_CONFIG_ENV]
    expect(io.notes).toEqual([
      `${path}: ignored unknown client setting linger.mss; did you mean linger.ms?`,
      `${path}: ignored unknown client setting shoe.size`,
      `${path}: ignored line 4, which is not a client setting`,
    ])
  })

  it("only warns about other tools' settings", () => {
    const io = ioWith('schema.registry.url=a\nbasic.auth.user.info=a\nssl.keystore.alias=a\nhttp.proxy=a')
    expect(loadCommandConfig(io)).toEqual({ security: {} })
    expect(io.notes).toHaveLength(4)
  })

  it('accepts standard Kafka client properties without a warning', () => {
    const io = ioWith(
      `ssl.truststore.password=a
       ssl.enabled.protocols=TLSv1.3
       max.poll.records=10
       key.deserializer=org.apache.kafka.common.serialization.StringDeserializer
       queue.buffering.max.ms=5
       topic.auto.offset.reset=earliest
       topic.metadata.refresh.interval.ms=1000
       https.ca.location=a
       ssl.crl.location=a
       http.url=a:1`,
    )
    loadCommandConfig(io)
    expect(io.notes).toEqual([])
  })

  it.each([
    [
      'secruity.protocol=SSL',
      'line 1: unknown client setting secruity.protocol; did you mean security.protocol?',
    ],
    ['SASL_JAAS_CONFIG=a', 'did you mean sasl.jaas.config?'],
    ['client.id=a\n"http.url": "a:1"', 'line 2'],
    ['client.id=a\n-----END PRIVATE KEY-----', "line 2 does not start with a setting's name"],
    ['security.protocol=TLS', "invalid security.protocol 'TLS': expected one of PLAINTEXT, SSL"],
    ['security.protocol=SASL_SSL', 'sasl.mechanism is not set: expected one of PLAIN'],
    [
      'security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.username=a',
      'the SASL password is missing: set',
    ],
    [
      'security.protocol=SSL\nssl.keystore.location=DIR/jks',
      "is a JKS keystore, which is not supported; convert it with 'keytool",
    ],
    [
      'security.protocol=SSL\nssl.truststore.location=DIR/jks',
      "is not in PEM format; convert it with 'keytool",
    ],
    ['security.protocol=SSL\nssl.ca.location=DIR/none', 'file not found'],
    ['security.protocol=SSL\nssl.key.location=DIR/client.properties', 'a private key but no certificate'],
  ])('rejects invalid properties: %j', (properties, message) => {
    const files = { jks: Buffer.from([0xfe, 0xed, 0xfe, 0xed]).toString('latin1') }
    const io = ioWith(properties, {})
    writeFileSync(join(io.variables[COMMAND_CONFIG_ENV]!, '../jks'), files.jks, 'latin1')
    expect(() => loadCommandConfig(io)).toThrow(message)
  })
})

describe('HTTP requests with a command config file', () => {
  async function serve(): Promise<{ readonly url: string; readonly received: unknown[] }> {
    const received: unknown[] = []
    const server = createServer({ key: RECEIVER_KEY, cert: RECEIVER_CERTIFICATE }, (request, response) => {
      received.push(request.headers.authorization)
      response.end('{}')
    })
    cleanups.push(
      () => server.close(),
      () => server.closeAllConnections(),
    )
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    return { url: `127.0.0.1:${(server.address() as AddressInfo).port}`, received }
  }
  const SECURE = `security.protocol=SASL_SSL
    sasl.mechanism=PLAIN
    sasl.username=alice
    sasl.password=secret
    ssl.ca.location=DIR/ca.pem`
  const NO_HOSTNAME_CHECK = 'ssl.endpoint.identification.algorithm='

  it('use TLS and the SASL credentials', async () => {
    const { url, received } = await serve()
    const io = ioWith(`${SECURE}\n${NO_HOSTNAME_CHECK}\nhttp.url=https://${url}`, { 'ca.pem': AUTHORITY })
    expect(await new BrokerHttpClient(io, {}).GET('/v1/locks')).toMatchObject({ response: { ok: true } })
    expect(received).toEqual([`Basic ${Buffer.from('alice:secret').toString('base64')}`])
  })

  it('default to the host in bootstrap.servers', () => {
    const io = ioWith('bootstrap.servers=a.example:9092,b.example')
    expect(new BrokerHttpClient(io, {}).address).toBe('a.example:9644')
    expect(new BrokerHttpClient(new FakeIo(), {}).address).toBe('127.0.0.1:9644')
  })

  // On macOS, a connection to 127.0.0.2 hangs.
  it.runIf(process.platform === 'linux')('prefer the host in --bootstrap', async () => {
    const io = ioWith('bootstrap.servers=a.example:9092')
    expect(await runCli(['--bootstrap', '127.0.0.2:1', 'role', 'list'], io)).toBe(EXIT_UNREACHABLE)
    expect(io.notes.join()).toContain("cannot reach the broker's HTTP API at 127.0.0.2:9644")
  })

  it('send the API key if one is configured', async () => {
    const { url, received } = await serve()
    const io = ioWith(`${SECURE}\n${NO_HOSTNAME_CHECK}\nhttp.url=${url}\nhttp.api.key=k1`, {
      'ca.pem': AUTHORITY,
    })
    await new BrokerHttpClient(io, {}).GET('/v1/locks')
    expect(received).toEqual(['Bearer k1'])
  })

  it('are not sent if the certificate is for a different host', async () => {
    const { url, received } = await serve()
    const io = ioWith(`${SECURE}\nhttp.url=${url}`, { 'ca.pem': AUTHORITY })
    await expect(new BrokerHttpClient(io, {}).GET('/v1/locks')).rejects.toThrow(
      `${url}: the broker's certificate is for a different host (DNS:receiver.example)`,
    )
    expect(received).toEqual([])
  })
})

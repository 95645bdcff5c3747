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
} from '../test/support/certificates.ts'
import { FakeIo } from '../test/support/fake-io.ts'
import { testDirectory } from '../test/support/test-directory.ts'
import { BrokerHttp } from './broker-http.ts'
import { COMMAND_CONFIG, commandConfigOf } from './command-config.ts'
import { EXIT_UNREACHABLE } from './exit-code.ts'
import { run } from './program.ts'

const cleanUp: (() => unknown)[] = []
afterEach(() => {
  for (const step of cleanUp.splice(0)) step()
})

/** The world of a command that is given these client properties. `files`: what stands beside them, at DIR. */
function ioWith(properties: string, files: Readonly<Record<string, string>> = {}): FakeIo {
  const directory = testDirectory()
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text)
  const path = join(directory, 'client.properties')
  writeFileSync(path, properties.replaceAll('DIR', directory))
  const io = new FakeIo()
  io.variables[COMMAND_CONFIG] = path
  return io
}

describe('client properties', () => {
  it('of Java and of librdkafka mean the same', () => {
    const files = { 'ca.pem': AUTHORITY, 'me.pem': SENDER_KEY + SENDER_CERTIFICATE }
    const java = commandConfigOf(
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
    const librdkafka = commandConfigOf(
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

  it('with a token have it read at each login', async () => {
    const io = ioWith(
      `security.protocol=SASL_PLAINTEXT
       sasl.mechanism=OAUTHBEARER
       sasl.oauthbearer.token.endpoint.url=file://DIR/token`,
      { token: 'a.b.c\n' },
    )
    const { sasl } = commandConfigOf(io).security
    expect(sasl?.mechanism === 'oauthbearer' && (await sasl.oauthBearerProvider())).toEqual({
      value: 'a.b.c',
    })
  })

  it('are told which of their names no client knows, once', () => {
    const io = ioWith('secruity.protocol=SSL\nshoe.size=43\nclient.id=a\nMIGHAgEAMBMGByqGSM49')
    for (let time = 0; time < 2; time++) expect(commandConfigOf(io)).toEqual({ security: {} })
    const path = io.variables[COMMAND_CONFIG]
    expect(io.notes).toEqual([
      `${path}: ignored unknown client setting secruity.protocol; did you mean security.protocol?`,
      `${path}: ignored unknown client setting shoe.size`,
      `${path}: ignored line 4, which is not a client setting`,
    ])
  })

  it('may hold whatever the clients of Kafka know', () => {
    const io = ioWith(
      `ssl.truststore.password=a
       ssl.enabled.protocols=TLSv1.3
       max.poll.records=10
       key.deserializer=org.apache.kafka.common.serialization.StringDeserializer
       queue.buffering.max.ms=5
       topic.auto.offset.reset=earliest
       topic.metadata.refresh.interval.ms=1000
       http.url=a:1`,
    )
    commandConfigOf(io)
    expect(io.notes).toEqual([])
  })

  it.each([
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
    ['security.protocol=SSL\nssl.key.location=DIR/jks', 'a private key but no certificate'],
  ])('that make no sense are refused: %j', (properties, fault) => {
    const files = { jks: Buffer.from([0xfe, 0xed, 0xfe, 0xed]).toString('latin1') }
    const io = ioWith(properties, {})
    writeFileSync(join(io.variables[COMMAND_CONFIG]!, '../jks'), files.jks, 'latin1')
    expect(() => commandConfigOf(io)).toThrow(fault)
  })
})

describe('the HTTP listener of a broker', () => {
  async function serve(): Promise<{ readonly url: string; readonly heard: unknown[] }> {
    const heard: unknown[] = []
    const server = createServer({ key: RECEIVER_KEY, cert: RECEIVER_CERTIFICATE }, (request, response) => {
      heard.push(request.headers.authorization)
      response.end('{}')
    })
    cleanUp.push(
      () => server.close(),
      () => server.closeAllConnections(),
    )
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    return { url: `127.0.0.1:${(server.address() as AddressInfo).port}`, heard }
  }
  const SECURE = `security.protocol=SASL_SSL
    sasl.mechanism=PLAIN
    sasl.username=alice
    sasl.password=secret
    ssl.ca.location=DIR/ca.pem`
  const ANY_NAME = 'ssl.endpoint.identification.algorithm='

  it('is spoken to over TLS, by the same user', async () => {
    const { url, heard } = await serve()
    const io = ioWith(`${SECURE}\n${ANY_NAME}\nhttp.url=https://${url}`, { 'ca.pem': AUTHORITY })
    expect(await new BrokerHttp(io, {}).askJson('GET', '/')).toMatchObject({ isOk: true })
    expect(heard).toEqual([`Basic ${Buffer.from('alice:secret').toString('base64')}`])
  })

  it('is looked for where the settings say that Kafka is', () => {
    const io = ioWith('bootstrap.servers=a.example:9092,b.example')
    expect(new BrokerHttp(io, {}).address).toBe('a.example:9644')
    expect(new BrokerHttp(new FakeIo(), {}).address).toBe('127.0.0.1:9644')
  })

  it('is looked for where the command line says that Kafka is', async () => {
    const io = ioWith('bootstrap.servers=a.example:9092')
    expect(await run(['--bootstrap', '127.0.0.2:1', 'role', 'list'], io)).toBe(EXIT_UNREACHABLE)
    expect(io.notes.join()).toContain("cannot reach the broker's HTTP API at 127.0.0.2:9644")
  })

  it('is given an API key where there is one', async () => {
    const { url, heard } = await serve()
    const io = ioWith(`${SECURE}\n${ANY_NAME}\nhttp.url=${url}\nhttp.api.key=k1`, { 'ca.pem': AUTHORITY })
    await new BrokerHttp(io, {}).askJson('GET', '/')
    expect(heard).toEqual(['Bearer k1'])
  })

  it('is told nothing where its certificate is another’s', async () => {
    const { url, heard } = await serve()
    const io = ioWith(`${SECURE}\nhttp.url=${url}`, { 'ca.pem': AUTHORITY })
    await expect(new BrokerHttp(io, {}).askJson('GET', '/')).rejects.toThrow(
      `${url}: the broker's certificate is for a different host (DNS:receiver.example)`,
    )
    expect(heard).toEqual([])
  })
})

import { describe, expect, it, onTestFinished } from 'vitest'
import { AUTHORITY, RECEIVER_CERTIFICATE, RECEIVER_KEY } from '../../../test/support/data/certificates.ts'
import { scramKeys } from '../../../test/support/data/scram-keys.ts'
import { FakeBroker, type FakeHandlers, HANG_UP } from '../../../test/support/fakes/fake-broker.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { defaultMetadataRequest, defaultMetadataResponse } from '../../protocol/generated/metadata.ts'
import type { SaslExchange, SaslMechanism } from '../../security/sasl/mechanism.ts'
import { plainMechanism } from '../../security/sasl/plain.ts'
import { scramMechanism } from '../../security/sasl/scram.ts'
import type { SaslOptions, TlsOptions } from './client-security.ts'
import type { Connection } from './connection.ts'
import { SaslClient } from './sasl-client.ts'
import { openNegotiated } from './version-negotiation.ts'

const PASSWORD = 'pass,word=é'
const PLAIN: SaslOptions = { mechanism: 'plain', username: 'alice', password: PASSWORD }
const METADATA = { ...defaultMetadataRequest(), topics: [] }

const sessionOf = (name: string) => ({
  principal: { name, scope: null },
  expiresMs: null,
  isTokenAuthenticated: false,
})

const plain = plainMechanism({
  verifyPassword: (user, password) => user === 'alice' && password === PASSWORD,
  passwordSession: sessionOf,
})

async function scram(): Promise<SaslMechanism> {
  const keys = await scramKeys(PASSWORD, 'SCRAM-SHA-512')
  return scramMechanism('SCRAM-SHA-512', {
    users: { keysOrDecoy: () => keys, isCurrent: (user) => user === 'alice', passwordSession: sessionOf },
    tokens: () => null,
    randomBytes: (count) => Buffer.alloc(count, 7),
  })
}

/** Creates the handlers of a fake broker that supports one SASL mechanism. */
function saslHandlers(mechanism: SaslMechanism, sessionLifetimeMs = 0): FakeHandlers {
  let exchange: SaslExchange
  return {
    SaslHandshake: (request) => {
      exchange = mechanism.createExchange({ clientHost: 'host', channelBinding: Buffer.alloc(0) })
      const isKnown = request.mechanism === mechanism.name
      const errorCode = isKnown ? 0 : ERROR_CODES.UNSUPPORTED_SASL_MECHANISM
      return { errorCode, mechanisms: [mechanism.name] }
    },
    SaslAuthenticate: async ({ authBytes }) => {
      const step = await exchange.respond(authBytes)
      if (step.kind !== 'rejected')
        return { errorCode: 0, errorMessage: '', authBytes: step.bytes, sessionLifetimeMs }
      const errorCode = ERROR_CODES.SASL_AUTHENTICATION_FAILED
      return { errorCode, errorMessage: step.message, authBytes: Buffer.alloc(0), sessionLifetimeMs: 0 }
    },
    Metadata: () => defaultMetadataResponse(),
  }
}

async function brokerWith(handlers: FakeHandlers, tls: TlsOptions | null = null): Promise<FakeBroker> {
  const broker = await FakeBroker.listen(handlers, tls)
  onTestFinished(() => broker.close())
  return broker
}

async function connectTo(
  broker: FakeBroker,
  sasl: SaslOptions | null,
  ssl: boolean | TlsOptions = false,
  environment = new ManualEnvironment(),
): Promise<Connection> {
  const timeouts = { connectTimeoutMs: 1_000, requestTimeoutMs: 500 }
  const options = { address: broker.address, clientId: 'test', environment, ...timeouts, ssl }
  const connection = await openNegotiated(options, sasl === null ? null : new SaslClient(sasl, environment))
  onTestFinished(() => connection.close())
  return connection
}

const apisOf = (broker: FakeBroker): readonly string[] => broker.received.map(({ api }) => api)

describe('SASL authentication', () => {
  it('runs after ApiVersions and before all other requests', async () => {
    const broker = await brokerWith(saslHandlers(plain))
    const connection = await connectTo(broker, PLAIN)
    await connection.request('Metadata', METADATA)
    expect(apisOf(broker)).toEqual(['ApiVersions', 'SaslHandshake', 'SaslAuthenticate', 'Metadata'])
  })

  it('C1-C3: completes SCRAM without sending the password', async () => {
    const broker = await brokerWith(saslHandlers(await scram()))
    await connectTo(broker, { ...PLAIN, mechanism: 'scram-sha-512' })
    const sent = broker.requestsOf('SaslAuthenticate').map(({ authBytes }) => authBytes.toString())
    expect(sent).toHaveLength(2)
    expect(sent.join()).not.toContain(PASSWORD)
  })

  it('F1: fails with a non-retriable error that names the user', async () => {
    const broker = await brokerWith(saslHandlers(plain))
    await expect(connectTo(broker, { ...PLAIN, password: 'x' })).rejects.toMatchObject({
      name: 'SASL_AUTHENTICATION_FAILED',
      message: expect.stringMatching(
        /^cannot authenticate as alice: Authentication failed: Invalid username/,
      ),
      retriable: false,
    })
  })

  it('S7: lists the supported mechanisms if the requested one is unsupported', async () => {
    const broker = await brokerWith(saslHandlers(await scram()))
    await expect(connectTo(broker, PLAIN)).rejects.toThrow('the broker supports only SCRAM-SHA-512')
  })

  it('O1, O3: gets the OAuth token from the provider and acknowledges a rejection', async () => {
    const rejection = Buffer.from('{"status":"invalid_token"}')
    const DEFAULT_FIELDS = { errorMessage: '', sessionLifetimeMs: 0 }
    const broker = await brokerWith({
      SaslHandshake: () => ({ errorCode: 0, mechanisms: ['OAUTHBEARER'] }),
      SaslAuthenticate: ({ authBytes }) =>
        authBytes.length > 1
          ? { ...DEFAULT_FIELDS, errorCode: 0, authBytes: rejection }
          : {
              ...DEFAULT_FIELDS,
              errorCode: 58,
              errorMessage: rejection.toString(),
              authBytes: Buffer.alloc(0),
            },
    })
    const oauthBearerProvider = async () => ({ value: 'a.b.c' })
    await expect(connectTo(broker, { mechanism: 'oauthbearer', oauthBearerProvider })).rejects.toThrow(
      'cannot authenticate with the OAuth token: the broker rejected the token ({"status":"invalid_token"}); get a new token',
    )
    const sent = broker.requestsOf('SaslAuthenticate').map(({ authBytes }) => authBytes.toString())
    expect(sent).toEqual(['n,,\x01auth=Bearer a.b.c\x01\x01', '\x01'])
  })
})

describe('SASL re-authentication', () => {
  it('R2, R6: renews an expiring session before sending further requests', async () => {
    const environment = new ManualEnvironment()
    const broker = await brokerWith(saslHandlers(plain, 10_000))
    const connection = await connectTo(broker, PLAIN, false, environment)
    environment.advance(8_000)
    await connection.request('Metadata', METADATA)
    expect(broker.requestsOf('SaslHandshake')).toHaveLength(1)
    environment.advance(1_500)
    await Promise.all([connection.request('Metadata', METADATA), connection.request('Metadata', METADATA)])
    expect(apisOf(broker).slice(4)).toEqual(['SaslHandshake', 'SaslAuthenticate', 'Metadata', 'Metadata'])
  })

  it('R7: fails the queued requests if the broker rejects the credentials', async () => {
    const environment = new ManualEnvironment()
    let isKnown = true
    const mechanism = plainMechanism({ verifyPassword: () => isKnown, passwordSession: sessionOf })
    const broker = await brokerWith(saslHandlers(mechanism, 10_000))
    const connection = await connectTo(broker, PLAIN, false, environment)
    isKnown = false
    environment.advance(10_000)
    await expect(connection.request('Metadata', METADATA)).rejects.toThrow('cannot authenticate as alice')
    expect(connection.closeError).toMatchObject({ name: 'SASL_AUTHENTICATION_FAILED' })
    expect(broker.requestsOf('Metadata')).toEqual([])
  })
})

describe('TLS', () => {
  const identity = { key: RECEIVER_KEY, cert: RECEIVER_CERTIFICATE }
  const trust = { ca: AUTHORITY, servername: 'receiver.example' }

  it('connects to a broker whose certificate is signed by a trusted CA', async () => {
    const broker = await brokerWith(saslHandlers(plain), identity)
    const connection = await connectTo(broker, PLAIN, trust)
    expect(await connection.request('Metadata', METADATA)).toMatchObject({ errorCode: 0 })
  })

  it.each<[string, boolean | TlsOptions, string]>([
    ['an untrusted CA', true, 'certificate is not signed by a trusted CA'],
    ['a hostname mismatch', { ca: AUTHORITY }, 'certificate is for a different host (DNS:receiver.example)'],
  ])('fails with a non-retriable error on %s', async (_, ssl, reason) => {
    const broker = await brokerWith(saslHandlers(plain), identity)
    await expect(connectTo(broker, null, ssl)).rejects.toMatchObject({
      name: 'SecurityError',
      message: expect.stringContaining(reason),
      retriable: false,
    })
  })

  it('rejects an invalid client key', async () => {
    const broker = await brokerWith(saslHandlers(plain), identity)
    await expect(connectTo(broker, null, { key: 'x', cert: 'y' })).rejects.toThrow(
      "cannot use the client's TLS key and certificates",
    )
  })

  it('T6: suggests TLS if the broker closes a plaintext connection immediately', async () => {
    const broker = await brokerWith(saslHandlers(plain), identity)
    await expect(connectTo(broker, null)).rejects.toThrow(
      'closed the connection immediately: the listener may require TLS',
    )
  })

  it('T6: detects a listener that does not use TLS', async () => {
    const broker = await brokerWith(saslHandlers(plain))
    await expect(connectTo(broker, null, trust)).rejects.toThrow('this listener may not use TLS')
  })
})

it('S3: suggests authentication if the broker disconnects at the first request', async () => {
  const broker = await brokerWith({ Metadata: () => HANG_UP })
  const connection = await connectTo(broker, null)
  await expect(connection.request('Metadata', METADATA)).rejects.toThrow(
    'the broker closed the connection immediately: the listener may require authentication',
  )
})

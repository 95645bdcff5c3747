import { describe, expect, it } from 'vitest'
import {
  frameOf,
  type NetFixture,
  type RawClient,
  startNetFixture,
} from '../../../test/support/fixtures/net-fixture.ts'
import { until } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { ZERO_UUID } from '../../base/uuid.ts'
import type { Principal } from '../../model/security/access-control.ts'
import { API_TABLE, type ApiName, decodeResponse, type IncomingResponseOf } from '../../protocol/api.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { defaultApiVersionsResponse } from '../../protocol/generated/connection.ts'
import type { SaslMechanism, SaslStep } from '../../security/sasl/mechanism.ts'
import type { SaslServerOptions } from './sasl-server-authenticator.ts'

const { ILLEGAL_SASL_STATE, NONE, SASL_AUTHENTICATION_FAILED, UNSUPPORTED_SASL_MECHANISM } = ERROR_CODES
const DELAY_MS = 100
const NO_BYTES = Buffer.alloc(0)

/**
 * A SASL mechanism that sends `steps` challenges, then accepts the next message as the user name unless it is
 * empty.
 */
class FakeMechanism implements SaslMechanism {
  readonly name: string
  readonly #steps: number
  readonly #expiresMs: number | null

  constructor(name: string, steps = 0, expiresMs: number | null = null) {
    this.name = name
    this.#steps = steps
    this.#expiresMs = expiresMs
  }

  createExchange() {
    let stepsLeft = this.#steps
    return {
      respond: async (message: Buffer): Promise<SaslStep> => {
        if (stepsLeft-- > 0) return { kind: 'challenge', bytes: Buffer.from('go on') }
        const user = message.toString()
        if (user === '') return { kind: 'rejected', message: 'nobody' }
        const principal: Principal = { name: user, scope: null }
        const session = { principal, expiresMs: this.#expiresMs, isTokenAuthenticated: false }
        return { kind: 'authenticated', bytes: Buffer.from('welcome'), session }
      },
    }
  }
}

interface LoginFixture extends NetFixture {
  readonly environment: ManualEnvironment
  /** The principal of each Heartbeat request that reached the handler. */
  readonly users: string[]
  readonly rejections: string[]
}

async function startLoginFixture(
  overrides: Partial<SaslServerOptions> = {},
  expiresMs?: number,
  connectionsMax?: number,
): Promise<LoginFixture> {
  const environment = new ManualEnvironment()
  const users: string[] = []
  const rejections: string[] = []
  const illegal = { errorCode: ILLEGAL_SASL_STATE }
  const fixture = await startNetFixture(
    {
      ApiVersions: () => defaultApiVersionsResponse(),
      Heartbeat: (_, { connection }) => {
        users.push(connection.principal.name)
        return { throttleTimeMs: 0, errorCode: NONE }
      },
      SaslHandshake: () => ({ ...illegal, mechanisms: [] }),
      SaslAuthenticate: () => ({
        ...illegal,
        errorMessage: '',
        authBytes: NO_BYTES,
        sessionLifetimeMs: 0,
      }),
    },
    {
      environment,
      connectionsMax,
      login: {
        environment,
        isRequired: true,
        mechanisms: new Map([
          ['SHORT', new FakeMechanism('SHORT', 0, expiresMs ?? null)],
          ['LONG', new FakeMechanism('LONG', 2)],
        ]),
        internalMechanisms: new Map([['HIDDEN', new FakeMechanism('HIDDEN')]]),
        sessionMsMax: () => 0,
        onFailure: (_client, _mechanism, reason) => {
          rejections.push(reason)
          return DELAY_MS
        },
        onSuccess: () => {},
        ...overrides,
      },
    },
  )
  return Object.assign(fixture, { environment, users, rejections })
}

async function readResponse<Name extends ApiName>(
  client: RawClient,
  name: Name,
  version = API_TABLE[name].versionMax,
): Promise<IncomingResponseOf<Name>> {
  const frame = await client.next()
  return decodeResponse(API_TABLE[name], version, frame.readInt32BE(0), frame)
}

const handshake = (mechanism: string, version = 1): Buffer =>
  frameOf('SaslHandshake', 1, { mechanism }, version)
const authenticate = (text: string): Buffer =>
  frameOf('SaslAuthenticate', 2, { authBytes: Buffer.from(text) })
const heartbeat = (): Buffer =>
  frameOf('Heartbeat', 3, { groupId: 'g', generationId: 1, memberId: 'm', groupInstanceId: null })

async function connectAndLogIn(fixture: LoginFixture, user = 'alice'): Promise<RawClient> {
  const client = await fixture.connect()
  client.write(handshake('SHORT'))
  expect(await readResponse(client, 'SaslHandshake', 1)).toMatchObject({ errorCode: NONE })
  client.write(authenticate(user))
  expect(await readResponse(client, 'SaslAuthenticate')).toMatchObject({ errorCode: NONE, errorMessage: '' })
  return client
}

describe('SASL authentication', () => {
  it('serves requests pipelined after the last SASL message as the authenticated user', async () => {
    const fixture = await startLoginFixture()
    const client = await fixture.connect()
    client.write(frameOf('ApiVersions', 0, { clientSoftwareName: 'a', clientSoftwareVersion: '1' }))
    client.write(
      Buffer.concat([
        handshake('LONG'),
        authenticate('a'),
        authenticate('b'),
        authenticate('bob'),
        heartbeat(),
      ]),
    )
    await client.next()
    expect(await readResponse(client, 'SaslHandshake', 1)).toEqual({
      errorCode: NONE,
      mechanisms: ['SHORT', 'LONG'],
    })
    for (const [text, sessionLifetimeMs] of [
      ['go on', 0],
      ['go on', 0],
      ['welcome', 0],
    ] as const)
      expect(await readResponse(client, 'SaslAuthenticate')).toMatchObject({
        authBytes: Buffer.from(text),
        sessionLifetimeMs,
      })
    expect(await readResponse(client, 'Heartbeat')).toMatchObject({ errorCode: NONE })
    expect(fixture.users).toEqual(['bob'])
  })

  it('closes the connection if a request other than ApiVersions precedes the handshake', async () => {
    const fixture = await startLoginFixture()
    for (const first of [heartbeat(), authenticate('alice')]) {
      const client = await fixture.connect()
      client.write(first)
      await client.closed
      expect(client.frameCount).toBe(0)
    }
    expect(fixture.users).toEqual([])
  })

  /** Sends `request` on two connections: right after the handshake, and after the first SASL message. */
  async function sendDuringAuthentication(
    fixture: LoginFixture,
    request: Buffer,
  ): Promise<readonly RawClient[]> {
    const clients: RawClient[] = []
    for (const before of [[handshake('LONG')], [handshake('LONG'), authenticate('a')]]) {
      const client = await fixture.connect()
      client.write(Buffer.concat(before))
      for (const _ of before) await client.next()
      client.write(Buffer.concat([request, authenticate('b'), authenticate('bob'), heartbeat()]))
      clients.push(client)
    }
    await expect.poll(() => fixture.rejections.length).toBe(2)
    fixture.environment.advance(DELAY_MS - 1)
    for (const client of clients) expect(client.frameCount).toBe(0)
    fixture.environment.advance(1)
    return clients
  }

  const topic = { name: 'orders', topicId: ZERO_UUID }
  const metadataRequest = {
    topics: [topic],
    allowAutoTopicCreation: false,
    includeClusterAuthorizedOperations: false,
    includeTopicAuthorizedOperations: false,
  }
  const errorCode = ILLEGAL_SASL_STATE
  it.each([
    ['Heartbeat', 4, heartbeat(), { errorCode }],
    ['SaslHandshake', 1, handshake('SHORT'), { errorCode, mechanisms: [] }],
    [
      'ApiVersions',
      3,
      frameOf('ApiVersions', 3, { clientSoftwareName: 'a', clientSoftwareVersion: '1' }, 3),
      { errorCode },
    ],
    ['Metadata', 4, frameOf('Metadata', 3, metadataRequest, 4), { topics: [{ name: 'orders', errorCode }] }],
  ] as const)(
    'returns ILLEGAL_SASL_STATE and disconnects on %s during authentication',
    async (name, version, request, response) => {
      const fixture = await startLoginFixture()
      for (const client of await sendDuringAuthentication(fixture, request)) {
        expect(await readResponse(client, name, version)).toMatchObject(response)
        await client.closed
        expect(client.frameCount).toBe(0)
      }
      expect(fixture.users).toEqual([])
    },
  )

  it('disconnects without a response if it cannot build an ILLEGAL_SASL_STATE response', async () => {
    const fixture = await startLoginFixture()
    const many = Array.from({ length: 101 }, () => topic)
    const requests = [
      frameOf('Metadata', 3, { ...metadataRequest, topics: null }, 4),
      frameOf('Metadata', 3, { ...metadataRequest, topics: many }, 4),
      Buffer.from([0, 0, 0, 4, 0, 12, 0, 4]),
      Buffer.from([0, 0, 0, 10, 0x7f, 0, 0, 0, 0, 0, 0, 3, 0, 0]),
    ]
    for (const request of requests) {
      fixture.rejections.length = 0
      for (const client of await sendDuringAuthentication(fixture, request)) {
        await client.closed
        expect(client.frameCount).toBe(0)
      }
    }
    expect(fixture.users).toEqual([])
  })

  it('supports pre-KIP-152 framing', async () => {
    const fixture = await startLoginFixture()
    const client = await fixture.connect()
    client.write(handshake('LONG', 0))
    await client.next()
    for (const [text, response] of [
      ['a', 'go on'],
      ['b', 'go on'],
      ['bob', 'welcome'],
    ] as const) {
      client.write(Buffer.concat([Buffer.from([0, 0, 0, text.length]), Buffer.from(text)]))
      expect((await client.next()).toString()).toBe(response)
    }
    client.write(heartbeat())
    await client.next()
    expect(fixture.users).toEqual(['bob'])
  })

  it('delays the response to a failed attempt, then disconnects', async () => {
    const fixture = await startLoginFixture()
    const client = await fixture.connect()
    client.write(Buffer.concat([handshake('SHORT'), authenticate('')]))
    await client.next()
    await expect.poll(() => fixture.rejections).toEqual(['nobody'])
    fixture.environment.advance(DELAY_MS - 1)
    expect(client.frameCount).toBe(0)
    fixture.environment.advance(1)
    expect(await readResponse(client, 'SaslAuthenticate')).toMatchObject({
      errorCode: SASL_AUTHENTICATION_FAILED,
      errorMessage: 'nobody',
    })
    await client.closed
  })

  it('rejects an unknown mechanism and lists all but the inter-broker mechanisms', async () => {
    const fixture = await startLoginFixture()
    const client = await fixture.connect()
    client.write(handshake('short'))
    await expect.poll(() => fixture.rejections.length).toBe(1)
    fixture.environment.advance(DELAY_MS)
    expect(await readResponse(client, 'SaslHandshake', 1)).toEqual({
      errorCode: UNSUPPORTED_SASL_MECHANISM,
      mechanisms: ['SHORT', 'LONG'],
    })
    await client.closed
    const broker = await fixture.connect()
    broker.write(Buffer.concat([handshake('HIDDEN'), authenticate('b'), heartbeat()]))
    for (let count = 0; count < 3; count++) await broker.next()
    expect(fixture.users).toEqual(['b'])
  })

  it('does not let unauthenticated clients reserve shared request memory', async () => {
    const fixture = await startLoginFixture()
    const authenticated = await connectAndLogIn(fixture)
    const announced = Buffer.alloc(8)
    announced.writeInt32BE(500_000)
    const unauthenticated = await Promise.all(Array.from({ length: 40 }, () => fixture.connect()))
    for (const client of unauthenticated) client.write(announced)
    authenticated.write(heartbeat())
    await authenticated.next()
    expect(fixture.budget.usedBytes).toBe(0)
    expect(await connectAndLogIn(fixture, 'bob')).toBeDefined()
  })

  it('evicts only unauthenticated connections when the listener is full', async () => {
    const fixture = await startLoginFixture({}, undefined, 2)
    const authenticated = await connectAndLogIn(fixture)
    const slow = await fixture.connect()
    slow.write(handshake('LONG'))
    await slow.next()
    await connectAndLogIn(fixture)
    await slow.closed
    authenticated.write(heartbeat())
    await authenticated.next()
  })

  it('limits unauthenticated clients to 512 KiB and 10 seconds (CVE-2022-34917)', async () => {
    const fixture = await startLoginFixture()
    const large = await fixture.connect()
    large.write(Buffer.from([0, 8, 0, 1, 0, 18, 0, 0]))
    await large.closed
    const slow = await fixture.connect()
    slow.write(handshake('LONG'))
    await slow.next()
    const authenticated = await connectAndLogIn(fixture)
    for (let seconds = 0; seconds < 13; seconds++) fixture.environment.advance(1000)
    await slow.closed
    authenticated.write(heartbeat())
    await authenticated.next()
  })
})

describe('SASL session expiry', () => {
  it('returns the session lifetime and allows only re-authentication after it', async () => {
    const fixture = await startLoginFixture({ sessionMsMax: () => 5000 })
    const client = await fixture.connect()
    client.write(Buffer.concat([handshake('SHORT'), authenticate('alice')]))
    await client.next()
    expect(await readResponse(client, 'SaslAuthenticate')).toMatchObject({ sessionLifetimeMs: 5000 })
    fixture.environment.advance(4999)
    client.write(heartbeat())
    await client.next()
    fixture.environment.advance(1)
    client.write(Buffer.concat([handshake('SHORT'), authenticate('alice'), heartbeat()]))
    for (let count = 0; count < 3; count++) await client.next()
    fixture.environment.advance(5000)
    client.write(heartbeat())
    await client.closed
    expect(fixture.users).toEqual(['alice', 'alice'])
  })

  it('caps the session lifetime at the expiry of the credential', async () => {
    const fixture = await startLoginFixture(
      { sessionMsMax: () => 5000 },
      new ManualEnvironment().wallMs() + 2000,
    )
    const client = await fixture.connect()
    client.write(Buffer.concat([handshake('SHORT'), authenticate('alice')]))
    await client.next()
    expect(await readResponse(client, 'SaslAuthenticate')).toMatchObject({ sessionLifetimeMs: 2000 })
  })

  it('rejects re-authentication with a different user or mechanism', async () => {
    const fixture = await startLoginFixture({ sessionMsMax: () => 5000 })
    for (const [mechanism, user] of [
      ['SHORT', 'bob'],
      ['HIDDEN', 'alice'],
    ] as const) {
      const client = await connectAndLogIn(fixture)
      const before = fixture.rejections.length
      client.write(Buffer.concat([handshake(mechanism), authenticate(user)]))
      await client.next()
      await expect.poll(() => fixture.rejections.length).toBe(before + 1)
      fixture.environment.advance(DELAY_MS)
      expect(await readResponse(client, 'SaslAuthenticate')).toMatchObject({
        errorCode: SASL_AUTHENTICATION_FAILED,
      })
      await client.closed
    }
  })
})

it('rejects re-authentication if the session does not expire', async () => {
  const fixture = await startLoginFixture()
  const client = await connectAndLogIn(fixture)
  client.write(handshake('SHORT'))
  expect(await readResponse(client, 'SaslHandshake', 1)).toMatchObject({ errorCode: ILLEGAL_SASL_STATE })
  client.write(heartbeat())
  await client.next()
})

it('lets a broker authenticate on a listener that does not require authentication', async () => {
  const fixture = await startLoginFixture({ isRequired: false, mechanisms: new Map() })
  const client = await fixture.connect()
  client.write(Buffer.concat([heartbeat(), handshake('SHORT')]))
  await client.next()
  expect(await readResponse(client, 'SaslHandshake', 1)).toEqual({
    errorCode: ILLEGAL_SASL_STATE,
    mechanisms: [],
  })
  client.write(Buffer.concat([handshake('HIDDEN'), authenticate('b'), heartbeat()]))
  for (let count = 0; count < 3; count++) await client.next()
  expect(fixture.users).toEqual(['ANONYMOUS', 'b'])
})

it('releases the memory of a rejected request if its client disconnects during the delay', async () => {
  const fixture = await startLoginFixture({ isRequired: false })
  const client = await fixture.connect()
  client.write(Buffer.concat([handshake('HIDDEN'), heartbeat()]))
  await until(() => fixture.rejections.length === 1)
  client.socket.destroy()
  await until(() => fixture.listener.connectionCount === 0)
  fixture.environment.advance(DELAY_MS)
  expect(fixture.budget.usedBytes).toBe(0)
})

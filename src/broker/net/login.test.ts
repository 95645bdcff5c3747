import { describe, expect, it } from 'vitest'
import { frameOf, type NetRig, type RawClient, startNetRig } from '../../../test/support/net-rig.ts'
import type { Principal } from '../../base/access.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { ZERO_UUID } from '../../base/uuid.ts'
import { API_TABLE, type ApiName, decodeResponse, type IncomingResponseOf } from '../../protocol/api.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { defaultApiVersionsResponse } from '../../protocol/generated/connection.ts'
import type { SaslMechanism, SaslStep } from '../../security/sasl/mechanism.ts'
import type { LoginSetting } from './login.ts'

const { ILLEGAL_SASL_STATE, NONE, SASL_AUTHENTICATION_FAILED, UNSUPPORTED_SASL_MECHANISM } = ERROR_CODES
const DELAY_MS = 100
const NO_BYTES = Buffer.alloc(0)

/** A mechanism that takes whoever says `name`, after `steps` more messages, for that user. `later`: each answer comes in a later turn. */
class SaidName implements SaslMechanism {
  readonly name: string
  readonly #steps: number
  readonly #expiresMs: number | null

  constructor(name: string, steps = 0, expiresMs: number | null = null) {
    this.name = name
    this.#steps = steps
    this.#expiresMs = expiresMs
  }

  begin() {
    let left = this.#steps
    return {
      respond: async (message: Buffer): Promise<SaslStep> => {
        if (left-- > 0) return { kind: 'challenge', bytes: Buffer.from('go on') }
        const user = message.toString()
        if (user === '') return { kind: 'refused', message: 'nobody' }
        const principal: Principal = { name: user, scope: null }
        const session = { principal, expiresMs: this.#expiresMs, isByToken: false }
        return { kind: 'authenticated', bytes: Buffer.from('welcome'), session }
      },
    }
  }
}

interface LoginRig extends NetRig {
  readonly environment: ManualEnvironment
  /** The users who have asked for a heartbeat. */
  readonly users: string[]
  readonly refusals: string[]
}

async function startLoginRig(
  setting: Partial<LoginSetting> = {},
  expiresMs?: number,
  connectionsMax?: number,
): Promise<LoginRig> {
  const environment = new ManualEnvironment()
  const users: string[] = []
  const refusals: string[] = []
  const illegal = { errorCode: ILLEGAL_SASL_STATE }
  const rig = await startNetRig(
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
          ['SHORT', new SaidName('SHORT', 0, expiresMs ?? null)],
          ['LONG', new SaidName('LONG', 2)],
        ]),
        hidden: new Map([['HIDDEN', new SaidName('HIDDEN')]]),
        sessionMsMax: () => 0,
        refused: (_client, _mechanism, reason) => {
          refusals.push(reason)
          return DELAY_MS
        },
        accepted: () => {},
        ...setting,
      },
    },
  )
  return Object.assign(rig, { environment, users, refusals })
}

async function answerOf<Name extends ApiName>(
  client: RawClient,
  name: Name,
  version = API_TABLE[name].versionMax,
): Promise<IncomingResponseOf<Name>> {
  const frame = await client.next()
  return decodeResponse(API_TABLE[name], version, frame.readInt32BE(0), frame)
}

const handshake = (mechanism: string, version = 1): Buffer =>
  frameOf('SaslHandshake', 1, { mechanism }, version)
const says = (text: string): Buffer => frameOf('SaslAuthenticate', 2, { authBytes: Buffer.from(text) })
const heartbeat = (): Buffer =>
  frameOf('Heartbeat', 3, { groupId: 'g', generationId: 1, memberId: 'm', groupInstanceId: null })

async function loggedIn(rig: LoginRig, user = 'alice'): Promise<RawClient> {
  const client = await rig.connect()
  client.write(handshake('SHORT'))
  expect(await answerOf(client, 'SaslHandshake', 1)).toMatchObject({ errorCode: NONE })
  client.write(says(user))
  expect(await answerOf(client, 'SaslAuthenticate')).toMatchObject({ errorCode: NONE, errorMessage: '' })
  return client
}

describe('a client that has to say who it is', () => {
  it('is served as that user, also what it has sent in one piece with the last of it', async () => {
    const rig = await startLoginRig()
    const client = await rig.connect()
    client.write(frameOf('ApiVersions', 0, { clientSoftwareName: 'a', clientSoftwareVersion: '1' }))
    client.write(Buffer.concat([handshake('LONG'), says('a'), says('b'), says('bob'), heartbeat()]))
    await client.next()
    expect(await answerOf(client, 'SaslHandshake', 1)).toEqual({
      errorCode: NONE,
      mechanisms: ['SHORT', 'LONG'],
    })
    for (const [text, sessionLifetimeMs] of [
      ['go on', 0],
      ['go on', 0],
      ['welcome', 0],
    ] as const)
      expect(await answerOf(client, 'SaslAuthenticate')).toMatchObject({
        authBytes: Buffer.from(text),
        sessionLifetimeMs,
      })
    expect(await answerOf(client, 'Heartbeat')).toMatchObject({ errorCode: NONE })
    expect(rig.users).toEqual(['bob'])
  })

  it('is closed over anything else that comes first', async () => {
    const rig = await startLoginRig()
    for (const first of [heartbeat(), says('alice')]) {
      const client = await rig.connect()
      client.write(first)
      await client.closed
      expect(client.frameCount).toBe(0)
    }
    expect(rig.users).toEqual([])
  })

  /** Says this behind a handshake, and behind a first message. */
  async function between(rig: LoginRig, request: Buffer): Promise<readonly RawClient[]> {
    const clients: RawClient[] = []
    for (const before of [[handshake('LONG')], [handshake('LONG'), says('a')]]) {
      const client = await rig.connect()
      client.write(Buffer.concat(before))
      for (const _ of before) await client.next()
      client.write(Buffer.concat([request, says('b'), says('bob'), heartbeat()]))
      clients.push(client)
    }
    await expect.poll(() => rig.refusals.length).toBe(2)
    rig.environment.advance(DELAY_MS - 1)
    for (const client of clients) expect(client.frameCount).toBe(0)
    rig.environment.advance(1)
    return clients
  }

  const topic = { name: 'orders', topicId: ZERO_UUID }
  const question = {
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
    ['Metadata', 4, frameOf('Metadata', 3, question, 4), { topics: [{ name: 'orders', errorCode }] }],
  ] as const)(
    'hears that another request is out of place, and is closed: %s',
    async (name, version, request, answer) => {
      const rig = await startLoginRig()
      for (const client of await between(rig, request)) {
        expect(await answerOf(client, name, version)).toMatchObject(answer)
        await client.closed
        expect(client.frameCount).toBe(0)
      }
      expect(rig.users).toEqual([])
    },
  )

  it('is closed without an answer where that could not say so', async () => {
    const rig = await startLoginRig()
    const many = Array.from({ length: 101 }, () => topic)
    const requests = [
      frameOf('Metadata', 3, { ...question, topics: null }, 4),
      frameOf('Metadata', 3, { ...question, topics: many }, 4),
      Buffer.from([0, 0, 0, 4, 0, 12, 0, 4]),
      Buffer.from([0, 0, 0, 10, 0x7f, 0, 0, 0, 0, 0, 0, 3, 0, 0]),
    ]
    for (const request of requests) {
      rig.refusals.length = 0
      for (const client of await between(rig, request)) {
        await client.closed
        expect(client.frameCount).toBe(0)
      }
    }
    expect(rig.users).toEqual([])
  })

  it('may use the framing of before KIP-152', async () => {
    const rig = await startLoginRig()
    const client = await rig.connect()
    client.write(handshake('LONG', 0))
    await client.next()
    for (const [text, answer] of [
      ['a', 'go on'],
      ['b', 'go on'],
      ['bob', 'welcome'],
    ] as const) {
      client.write(Buffer.concat([Buffer.from([0, 0, 0, text.length]), Buffer.from(text)]))
      expect((await client.next()).toString()).toBe(answer)
    }
    client.write(heartbeat())
    await client.next()
    expect(rig.users).toEqual(['bob'])
  })

  it('hears late that it is refused, and is closed', async () => {
    const rig = await startLoginRig()
    const client = await rig.connect()
    client.write(Buffer.concat([handshake('SHORT'), says('')]))
    await client.next()
    await expect.poll(() => rig.refusals).toEqual(['nobody'])
    rig.environment.advance(DELAY_MS - 1)
    expect(client.frameCount).toBe(0)
    rig.environment.advance(1)
    expect(await answerOf(client, 'SaslAuthenticate')).toMatchObject({
      errorCode: SASL_AUTHENTICATION_FAILED,
      errorMessage: 'nobody',
    })
    await client.closed
  })

  it('hears which mechanisms there are where it names none of them; those between brokers are not told', async () => {
    const rig = await startLoginRig()
    const client = await rig.connect()
    client.write(handshake('short'))
    await expect.poll(() => rig.refusals.length).toBe(1)
    rig.environment.advance(DELAY_MS)
    expect(await answerOf(client, 'SaslHandshake', 1)).toEqual({
      errorCode: UNSUPPORTED_SASL_MECHANISM,
      mechanisms: ['SHORT', 'LONG'],
    })
    await client.closed
    const broker = await rig.connect()
    broker.write(Buffer.concat([handshake('HIDDEN'), says('b'), heartbeat()]))
    for (let count = 0; count < 3; count++) await broker.next()
    expect(rig.users).toEqual(['b'])
  })

  it('takes no memory that requests of others need, however much it says will come', async () => {
    const rig = await startLoginRig()
    const known = await loggedIn(rig)
    const announced = Buffer.alloc(8)
    announced.writeInt32BE(500_000)
    const strangers = await Promise.all(Array.from({ length: 40 }, () => rig.connect()))
    for (const stranger of strangers) stranger.write(announced)
    known.write(heartbeat())
    await known.next()
    expect(rig.budget.usedBytes).toBe(0)
    expect(await loggedIn(rig, 'bob')).toBeDefined()
  })

  it('yields to a new connection when the listener is full, and a user does not', async () => {
    const rig = await startLoginRig({}, undefined, 2)
    const known = await loggedIn(rig)
    const slow = await rig.connect()
    slow.write(handshake('LONG'))
    await slow.next()
    await loggedIn(rig)
    await slow.closed
    known.write(heartbeat())
    await known.next()
  })

  it('is closed when it sends more than 512 KiB before, or takes more than 10 seconds (CVE-2022-34917)', async () => {
    const rig = await startLoginRig()
    const large = await rig.connect()
    large.write(Buffer.from([0, 8, 0, 1, 0, 18, 0, 0]))
    await large.closed
    const slow = await rig.connect()
    slow.write(handshake('LONG'))
    await slow.next()
    const known = await loggedIn(rig)
    for (let seconds = 0; seconds < 13; seconds++) rig.environment.advance(1000)
    await slow.closed
    known.write(heartbeat())
    await known.next()
  })
})

describe('a session with an end', () => {
  it('is told to the client, and nothing but another login is taken behind it', async () => {
    const rig = await startLoginRig({ sessionMsMax: () => 5000 })
    const client = await rig.connect()
    client.write(Buffer.concat([handshake('SHORT'), says('alice')]))
    await client.next()
    expect(await answerOf(client, 'SaslAuthenticate')).toMatchObject({ sessionLifetimeMs: 5000 })
    rig.environment.advance(4999)
    client.write(heartbeat())
    await client.next()
    rig.environment.advance(1)
    client.write(Buffer.concat([handshake('SHORT'), says('alice'), heartbeat()]))
    for (let count = 0; count < 3; count++) await client.next()
    rig.environment.advance(5000)
    client.write(heartbeat())
    await client.closed
    expect(rig.users).toEqual(['alice', 'alice'])
  })

  it('ends with what it was shown by, if that is earlier', async () => {
    const rig = await startLoginRig({ sessionMsMax: () => 5000 }, new ManualEnvironment().wallMs() + 2000)
    const client = await rig.connect()
    client.write(Buffer.concat([handshake('SHORT'), says('alice')]))
    await client.next()
    expect(await answerOf(client, 'SaslAuthenticate')).toMatchObject({ sessionLifetimeMs: 2000 })
  })

  it('goes over to nobody else, and to no other mechanism', async () => {
    const rig = await startLoginRig({ sessionMsMax: () => 5000 })
    for (const [mechanism, user] of [
      ['SHORT', 'bob'],
      ['HIDDEN', 'alice'],
    ] as const) {
      const client = await loggedIn(rig)
      const before = rig.refusals.length
      client.write(Buffer.concat([handshake(mechanism), says(user)]))
      await client.next()
      await expect.poll(() => rig.refusals.length).toBe(before + 1)
      rig.environment.advance(DELAY_MS)
      expect(await answerOf(client, 'SaslAuthenticate')).toMatchObject({
        errorCode: SASL_AUTHENTICATION_FAILED,
      })
      await client.closed
    }
  })
})

it('a session without an end is not renewed', async () => {
  const rig = await startLoginRig()
  const client = await loggedIn(rig)
  client.write(handshake('SHORT'))
  expect(await answerOf(client, 'SaslHandshake', 1)).toMatchObject({ errorCode: ILLEGAL_SASL_STATE })
  client.write(heartbeat())
  await client.next()
})

it('where nobody has to say who it is, a broker may', async () => {
  const rig = await startLoginRig({ isRequired: false, mechanisms: new Map() })
  const client = await rig.connect()
  client.write(Buffer.concat([heartbeat(), handshake('SHORT')]))
  await client.next()
  expect(await answerOf(client, 'SaslHandshake', 1)).toEqual({
    errorCode: ILLEGAL_SASL_STATE,
    mechanisms: [],
  })
  client.write(Buffer.concat([handshake('HIDDEN'), says('b'), heartbeat()]))
  for (let count = 0; count < 3; count++) await client.next()
  expect(rig.users).toEqual(['ANONYMOUS', 'b'])
})

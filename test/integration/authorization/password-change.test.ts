import { Client, credentials, Metadata, status } from '@grpc/grpc-js'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import type { NonKafkaListener } from '../../../src/broker/options/listeners.ts'
import { keyspaceService } from '../../../src/extensions/keyspace/service.ts'
import { rateLimiterService } from '../../../src/extensions/rate-limiter/service.ts'
import { deletePasswords, setPassword } from '../../../src/kafka-client/admin/user-admin.ts'
import type { Cluster } from '../../../src/kafka-client/cluster.ts'
import { defaultApiVersionsRequest } from '../../../src/protocol/generated/connection.ts'
import { ScramClient, ScramPassword } from '../../../src/protocol/scram/client.ts'
import { SCRAM_MECHANISMS, type ScramMechanism } from '../../../src/protocol/scram/keys.ts'
import { UserAccounts } from '../../../src/security/users/user-accounts.ts'
import type { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { createTopics, fetchOne } from '../../support/clients/kafka-request-helpers.ts'
import { RespSocket } from '../../support/clients/resp-socket.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'

const PASSWORD = 'leaked'
/** The value that the test writes to the user's topic and channel after the change. */
const NEWS = 'written-after-the-change'
const WAIT = { timeout: 10_000 }

/** Resolves to whether a session still has access. A rejection counts as no access. */
type Probe = () => Promise<boolean>
type OpenSession = (broker: MemoryBroker, user: string) => Promise<Probe>

/** Every kind of session. A new listener does not compile until it is listed here. */
const SESSIONS: Record<
  Exclude<NonKafkaListener, 'PEER' | 'PORTAL'> | 'KAFKA',
  Record<string, OpenSession>
> = {
  KAFKA: {
    PLAIN: async (broker, user) => kafkaProbe(await plainLogin(broker, user)),
    ...Object.fromEntries(
      SCRAM_MECHANISMS.map((mechanism): [string, OpenSession] => [
        mechanism,
        async (broker, user) => kafkaProbe(await scramLogin(broker, mechanism, user, PASSWORD)),
      ]),
    ),
    async 'delegation token'(broker, user) {
      const request = { ownerPrincipalType: null, ownerPrincipalName: null, renewers: [], maxLifetimeMs: -1 }
      const { tokenId, hmac } = await (await plainLogin(broker, user)).call(
        'CreateDelegationToken',
        3,
        request,
      )
      return kafkaProbe(await scramLogin(broker, 'SCRAM-SHA-256', tokenId, hmac.toString('base64'), true))
    },
    async 'parked fetch'(_, user) {
      // Only the partition's leader parks the fetch.
      const clients = await Promise.all(api.brokers.map((broker) => plainLogin(broker, user)))
      const fetches = clients.map((client) => fetchOne(client, user, {}, { maxWaitMs: 20_000 }))
      return receivesNews(
        Promise.all(fetches).then((results) => results.map(({ records }) => records).join()),
      )
    },
  },
  HTTP: {
    'keep-alive': (broker, user) => httpProbe(broker, basic(user)),
    'long poll': async ({ httpUrl }, user) =>
      receivesNews(
        fetch(`${httpUrl}/v1/topics/${user}/records?wait=20`, { headers: basic(user) }).then(readNews),
      ),
    stream: async ({ httpUrl }, user) =>
      receivesNews(
        readNews(await fetch(`${httpUrl}/v1/topics/${user}/records/watch`, { headers: basic(user) })),
      ),
    async console(broker, user) {
      const { headers } = await fetch(`${api.httpUrl}/v1/sessions`, { method: 'POST', headers: basic(user) })
      return httpProbe(broker, { cookie: headers.get('set-cookie')!.split(';')[0]!, 'millrace-console': '1' })
    },
    async 'API key'(broker, user) {
      const response = await fetch(`${api.httpUrl}/v1/api-keys`, { method: 'POST', headers: basic(user) })
      const { key } = (await response.json()) as { key: string }
      return httpProbe(broker, { authorization: `Bearer ${key}` })
    },
  },
  RESP: {
    async commands(broker, user) {
      const redis = await redisLogin(broker, user)
      return async () => (await redis.call('SET', user, '1')).text === 'OK'
    },
    async subscriber(broker, user) {
      const redis = await redisLogin(broker, user)
      await redis.call('SUBSCRIBE', user)
      return receivesNews(redis.read(1).then(([frame]) => frame!.raw))
    },
  },
  RLS: {
    async calls({ broker }, user) {
      const client = new Client(`127.0.0.1:${broker.rls!.port}`, credentials.createInsecure())
      onTestFinished(() => client.close())
      const path = '/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit'
      const bytes = (buffer: Buffer) => buffer
      const probe: Probe = () =>
        new Promise((resolve) =>
          client.makeUnaryRequest(
            path,
            bytes,
            bytes,
            Buffer.alloc(0),
            Metadata.fromHttp2Headers(basic(user)),
            (error) => resolve(error?.code !== status.UNAUTHENTICATED),
          ),
        )
      await probe()
      return probe
    },
  },
}

/** Every way to change a password. The CLI calls `setPassword` and `deletePasswords`. */
const CHANGES: Record<string, (user: string) => Promise<unknown>> = {
  'http-change': (user) => api.call('PUT', `/v1/users/${user}/password`, { password: 'new' }),
  'http-delete': (user) => api.call('DELETE', `/v1/users/${user}`),
  'kafka-change': (user) => setPassword(admin, user, 'new', SCRAM_MECHANISMS),
  'kafka-change-one-mechanism': (user) => setPassword(admin, user, 'new', ['SCRAM-SHA-256']),
  'kafka-delete': (user) => deletePasswords(admin, user, SCRAM_MECHANISMS),
}

let api: AdminApi
let admin: Cluster
beforeAll(async () => {
  const settings = {
    'resp.listener': '127.0.0.1:0',
    'rls.listener': '127.0.0.1:0',
    listeners: 'KAFKA://127.0.0.1:0',
    'listener.security.protocol.map': Object.keys(SESSIONS)
      .map((name) => `${name}:SASL_PLAINTEXT`)
      .join(),
    'allow.everyone.if.no.acl.found': 'true',
    'delegation.token.secret.key': 'secret',
    'connection.failed.authentication.delay.ms': '0',
  }
  api = await AdminApi.start({
    brokerCount: 2,
    isSecured: true,
    services: [keyspaceService, rateLimiterService],
    settings,
  })
  admin = await api.kafka()
  const redis = api.redis()
  await vi.waitFor(() => redis.set('ready', 1), WAIT)
})
afterAll(() => api.stop())

it.each(Object.entries(CHANGES))('%s ends every session on every broker', async (user, change) => {
  expect((await sessionsAfter(user, change)).open).toEqual([])
})

it("another user's password change ends no session", async () => {
  const { ended } = await sessionsAfter('bystander', () => setPassword(admin, 'bob', 'new', SCRAM_MECHANISMS))
  expect(ended).toEqual([])
})

it('sets all mechanisms in one change, so a user can change its own password', async () => {
  const change = vi.spyOn(UserAccounts.prototype, 'change')
  onTestFinished(() => change.mockRestore())
  await setPassword(await api.kafka('alice'), 'alice', 'new', SCRAM_MECHANISMS)
  expect(change.mock.calls.flat(2).map(({ keys }) => keys.length)).toEqual([SCRAM_MECHANISMS.length])
})

/** Creates a user, opens every kind of session on every broker, and returns their states after `change`. */
async function sessionsAfter(user: string, change: (user: string) => Promise<unknown>) {
  await setPassword(admin, user, PASSWORD, SCRAM_MECHANISMS)
  await createTopics(await plainLogin(api.brokers[0]!, user), [user])
  const probes = new Map<string, Probe>()
  for (const [index, broker] of api.brokers.entries())
    for (const [listener, kinds] of Object.entries(SESSIONS))
      for (const [kind, open] of Object.entries(kinds))
        probes.set(`${listener} ${kind} on broker ${index + 1}`, await open(broker, user))
  await change(user)
  expect((await api.call('POST', `/v1/topics/${user}/records`, { value: NEWS })).status).toBe(200)
  await api.redis().publish(user, NEWS)
  const states = { open: [] as string[], ended: [] as string[] }
  await Promise.all(
    Array.from(probes, async ([name, probe]) =>
      states[(await probe().catch(() => false)) ? 'open' : 'ended'].push(name),
    ),
  )
  return states
}

async function plainLogin(broker: MemoryBroker, user: string): Promise<WireClient> {
  const client = await broker.connect()
  await client.call('SaslHandshake', 1, { mechanism: 'PLAIN' })
  await client.call('SaslAuthenticate', 2, { authBytes: Buffer.from(`\0${user}\0${PASSWORD}`) })
  return client
}

async function scramLogin(
  broker: MemoryBroker,
  mechanism: ScramMechanism,
  user: string,
  secret: string,
  isToken = false,
): Promise<WireClient> {
  const client = await broker.connect()
  const scram = new ScramClient({
    user,
    password: new ScramPassword(mechanism, secret),
    nonce: 'nonce',
    isToken,
  })
  await client.call('SaslHandshake', 1, { mechanism })
  const challenge = await client.call('SaslAuthenticate', 2, { authBytes: scram.firstMessage })
  await client.call('SaslAuthenticate', 2, { authBytes: await scram.respond(challenge.authBytes) })
  return client
}

async function redisLogin({ broker }: MemoryBroker, user: string): Promise<RespSocket> {
  const redis = await RespSocket.open('127.0.0.1', broker.resp!.port)
  onTestFinished(() => redis.close())
  await redis.call('AUTH', user, PASSWORD)
  return redis
}

function basic(user: string) {
  return { authorization: `Basic ${btoa(`${user}:${PASSWORD}`)}` }
}

function kafkaProbe(client: WireClient): Probe {
  return () =>
    Promise.race([
      client.closed.then(() => false),
      client.call('ApiVersions', 0, defaultApiVersionsRequest()).then(() => true),
    ])
}

async function httpProbe({ httpUrl }: MemoryBroker, headers: Record<string, string>): Promise<Probe> {
  const probe = async () => (await fetch(`${httpUrl}/v1/api-keys`, { headers })).ok
  await probe()
  return probe
}

function receivesNews(received: Promise<string>): Probe {
  const text = received.catch(() => '')
  return async () => (await text).includes(NEWS)
}

async function readNews({ body }: Response): Promise<string> {
  let text = ''
  for await (const chunk of body!) {
    text += Buffer.from(chunk).toString()
    if (text.includes(NEWS)) break
  }
  return text
}

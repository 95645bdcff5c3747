import { once } from 'node:events'
import { connect } from 'node:net'
import { afterEach, expect, test } from 'vitest'
import { ManualEnvironment } from '../../../src/base/environment.ts'
import { MetadataSecurityStore } from '../../../src/broker/auth/metadata-security-store.ts'
import { counterService } from '../../../src/extensions/counters/service.ts'
import type { Principal } from '../../../src/model/security/access-control.ts'
import { saltPassword } from '../../../src/protocol/scram/keys.ts'
import { ApiKeys } from '../../../src/security/api-keys/api-keys.ts'
import { DelegationTokens } from '../../../src/security/tokens/delegation-tokens.ts'
import { formatBootstrapUsers } from '../../../src/security/users/bootstrap-users.ts'
import { PasswordVerifier } from '../../../src/security/users/password-verifier.ts'
import { UserAccounts } from '../../../src/security/users/user-accounts.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, produce } from '../../support/clients/kafka-request-helpers.ts'
import { scramKeys } from '../../support/data/scram-keys.ts'
import { MemoryMachineLog } from '../../support/fakes/memory-state-machine-log.ts'
import { startMetadataNode } from '../../support/fixtures/metadata-fixture.ts'

const SHA_256 = 'SCRAM-SHA-256'
const DAY_MS = 86_400_000
const REJECTED = 'The user was deleted or its password was changed while the request was in progress'

/** The users, API keys and delegation tokens of a controller that has the users ann and admin. */
async function controller() {
  const environment = new ManualEnvironment()
  const metadata = await startMetadataNode(new MemoryMachineLog(), {}, 1, environment)
  const tables = new MetadataSecurityStore(metadata)
  const secret = Buffer.alloc(32)
  const accounts = new UserAccounts(tables, new PasswordVerifier(secret), () => secret, Buffer.alloc)
  const setPassword = async (user: string, password: string | null) =>
    accounts.change([{ user, keys: [[SHA_256, password === null ? null : await scramKeys(password)]] }])
  await setPassword('ann', 'first')
  await setPassword('admin', 'first')
  const keys = new ApiKeys(tables, environment)
  const settings = { secret: 's', expiryMs: DAY_MS, lifetimeMsMax: 7 * DAY_MS, sweepIntervalMs: DAY_MS }
  const tokens = new DelegationTokens(tables, settings, environment)
  return {
    ...{ environment, tables, keys, tokens, setPassword },
    login: (user: string) => accounts.passwordSession(user).principal,
    createKey: (creator: Principal, lifetimeMs: number | null = null) =>
      keys.create({ owner: 'ann', description: '', scope: null, lifetimeMs }, creator),
    createToken: (creator: Principal) =>
      tokens.create({ owner: 'ann', requester: creator.name, renewers: [], lifetimeMs: 0 }, creator),
  }
}

test('an API key or delegation token expires no later than the login that created it', async () => {
  const { environment, createKey, createToken } = await controller()
  const expiresMs = environment.wallMs() + 6_000
  const jwt = { name: 'ann', scope: null, expiresMs }
  expect(await createKey(jwt)).toMatchObject({ metadata: { expiresMs } })
  expect(await createKey(jwt, DAY_MS)).toMatchObject({ metadata: { expiresMs } })
  expect(await createKey(jwt, 1_000)).toMatchObject({ metadata: { expiresMs: expiresMs - 5_000 } })
  expect(await createToken(jwt)).toMatchObject({ expiresMs, maxTimestampMs: expiresMs })
})

test.each([null, 'second'])(
  'the controller rejects credentials from an old login (password: %s)',
  async (next) => {
    const { login, setPassword, createKey, createToken } = await controller()
    const ann = login('ann')
    await setPassword('ann', next)
    expect(await createKey(ann)).toBe(REJECTED)
    expect(await createToken(ann)).toBe('unavailable')
  },
)

test('a key for another user is rejected if that user is deleted first', async () => {
  const { login, setPassword, createKey } = await controller()
  const [created] = await Promise.all([createKey(login('admin')), setPassword('ann', null)])
  expect(created).toBe(REJECTED)
})

test.each([
  ['ann', 0],
  ['admin', 1],
])('deleting %s removes dependent credentials in the same change', async (name, keyCount) => {
  const { login, tables, createKey, createToken } = await controller()
  await createKey(login('admin'))
  await createToken(login('admin'))
  // This is the deletion as a broker with stale metadata submits it.
  await tables.change([{ table: 'user', name, fields: [[SHA_256, null]] }])
  expect([tables.entries('api-key').size, tables.entries('delegation-token').size]).toEqual([keyCount, 0])
})

let broker: MemoryBroker | undefined

afterEach(async () => {
  await broker?.stop()
  broker = undefined
})

test('a password change ends Redis logins and long polls, and a deletion ends Kafka sessions too', async () => {
  const keys = [[SHA_256, await scramKeys('first')] as const]
  broker = await MemoryBroker.start(
    {
      listeners: 'SASL_PLAINTEXT://127.0.0.1:0',
      'listener.security.protocol.map':
        'SASL_PLAINTEXT:SASL_PLAINTEXT,HTTP:SASL_PLAINTEXT,RESP:SASL_PLAINTEXT',
      'sasl.enabled.mechanisms': 'PLAIN',
      'http.listener': '127.0.0.1:0',
      'resp.listener': '127.0.0.1:0',
      'security.bootstrap.users': formatBootstrapUsers(['ann', 'admin'].map((user) => ({ user, keys }))),
    },
    { services: [counterService.clone()] },
  )
  const kafkaAs = async (user: string) => {
    const client = await broker!.connect()
    await client.call('SaslHandshake', 1, { mechanism: 'PLAIN' })
    await client.call('SaslAuthenticate', 2, { authBytes: Buffer.from(`\0${user}\0first`) })
    return client
  }
  const [admin, ann] = [await kafkaAs('admin'), await kafkaAs('ann')]
  const redis = connect(broker.broker.resp!.port, '127.0.0.1').on('error', () => {})
  const send = async (command: string): Promise<string> => {
    redis.write(`${command}\r\n`)
    return String((await once(redis, 'data'))[0])
  }
  expect(await send('AUTH ann first')).toBe('+OK\r\n')
  expect(await send('PING')).toBe('+PONG\r\n')
  await broker.createTopic(admin, 'orders')
  const read = (query: string): Promise<number> =>
    fetch(`${broker!.httpUrl}/v1/topics/orders/records?${query}`, {
      headers: { authorization: `Basic ${btoa('ann:first')}` },
    }).then(({ status }) => status)
  // The broker may also close the connection of a long poll.
  const poll = read('wait=20').catch(() => 401)
  expect(await read('wait=0')).toBe(200)

  const salt = Buffer.alloc(16, 1)
  const saltedPassword = await saltPassword(SHA_256, 'second', salt, 4_096)
  const user = { name: 'ann', mechanism: 1 }
  const upsertions = [{ ...user, iterations: 4_096, salt, saltedPassword }]
  await admin.call('AlterUserScramCredentials', 0, { deletions: [], upsertions })
  await produce(admin, 'orders', batchOf(['after the change']))
  expect(await poll).toBe(401)
  expect(await send('PING')).toMatch(/^-NOAUTH/)
  redis.destroy()
  expect((await produce(ann, 'orders', batchOf(['still connected']))).errorCode).toBe(0)

  await admin.call('AlterUserScramCredentials', 0, { deletions: [user], upsertions: [] })
  await expect(produce(ann, 'orders', batchOf(['deleted']))).rejects.toThrow()
})

import { afterEach, expect, it } from 'vitest'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { ScramClient, ScramPassword } from '../../../src/protocol/scram/client.ts'
import type { ScramMechanism } from '../../../src/protocol/scram/keys.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'

const JAAS = 'org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret";'

let broker: MemoryBroker | null = null

afterEach(async () => {
  await broker?.stop()
  broker = null
})

async function logInByPassword(client: WireClient): Promise<void> {
  await client.call('SaslHandshake', 1, { mechanism: 'PLAIN' })
  const { errorCode } = await client.call('SaslAuthenticate', 2, {
    authBytes: Buffer.from('\0alice\0secret'),
  })
  expect(errorCode).toBe(0)
}

/** Authenticates with a delegation token and returns the final SaslAuthenticate response. */
async function logInByToken(client: WireClient, mechanism: ScramMechanism, tokenId: string, hmac: Buffer) {
  const password = new ScramPassword(mechanism, hmac.toString('base64'))
  const scram = new ScramClient({ user: tokenId, password, nonce: 'abc', isToken: true })
  await client.call('SaslHandshake', 1, { mechanism })
  const challenge = await client.call('SaslAuthenticate', 2, { authBytes: Buffer.from(scram.firstMessage) })
  return await client.call('SaslAuthenticate', 2, { authBytes: await scram.respond(challenge.authBytes) })
}

it('a delegation token authenticates clients from its creation until it expires', async () => {
  broker = await MemoryBroker.start({
    listeners: 'SASL_PLAINTEXT://127.0.0.1:0',
    'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256,SCRAM-SHA-512',
    'listener.name.sasl_plaintext.plain.sasl.jaas.config': JAAS,
    'delegation.token.secret.key': 'a secret of the cluster',
  })
  const alice = await broker.connect()
  await logInByPassword(alice)
  const tokenRequest = {
    ownerPrincipalType: null,
    ownerPrincipalName: null,
    renewers: [],
    maxLifetimeMs: 60_000,
  }
  const { tokenId, hmac } = await alice.call('CreateDelegationToken', 3, tokenRequest)
  for (const mechanism of ['SCRAM-SHA-256', 'SCRAM-SHA-512'] as const) {
    const client = await broker.connect()
    const { errorCode, sessionLifetimeMs } = await logInByToken(client, mechanism, tokenId, hmac)
    expect(errorCode).toBe(0)
    expect(sessionLifetimeMs).toBeGreaterThan(0)
    expect(sessionLifetimeMs).toBeLessThanOrEqual(60_000)
    const again = await client.call('CreateDelegationToken', 3, tokenRequest)
    expect(again).toMatchObject({
      errorCode: ERROR_CODES.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED,
      principalName: 'alice',
    })
  }
  const open = await broker.connect()
  await logInByToken(open, 'SCRAM-SHA-256', tokenId, hmac)
  await alice.call('ExpireDelegationToken', 2, { hmac, expiryTimePeriodMs: -1 })
  await expect(open.call('CreateDelegationToken', 3, tokenRequest)).rejects.toThrow()
  const late = await logInByToken(await broker.connect(), 'SCRAM-SHA-256', tokenId, hmac)
  expect(late.errorCode).toBe(ERROR_CODES.SASL_AUTHENTICATION_FAILED)
})

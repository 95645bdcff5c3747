import { describe, expect, it } from 'vitest'
import type { JwtValidationResult } from '../jwt/jwt-validator.ts'
import type { SaslStep } from './mechanism.ts'
import { oauthBearerMechanism } from './oauthbearer.ts'

const EXPIRES_MS = 1_800_000_000_000

/** Accepts only the token GOOD, which authenticates alice. */
const mechanism = oauthBearerMechanism({
  validate: (token): Promise<JwtValidationResult> =>
    Promise.resolve(
      token === 'GOOD'
        ? { isValid: true, user: 'alice', expiresMs: EXPIRES_MS }
        : { isValid: false, status: 'invalid_token' },
    ),
})

/**
 * Runs a SASL exchange and returns the server's responses. In `messages`, ^ stands for the 0x01 separator.
 */
async function responsesTo(...messages: readonly string[]): Promise<SaslStep[]> {
  const exchange = mechanism.createExchange({ clientHost: '127.0.0.1', channelBinding: Buffer.alloc(0) })
  const steps: SaslStep[] = []
  for (const message of messages)
    steps.push(await exchange.respond(Buffer.from(message.replaceAll('^', '\x01'))))
  return steps
}

describe('OAUTHBEARER', () => {
  it.each([
    'n,,^auth=Bearer GOOD^^',
    'n,,^auth=bearer  GOOD^^',
    'n,a=alice,^auth=Bearer GOOD^^',
    'n,,^host=kafka.example^port=9093^auth=Bearer GOOD^trace=a b=c^^',
  ])('accepts the token in %s', async (message) => {
    const session = {
      principal: { name: 'alice', scope: null, expiresMs: 1_800_000_000_000 },
      expiresMs: EXPIRES_MS,
      isTokenAuthenticated: false,
    }
    expect(await responsesTo(message)).toEqual([{ kind: 'authenticated', bytes: Buffer.alloc(0), session }])
  })

  it('revokes the principal when its signing key is withdrawn', async () => {
    const signingKey = { id: 'leaked', isWithdrawn: () => true }
    const step = await oauthBearerMechanism({
      validate: async () => ({ isValid: true, user: 'alice', expiresMs: EXPIRES_MS, signingKey }),
    })
      .createExchange({ clientHost: '127.0.0.1', channelBinding: Buffer.alloc(0) })
      .respond(Buffer.from('n,,\x01auth=Bearer GOOD\x01\x01'))
    expect(step).toMatchObject({ session: { principal: { isRevoked: signingKey.isWithdrawn } } })
  })

  it('reports an invalid token in a challenge and fails after the next client message', async () => {
    const text = '{"status":"invalid_token"}'
    expect(await responsesTo('n,,^auth=Bearer BAD^^', '^')).toEqual([
      { kind: 'challenge', bytes: Buffer.from(text) },
      { kind: 'rejected', message: text },
    ])
    const [, again] = await responsesTo('n,,^auth=Bearer BAD^^', 'n,,^auth=Bearer GOOD^^')
    expect(again).toEqual({ kind: 'rejected', message: text })
  })

  it("rejects an authorization ID that differs from the token's principal", async () => {
    expect(await responsesTo('n,a=b=2Cob,^auth=Bearer GOOD^^')).toEqual([
      {
        kind: 'rejected',
        message:
          "Authentication failed: Client requested an authorization id (b,ob) that is different from the token's principal name (alice)",
      },
    ])
  })

  it.each([
    '',
    'n,,',
    'n,,^^',
    'auth=Bearer GOOD',
    'n,,auth=Bearer GOOD^^',
    'n,,^auth=Bearer GOOD^',
    'n,,^auth=Bearer GOOD',
    'n,,^auth=Basic GOOD^^',
    'n,,^auth=GOOD^^',
    'n,,^auth=Bearer GOOD^auth=Bearer GOOD^^',
    'n,,^auth=Bearer GOOD^k1=x^^',
    'n,,^auth=Bearer GOOD^key=^^',
    'n,,^auth=Bearer GO\nOD^^',
    'n,a=,^auth=Bearer GOOD^^',
    'p=tls-unique,,^auth=Bearer GOOD^^',
    '^'.repeat(100_000),
  ])('rejects malformed message %#', async (message) => {
    const steps = await responsesTo(message)
    expect(steps).toMatchObject([
      {
        kind: 'rejected',
        message: expect.stringContaining('invalid credentials with SASL mechanism OAUTHBEARER'),
      },
    ])
  })
})

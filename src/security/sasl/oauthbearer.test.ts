import { describe, expect, it } from 'vitest'
import type { JwtVerdict } from '../jwt/jwt-checks.ts'
import type { SaslStep } from './mechanism.ts'
import { OauthBearerMechanism } from './oauthbearer.ts'

const EXPIRES_MS = 1_800_000_000_000

/** Takes the token GOOD, which is alice's. */
const mechanism = new OauthBearerMechanism({
  check: (token): Promise<JwtVerdict> =>
    Promise.resolve(
      token === 'GOOD'
        ? { isValid: true, user: 'alice', expiresMs: EXPIRES_MS }
        : { isValid: false, status: 'invalid_token' },
    ),
})

/** The answers to a client's messages, in which ^ stands for the separator. */
async function answers(...messages: readonly string[]): Promise<SaslStep[]> {
  const exchange = mechanism.begin()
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
  ])('takes a token in %s', async (message) => {
    const session = {
      principal: { name: 'alice', scope: null, expiresMs: 1_800_000_000_000 },
      expiresMs: EXPIRES_MS,
      isByToken: false,
    }
    expect(await answers(message)).toEqual([{ kind: 'authenticated', bytes: Buffer.alloc(0), session }])
  })

  it('tells in a challenge that a token is refused, and ends when the client has heard it', async () => {
    const text = '{"status":"invalid_token"}'
    expect(await answers('n,,^auth=Bearer BAD^^', '^')).toEqual([
      { kind: 'challenge', bytes: Buffer.from(text) },
      { kind: 'refused', message: text },
    ])
    const [, again] = await answers('n,,^auth=Bearer BAD^^', 'n,,^auth=Bearer GOOD^^')
    expect(again).toEqual({ kind: 'refused', message: text })
  })

  it('refuses to make somebody else of a client', async () => {
    expect(await answers('n,a=b=2Cob,^auth=Bearer GOOD^^')).toEqual([
      {
        kind: 'refused',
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
  ])('refuses what it cannot read: %#', async (message) => {
    const steps = await answers(message)
    expect(steps).toMatchObject([
      {
        kind: 'refused',
        message: expect.stringContaining('invalid credentials with SASL mechanism OAUTHBEARER'),
      },
    ])
  })
})

import { exportJWK, generateKeyPair, type JWTPayload, SignJWT, UnsecuredJWT } from 'jose'
import { beforeAll, describe, expect, it } from 'vitest'
import { until } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import { oauthBearerMechanism } from '../sasl/oauthbearer.ts'
import { CredentialAuthenticator } from '../users/credential-authenticator.ts'
import { JwksCache } from './jwks-cache.ts'
import { type JwtClaimRules, JwtValidator } from './jwt-validator.ts'

const TIMES = { refreshMs: 3_600_000, retryMs: 100, retryMsMax: 10_000 }
const RULES: JwtClaimRules = {
  userClaim: 'sub',
  scopeClaim: 'scope',
  scopes: [],
  audiences: [],
  issuer: null,
  clockSkewSeconds: 30,
}
const INVALID = { isValid: false, status: 'invalid_token' }
const signingKey = { id: expect.any(String), isWithdrawn: expect.any(Function) }

type KeyPair = Awaited<ReturnType<typeof generateKeyPair>>
let first: KeyPair
let second: KeyPair

beforeAll(async () => {
  first = await generateKeyPair('ES256', { extractable: true })
  second = await generateKeyPair('ES256', { extractable: true })
})

async function jwksOf(pairs: Readonly<Record<string, KeyPair>>): Promise<string> {
  const keys = Object.entries(pairs).map(async ([kid, { publicKey }]) => ({
    ...(await exportJWK(publicKey)),
    kid,
  }))
  return JSON.stringify({ keys: await Promise.all(keys) })
}

/** Creates a JWT validator and a fake issuer whose JWKS the test can change. */
async function createFixture(rules: Partial<JwtClaimRules> = {}, initialText?: string) {
  const environment = new ManualEnvironment()
  const issuer = { text: initialText ?? (await jwksOf({ one: first })), reads: 0, isHanging: false }
  const source = () => {
    issuer.reads++
    if (issuer.isHanging) return new Promise<string>(() => {})
    return issuer.text === '' ? Promise.reject(new Error('issuer unavailable')) : Promise.resolve(issuer.text)
  }
  const keys = new JwksCache(source, TIMES, environment, silentLogger)
  const closing = new AbortController()
  void keys.refreshUntil(closing.signal)
  const loaded = () => until(() => environment.pendingTimers > 0)
  await loaded()
  /** Advances the clock, and waits for the refresh that this starts. */
  const elapse = (ms: number) => {
    environment.advance(ms)
    return loaded()
  }
  const validator = new JwtValidator(keys, { ...RULES, ...rules }, environment, silentLogger)
  const nowSeconds = () => environment.wallMs() / 1_000
  const sign = (claims: object, kid = 'one', pair = first) =>
    new SignJWT({ sub: 'alice', iat: nowSeconds(), exp: nowSeconds() + 600, ...claims })
      .setProtectedHeader({ alg: 'ES256', kid })
      .sign(pair.privateKey)
  return { environment, issuer, validator, sign, nowSeconds, elapse, closing }
}

describe('signed JWTs', () => {
  it('returns the user and the expiry time', async () => {
    const { validator, sign, environment } = await createFixture()
    const expiresMs = environment.wallMs() + 600_000
    expect(await validator.validate(await sign({}))).toEqual({
      isValid: true,
      user: 'alice',
      expiresMs,
      signingKey,
    })
  })

  it('rejects a header that could contain a key that V8 would not hash', async () => {
    const { validator, sign, issuer, elapse } = await createFixture()
    const allowed = 'k'.repeat(11_000)
    const tooLong = 'k'.repeat(13_000)
    issuer.text = await jwksOf({ [allowed]: first, [tooLong]: first })
    await elapse(TIMES.refreshMs)
    expect(await validator.validate(await sign({}, allowed))).toMatchObject({ isValid: true })
    expect(await validator.validate(await sign({}, tooLong))).toEqual(INVALID)
  })

  it('ends the sessions of a withdrawn key without a further login, even if its kid is reused', async () => {
    const { validator, sign, issuer, environment, elapse } = await createFixture()
    const token = await sign({ exp: 2 ** 40 })
    const authenticator = new CredentialAuthenticator({ environment, tokens: validator } as never)
    const principal = (await authenticator.verifyToken(token, 'host'))!
    const step = await oauthBearerMechanism(validator)
      .createExchange({ clientHost: 'host', channelBinding: Buffer.alloc(0) })
      .respond(Buffer.from(`n,,\x01auth=Bearer ${token}\x01\x01`))
    const key = await validator.findSigningKey(principal.signingKeyId!)!
    const areRevoked = () => [
      principal.isRevoked!(),
      'session' in step && step.session.isRevoked!(),
      key.isWithdrawn(),
    ]
    expect(areRevoked()).toEqual([false, false, false])
    const otherBroker = (await createFixture()).validator
    expect((await otherBroker.findSigningKey(key.id)!).isWithdrawn()).toBe(false)
    issuer.text = await jwksOf({ one: second })
    await elapse(TIMES.refreshMs)
    expect(areRevoked()).toEqual([true, true, true])
  })

  it('tolerates clock skew and adds it to the expiry time', async () => {
    const { validator, sign, nowSeconds, environment } = await createFixture()
    const late = await validator.validate(await sign({ exp: nowSeconds() - 20 }))
    expect(late).toEqual({
      isValid: true,
      user: 'alice',
      expiresMs: environment.wallMs() + 10_000,
      signingKey,
    })
    expect(await validator.validate(await sign({ exp: nowSeconds() - 30 }))).toEqual(INVALID)
    expect(await validator.validate(await sign({ nbf: nowSeconds() + 31 }))).toEqual(INVALID)
  })

  it('clamps the expiry time to the largest valid Date', async () => {
    const { validator, sign } = await createFixture()
    expect(await validator.validate(await sign({ exp: 1e300 }))).toMatchObject({ expiresMs: 8.64e15 })
  })

  it('requires the configured claims', async () => {
    const rules = { audiences: ['kafka', 'logs'], issuer: 'us', scopes: ['produce'], userClaim: 'client' }
    const { validator, sign } = await createFixture(rules)
    const validClaims = { aud: ['logs'], iss: 'us', scope: 'produce consume', client: 'bob' }
    expect(await validator.validate(await sign(validClaims))).toMatchObject({ isValid: true, user: 'bob' })
    expect(await validator.validate(await sign({ ...validClaims, scope: ['produce'] }))).toMatchObject({
      isValid: true,
    })
    for (const wrong of [
      { aud: 'web' },
      { iss: 'them' },
      { client: ' ' },
      { client: ['bob'] },
      { iat: undefined },
    ])
      expect(await validator.validate(await sign({ ...validClaims, ...wrong }))).toEqual(INVALID)
    const status = 'insufficient_scope'
    expect(await validator.validate(await sign({ ...validClaims, scope: 'consume' }))).toEqual({
      isValid: false,
      status,
    })
  })

  it('rejects a token not signed by a JWKS key, regardless of its header (CVE-2025-27817)', async () => {
    const { validator, sign, nowSeconds, issuer } = await createFixture()
    const claims = { sub: 'alice', iat: nowSeconds(), exp: nowSeconds() + 600 }
    const unsigned = new UnsecuredJWT(claims).encode()
    const byPublicKey = await new SignJWT(claims)
      .setProtectedHeader({ alg: 'HS256', kid: 'one' })
      .sign(Buffer.from(issuer.text))
    const ownKey = await exportJWK(second.publicKey)
    const byOwnKey = await new SignJWT(claims)
      .setProtectedHeader({ alg: 'ES256', kid: 'one', jwk: ownKey, jku: 'https://elsewhere.example/keys' })
      .sign(second.privateKey)
    const validToken = await sign({})
    for (const token of [
      unsigned,
      byPublicKey,
      byOwnKey,
      validToken.slice(0, -4),
      `${validToken}.`,
      'a.b.c',
      '',
      '.'.repeat(70_000),
    ])
      expect(await validator.validate(token)).toEqual(INVALID)
  })
})

describe('JWKS refresh', () => {
  it('reloads for an unknown key ID, at a limited rate', async () => {
    const { validator, sign, issuer, environment } = await createFixture()
    await validator.validate(await sign({}))
    issuer.text = await jwksOf({ one: first, two: second })
    const token = await sign({}, 'two', second)
    expect(await validator.validate(token)).toEqual(INVALID)
    expect(issuer.reads).toBe(1)
    environment.advance(10_000)
    expect(await validator.validate(token)).toMatchObject({ isValid: true })
    for (let count = 0; count < 5; count++) await validator.validate(await sign({}, 'three', second))
    expect(issuer.reads).toBe(2)
  })

  it('rejects a removed key after the refresh interval, at the first login', async () => {
    const { validator, sign, issuer, elapse } = await createFixture()
    await validator.validate(await sign({}))
    issuer.text = await jwksOf({ two: second })
    await elapse(TIMES.refreshMs)
    expect(await validator.validate(await sign({}))).toEqual(INVALID)
  })

  it('keeps the cached keys and retries with exponential backoff while the issuer is down', async () => {
    const { validator, sign, issuer, elapse } = await createFixture()
    await validator.validate(await sign({}))
    issuer.text = ''
    await elapse(TIMES.refreshMs - 50)
    const readsAt: number[] = []
    for (let ms = 0; ms < 1_600; ms += 50) {
      const { reads } = issuer
      await elapse(50)
      expect(await validator.validate(await sign({}))).toMatchObject({ isValid: true })
      if (issuer.reads > reads) readsAt.push(ms)
    }
    expect(readsAt).toEqual([0, 100, 300, 700, 1_500])
  })

  it('delays only a token with an unknown key while the issuer hangs, and for at most 5 s', async () => {
    const { validator, sign, issuer, environment } = await createFixture()
    issuer.isHanging = true
    environment.advance(TIMES.refreshMs)
    await until(() => issuer.reads === 2)
    const unknown = validator.validate(await sign({}, 'two', second))
    await until(() => environment.pendingTimers === 1)
    expect(await validator.validate(await sign({}))).toMatchObject({ isValid: true })
    environment.advance(5_000)
    expect(await unknown).toEqual(INVALID)
    expect(issuer.reads).toBe(2)
  })

  it('ends when the broker closes', async () => {
    const { environment, closing } = await createFixture()
    closing.abort()
    expect(environment.pendingTimers).toBe(0)
  })

  it('keeps the cached keys if the JWKS has too many', async () => {
    const { validator, sign, issuer, elapse } = await createFixture()
    await validator.validate(await sign({}))
    issuer.text = JSON.stringify({ keys: Array(101).fill({}) })
    await elapse(TIMES.refreshMs)
    expect(await validator.validate(await sign({}))).toMatchObject({ isValid: true })
  })

  it('rejects tokens while the JWKS is unreadable, and recovers afterwards', async () => {
    const { validator, sign, issuer, elapse } = await createFixture({}, '')
    const text = await jwksOf({ one: first })
    for (const broken of ['', '{', '{}', '[]', 'null', text.replace('"x":"', '"x":"A')]) {
      issuer.text = broken
      await elapse(TIMES.refreshMs)
      expect(await validator.validate(await sign({}))).toEqual(INVALID)
    }
    issuer.text = text
    await elapse(TIMES.refreshMs)
    expect(await validator.validate(await sign({}))).toMatchObject({ isValid: true })
  })
})

it('accepts only unsigned tokens if no JWKS is configured', async () => {
  const { sign, nowSeconds, environment } = await createFixture()
  const validator = new JwtValidator(null, RULES, environment, silentLogger)
  const token = (claims: JWTPayload) => new UnsecuredJWT({ sub: 'alice', ...claims }).encode()
  expect(await validator.validate(token({ exp: nowSeconds() + 60 }))).toMatchObject({
    isValid: true,
    user: 'alice',
  })
  for (const wrong of [
    token({}),
    token({ exp: nowSeconds() - 60 }),
    `${token({ exp: nowSeconds() + 60 })}AAAA`,
  ])
    expect(await validator.validate(wrong)).toEqual(INVALID)
  expect(await validator.validate(await sign({}))).toEqual(INVALID)
})

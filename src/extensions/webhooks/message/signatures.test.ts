import { describe, expect, it } from 'vitest'
import { createSigningKeyPair } from '../../../../test/support/data/signing-key-pair.ts'
import { githubSignature, publicKeyOf, standardSignatures, stripeSignature } from './signatures.ts'
import { formatSigningSecret, parseSigningSecret, validateSigningSecret } from './signing-secret.ts'

/* Test vectors from the Standard Webhooks specification and its reference libraries. */
const SECRET = 'whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw'
const SEED_AND_PUBLIC =
  '6Xb/dCcHpPea21PS1N9VY/NZW723CEc77N4rJCubMbfVKIDij2HKpMKkioLlX0dRqSKJp4AJ6p9lMicMFs6Kvg=='
const PUBLIC = 'whpk_1SiA4o9hyqTCpIqC5V9HUakiiaeACeqfZTInDBbOir4='
const V1 = 'v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE='
const V1A = 'v1a,hnO3f9T8Ytu9HwrXslvumlUpqtNVqkhqw/enGzPCXe5BdqzCInXqYXFymVJaA7AZdpXwVLPo3mNl8EM+m7TBAg=='
const body = Buffer.from('{"test": 2432232314}')
const delivery = { id: 'msg_p5jXN8AQM9LWM0D4loKWxJek', atSeconds: 1614265330, body, webhookId: null }

describe('signatures', () => {
  it('match the Standard Webhooks test vectors, with one signature per secret', () => {
    expect(standardSignatures([SECRET], delivery)).toBe(V1)
    expect(standardSignatures([`whsk_${SEED_AND_PUBLIC}`], delivery)).toBe(V1A)
    expect(standardSignatures([SECRET, 'hush', `whsk_${SEED_AND_PUBLIC}`], delivery)).toBe(`${V1} ${V1A}`)
    expect(standardSignatures(['hush'], delivery)).toBe('')
    const example = {
      id: 'msg_2KWPBgLlAfxdpx2AI54pPJ85f4W',
      atSeconds: 1674087231,
      body: Buffer.from(
        '{"type":"contact.created","timestamp":"2022-11-03T20:26:10.344522Z","data":{"id":"1f81eb52-5198-4599-803e-771906343485"}}',
      ),
      webhookId: null,
    }
    expect(standardSignatures([SECRET], example)).toBe('v1,ARw42xaAApl/nxRo+iPGYwSaMQaOwMo2eyH5JBRA+bQ=')
  })

  it('cover the webhook ID in v2a, unless dots make the ID ambiguous', () => {
    const secrets = [`whsk_${SEED_AND_PUBLIC}`]
    const signed = standardSignatures(secrets, { ...delivery, webhookId: 'billing' })
    expect(signed).toMatch(/^v1a,\S{88} v2a,\S{88}$/)
    expect(standardSignatures(secrets, { ...delivery, webhookId: 'crm' })).not.toBe(signed)
    expect(standardSignatures(secrets, { ...delivery, webhookId: 'a.b' })).toBe(V1A)
  })

  it('match GitHub and Stripe, which use the secret text as the key', () => {
    expect(githubSignature("It's a Secret to Everybody", Buffer.from('Hello, World!'))).toBe(
      'sha256=757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17',
    )
    const signature = stripeSignature(['whsec_test'], 1614265330, body)
    expect(signature).toMatch(/^t=1614265330,v1=98a6304a[0-9a-f]{50}67086d$/)
    expect(stripeSignature(['whsec_test', 'other'], 1614265330, body)).toMatch(
      new RegExp(`^${signature},v1=[0-9a-f]{64}$`),
    )
  })
})

describe('secrets', () => {
  it('are generated from random bytes, as a shared secret or a key pair', () => {
    expect(formatSigningSecret(Buffer.alloc(24))).toBe(`whsec_${'A'.repeat(32)}`)
    expect(() => formatSigningSecret(Buffer.alloc(23))).toThrow('24 to 64 bytes')
    const seed = Buffer.from(SEED_AND_PUBLIC, 'base64').subarray(0, 32)
    const { secretKey, publicKey } = createSigningKeyPair(seed)
    expect(publicKey).toBe(PUBLIC)
    expect(secretKey).toBe(`whsk_${seed.toString('base64')}`)
    expect(standardSignatures([secretKey], delivery)).toBe(V1A)
    expect(publicKeyOf(`whsk_${SEED_AND_PUBLIC}`)).toBe(PUBLIC)
    expect(publicKeyOf(SECRET)).toBeNull()
  })

  it.each([
    ['whsec_', 'whsec_ followed by 24 to 64 base64-encoded bytes'],
    [
      formatSigningSecret(Buffer.alloc(64)).replace('A', 'AAAA'),
      'whsec_ followed by 24 to 64 base64-encoded bytes',
    ],
    ['whsec_not base64, but long enough to be one', 'whsec_ followed by 24 to 64 base64-encoded bytes'],
    ['hush', 'whsec_ followed by 24 to 64 base64-encoded bytes'],
    ['whsk_AAAA', '32 or 64 bytes'],
    [PUBLIC, 'a public key'],
  ])('%s is rejected in modes that use Standard Webhooks signatures', (secret, error) => {
    expect(parseSigningSecret(secret)).toBeNull()
    expect(validateSigningSecret(secret, 'standard')).toContain(error)
    expect(validateSigningSecret(secret, 'cloudevents_binary')).toContain(error)
    expect(validateSigningSecret(secret, 'github')).toBeNull()
  })

  it('must be non-empty for Stripe, and are rejected in raw mode', () => {
    expect(validateSigningSecret(SECRET, 'standard')).toBeNull()
    expect(validateSigningSecret(SECRET, 'raw')).toContain('does not sign requests')
    expect(validateSigningSecret('', 'stripe')).toContain('1 to 500 characters')
  })
})

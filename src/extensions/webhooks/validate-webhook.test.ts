import { createPrivateKey, generateKeyPairSync, type KeyObject } from 'node:crypto'
import { expect, it } from 'vitest'
import { SENDER_CERTIFICATE, SENDER_KEY } from '../../../test/support/data/certificates.ts'
import { levelError, validateWebhook } from './validate-webhook.ts'

const pemOf = (key: KeyObject, type: 'pkcs1' | 'pkcs8' | 'sec1' = 'pkcs8') =>
  String(key.export({ type, format: 'pem' }))

function validateKey(key: string): string | null {
  const tls = { certificate: SENDER_CERTIFICATE, key }
  return validateWebhook({ url: 'https://example.com/', topics: ['orders'], tls }, null, null)
}

/** Returns a key with the size of a real one, which would be slow to generate. */
function rsaKey(bits: number): KeyObject {
  const encode = (value: bigint) => Buffer.from(value.toString(16), 'hex').toString('base64url')
  const factor = 2n ** BigInt(bits / 2) - 1n
  // Node.js 26 checks that the modulus is the product of the factors.
  const n = encode(factor * (factor - 2n))
  const p = encode(factor)
  const q = encode(factor - 2n)
  return createPrivateKey({
    format: 'jwk',
    key: { kty: 'RSA', e: 'AQAB', n, d: n, p, q, dp: p, dq: p, qi: p },
  })
}

it('parses the usual kinds of TLS key', () => {
  expect(validateKey(`${SENDER_CERTIFICATE}\n${SENDER_KEY}`)).toBeNull()
  expect(validateKey(pemOf(createPrivateKey(SENDER_KEY), 'sec1'))).toBeNull()
  for (const key of [
    pemOf(rsaKey(4096)).replaceAll('\n', '\r\n'),
    pemOf(rsaKey(2048), 'pkcs1'),
    pemOf(generateKeyPairSync('ed25519').privateKey),
  ])
    expect(validateKey(key)).toContain('does not match')
})

it('rejects TLS keys that can be slow to parse or use', () => {
  const dsa = pemOf(generateKeyPairSync('dsa', { modulusLength: 1024, divisorLength: 160 }).privateKey)
  for (const key of [
    dsa,
    dsa.replaceAll('PRIVATE', 'RSA PRIVATE'),
    `${SENDER_KEY}\n${dsa}`,
    pemOf(rsaKey(16_384)),
  ])
    expect(validateKey(key)).toContain('an RSA key of up to 4096 bits')
})

it.each([
  { url: 'https://ann@shop.example/' },
  { url: 'https://shop.example/#top' },
  { headers: { a: 'ü' } },
])('accepts %j only when no broker has the previous release', (settings) => {
  const plain = { url: 'https://shop.example/', topics: ['orders'], headers: { a: 'b' } }
  expect(levelError(plain, 1)).toBeNull()
  expect(levelError({ ...plain, ...settings }, 1)).toContain('cluster features --upgrade')
  expect(levelError({ ...plain, ...settings }, 2)).toBeNull()
})

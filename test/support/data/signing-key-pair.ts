import { publicKeyOf } from '../../../src/extensions/webhooks/message/signatures.ts'

/** Derives an Ed25519 key pair in Standard Webhooks format (`whsk_…` and `whpk_…`) from 32 bytes. */
export function createSigningKeyPair(seed: Buffer) {
  const secretKey = `whsk_${seed.toString('base64')}`
  return { secretKey, publicKey: publicKeyOf(secretKey)! }
}

import { randomBytes } from 'node:crypto'
import { expect, it } from 'vitest'
import { createClusterMechanism, NONCE_BYTES, respondToClusterChallenge } from './cluster-mechanism.ts'

it('rejects a forged, reflected, truncated or replayed proof', async () => {
  const key = randomBytes(32)
  const binding = randomBytes(32)
  const nonce = randomBytes(NONCE_BYTES)
  const mechanism = createClusterMechanism(() => key, randomBytes)
  const proofs: Buffer[] = []
  const logIn = async (choose: (proof: Buffer, challenge: Buffer) => Buffer) => {
    const exchange = mechanism.createExchange({ clientHost: '::1', channelBinding: binding })
    const { bytes } = exchange.respond(nonce) as { bytes: Buffer }
    proofs.push(respondToClusterChallenge({ key, binding }, nonce, bytes)!)
    return (await exchange.respond(choose(proofs.at(-1)!, bytes))).kind
  }
  expect(await logIn((proof) => proof)).toBe('authenticated')
  expect(await logIn(() => randomBytes(32))).toBe('rejected')
  expect(await logIn((_, challenge) => challenge.subarray(NONCE_BYTES))).toBe('rejected')
  expect(await logIn((proof) => proof.subarray(1))).toBe('rejected')
  expect(await logIn(() => proofs[0]!)).toBe('rejected')
})

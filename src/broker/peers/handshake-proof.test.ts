import { expect, test } from 'vitest'
import { computeHandshakeProof, isValidProof } from './handshake-proof.ts'

const hellos = [Buffer.from('one'), Buffer.from('two')]

test('a handshake proof is bound to the role, the secret and both HELLO messages', () => {
  const proof = computeHandshakeProof('hay', 'connector', hellos)
  expect(isValidProof(proof, Buffer.from(proof))).toBe(true)
  const others = [
    computeHandshakeProof('hay', 'acceptor', hellos),
    computeHandshakeProof('straw', 'connector', hellos),
    computeHandshakeProof('hay', 'connector', [hellos[1]!, hellos[0]!]),
    computeHandshakeProof('hay', 'connector', [Buffer.from('onet'), Buffer.from('wo')]),
    computeHandshakeProof(null, 'connector', hellos),
    proof.subarray(1),
    'text',
    undefined,
  ]
  for (const other of others) expect(isValidProof(proof, other)).toBe(false)
})

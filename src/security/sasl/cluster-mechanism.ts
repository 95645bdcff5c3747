import { createHmac, timingSafeEqual } from 'node:crypto'
import { BROKER_PRINCIPAL } from '../../model/security/access-control.ts'
import { API_TABLE } from '../../protocol/api.ts'
import type { SaslClientInfo, SaslExchange, SaslMechanism, SaslStep } from './mechanism.ts'

/** The name of the inter-broker SASL mechanism. It is not advertised, because clients cannot use it. */
export const CLUSTER_MECHANISM = 'MILLRACE-CLUSTER'

export const NONCE_BYTES = 32
const PROOF_BYTES = 32
const REJECTED: SaslStep = {
  kind: 'rejected',
  message: 'Authentication failed: not a broker of this cluster',
}

/**
 * The APIs with which the HTTP listener reads and writes records. A broker session can use no other, so the
 * cluster key cannot change users, ACLs or configs, or delete topics.
 */
const BROKER_API_KEYS: ReadonlySet<number> = new Set(
  (['ApiVersions', 'Metadata', 'InitProducerId', 'Produce', 'ListOffsets', 'Fetch'] as const).map(
    (name) => API_TABLE[name].key,
  ),
)

/**
 * The secrets that both brokers use to compute their proofs: the shared cluster key and the TLS channel
 * binding.
 */
interface ProofInputs {
  readonly key: Buffer
  /** The TLS channel binding value (RFC 9266). Empty on a plaintext connection. */
  readonly binding: Buffer
}

/**
 * The SASL mechanism for mutual authentication of brokers, based on the cluster key in their metadata. The
 * client sends a nonce, the server responds with its own nonce and an HMAC of both, and the client responds
 * with a second HMAC. Channel binding also authenticates the TLS connection, regardless of its certificates.
 * @param currentKey Returns the shared cluster key, or null if there is none yet. It must return the same
 * object until the key is rotated.
 */
export function createClusterMechanism(
  currentKey: () => Buffer | null,
  randomBytes: (count: number) => Buffer,
): SaslMechanism {
  function createExchange({ channelBinding: binding }: SaslClientInfo): SaslExchange {
    const key = currentKey()
    const isRevoked = (): boolean => currentKey() !== key
    const serverNonce = randomBytes(NONCE_BYTES)
    let clientNonce: Buffer | null = null
    return {
      respond(message): SaslStep {
        if (key === null) return REJECTED
        if (clientNonce === null) {
          if (message.length !== NONCE_BYTES) return REJECTED
          clientNonce = Buffer.from(message)
          const proof = computeProof({ key, binding }, 'server', clientNonce, serverNonce)
          return { kind: 'challenge', bytes: Buffer.concat([serverNonce, proof]) }
        }
        const expected = computeProof({ key, binding }, 'client', clientNonce, serverNonce)
        if (message.length !== PROOF_BYTES || !timingSafeEqual(message, expected)) return REJECTED
        const session = {
          principal: BROKER_PRINCIPAL,
          expiresMs: null,
          isTokenAuthenticated: false,
          apiKeys: BROKER_API_KEYS,
          isRevoked,
        }
        return { kind: 'authenticated', bytes: Buffer.alloc(0), session }
      },
    }
  }
  return { name: CLUSTER_MECHANISM, createExchange }
}

/**
 * Verifies the server's challenge and returns the client's proof, or null if the server is not a broker of
 * this cluster.
 */
export function respondToClusterChallenge(
  inputs: ProofInputs,
  nonce: Buffer,
  challenge: Buffer,
): Buffer | null {
  if (challenge.length !== NONCE_BYTES + PROOF_BYTES) return null
  const serverNonce = challenge.subarray(0, NONCE_BYTES)
  const isBroker = timingSafeEqual(
    challenge.subarray(NONCE_BYTES),
    computeProof(inputs, 'server', nonce, serverNonce),
  )
  return isBroker ? computeProof(inputs, 'client', nonce, serverNonce) : null
}

function computeProof(
  { key, binding }: ProofInputs,
  side: string,
  clientNonce: Buffer,
  serverNonce: Buffer,
): Buffer {
  return createHmac('sha256', key)
    .update(`millrace cluster ${side}:`)
    .update(clientNonce)
    .update(serverNonce)
    .update(binding)
    .digest()
}

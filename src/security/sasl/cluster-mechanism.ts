import { createHmac, timingSafeEqual } from 'node:crypto'
import { BROKER } from '../../base/access.ts'
import { API_TABLE } from '../../protocol/api.ts'
import type { SaslClient, SaslExchange, SaslMechanism, SaslStep } from './mechanism.ts'

/** The name of the mechanism between brokers. It is told to nobody: clients have no use for it. */
export const CLUSTER_MECHANISM = 'MILLRACE-CLUSTER'

export const NONCE_BYTES = 32
const PROOF_BYTES = 32
const REFUSED: SaslStep = { kind: 'refused', message: 'Authentication failed: not a broker of this cluster' }

/**
 * The APIs with which the HTTP listener reads and writes records. A broker session can use no other, so the cluster key
 * cannot change users, ACLs or configs, or delete topics.
 */
const BROKER_API_KEYS: ReadonlySet<number> = new Set(
  (['ApiVersions', 'Metadata', 'InitProducerId', 'Produce', 'ListOffsets', 'Fetch'] as const).map(
    (name) => API_TABLE[name].key,
  ),
)

/** The key that the brokers of a cluster share, and what two of them have agreed on already. */
interface ClusterProof {
  readonly key: Buffer
  /** Bytes that only the two ends of the encrypted connection know (RFC 9266); none where it is not encrypted. */
  readonly binding: Buffer
}

/**
 * Authentication of a broker by the key that all brokers of its cluster have in their metadata. The client sends a nonce; the server answers
 * with its own and an HMAC over both; the client answers with another. Either end is sure of the other then, and of the encrypted
 * connection between them, whatever certificates it was made with.
 */
export class ClusterMechanism implements SaslMechanism {
  readonly name = CLUSTER_MECHANISM
  readonly #key: () => Buffer | null
  readonly #randomBytes: (count: number) => Buffer

  /** `key` returns the same object until the key is rotated, and null while the cluster has none. */
  constructor(key: () => Buffer | null, randomBytes: (count: number) => Buffer) {
    this.#key = key
    this.#randomBytes = randomBytes
  }

  begin({ channelBinding: binding }: SaslClient): SaslExchange {
    const key = this.#key()
    const isRevoked = (): boolean => this.#key() !== key
    const own = this.#randomBytes(NONCE_BYTES)
    let other: Buffer | null = null
    return {
      respond(message): SaslStep {
        if (key === null) return REFUSED
        if (other === null) {
          if (message.length !== NONCE_BYTES) return REFUSED
          other = Buffer.from(message)
          return {
            kind: 'challenge',
            bytes: Buffer.concat([own, proofOf({ key, binding }, 'server', other, own)]),
          }
        }
        const expected = proofOf({ key, binding }, 'client', other, own)
        if (message.length !== PROOF_BYTES || !timingSafeEqual(message, expected)) return REFUSED
        const session = {
          principal: BROKER,
          expiresMs: null,
          isByToken: false,
          apiKeys: BROKER_API_KEYS,
          isRevoked,
        }
        return { kind: 'authenticated', bytes: Buffer.alloc(0), session }
      },
    }
  }
}

/** The client's answer to what the server has sent for its nonce; null: it is not a broker of this cluster. */
export function answerToBroker(proof: ClusterProof, nonce: Buffer, challenge: Buffer): Buffer | null {
  if (challenge.length !== NONCE_BYTES + PROOF_BYTES) return null
  const other = challenge.subarray(0, NONCE_BYTES)
  const isBroker = timingSafeEqual(challenge.subarray(NONCE_BYTES), proofOf(proof, 'server', nonce, other))
  return isBroker ? proofOf(proof, 'client', nonce, other) : null
}

function proofOf({ key, binding }: ClusterProof, side: string, client: Buffer, server: Buffer): Buffer {
  return createHmac('sha256', key)
    .update(`millrace cluster ${side}:`)
    .update(client)
    .update(server)
    .update(binding)
    .digest()
}

import {
  boundedString,
  either,
  type Infer,
  integerInRange,
  listOf,
  nullOr,
  objectOf,
  oneOf,
  type PeerSchema,
} from '../../base/peer-schemas.ts'
import type { ScopeRule } from '../../model/security/access-control.ts'

/**
 * The name of the inter-broker request that carries one chunk of an envelope: a Kafka request forwarded to
 * another broker.
 */
export const ENVELOPE_REQUEST = 'envelope'
/** The most bytes of a Kafka frame that one inter-broker request or response carries. */
export const CHUNK_BYTES = 128 * 1024

const TEXT = boundedString(32_767)
const COUNT = integerInRange(0)
const CHUNK: PeerSchema<Buffer> = (value): value is Buffer =>
  Buffer.isBuffer(value) && value.length <= CHUNK_BYTES
// A type or operation from a later release matches no request.
const RULE = objectOf({
  type: TEXT,
  pattern: oneOf('literal', 'prefixed'),
  name: TEXT,
  operation: TEXT,
}) as PeerSchema<ScopeRule>

/**
 * The schema of the first message in forwarding a Kafka request to another broker. `user` is null for an
 * unauthenticated caller. `size` is that of the whole request.
 */
const START = objectOf({
  kind: oneOf('start'),
  id: COUNT,
  user: nullOr(TEXT),
  /**
   * The kind of caller of a forwarded request: `broker` if the sending broker acts for itself. A user named
   * BROKER must not get a broker's permissions.
   */
  actor: oneOf('client', 'broker'),
  clientHost: TEXT,
  scope: nullOr(objectOf({ rules: nullOr(listOf(RULE, 10_000)) })),
  size: COUNT,
  chunk: CHUNK,
})
export type EnvelopeStart = Infer<typeof START>

/**
 * The schema of one message in forwarding a Kafka request to another broker. After `start`, each `next` sends
 * a chunk of the request. Once that is complete, `chunk` is empty.
 */
export const ENVELOPE_STEP = either(
  START,
  objectOf({ kind: oneOf('next', 'cancel'), id: COUNT, chunk: CHUNK }),
)
export type EnvelopeStep = Infer<typeof ENVELOPE_STEP>

/**
 * The schema of a broker's replies once it has received all of a forwarded Kafka request: the size of the
 * Kafka response, and its next chunk.
 */
export const ENVELOPE_REPLY = objectOf({ size: COUNT, chunk: CHUNK })

import type { ScopeRule } from '../../security/model/access-control.ts'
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
} from '../peers/schemas.ts'

/** The name of the inter-broker request that carries one step of an envelope's transfer. */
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

/** The first step of a transfer. `user` is null for an unauthenticated caller. `size` is that of the request. */
const START = objectOf({
  kind: oneOf('start'),
  id: COUNT,
  user: nullOr(TEXT),
  /** `broker` if the sender acts for itself. A user named BROKER must not get its permissions. */
  actor: oneOf('client', 'broker'),
  clientHost: TEXT,
  scope: nullOr(objectOf({ rules: nullOr(listOf(RULE, 10_000)) })),
  size: COUNT,
  chunk: CHUNK,
})
export type EnvelopeStart = Infer<typeof START>

/** After `start`, each `next` step sends a chunk of the request. Once that is complete, `chunk` is empty. */
export const ENVELOPE_STEP = either(
  START,
  objectOf({ kind: oneOf('next', 'cancel'), id: COUNT, chunk: CHUNK }),
)
export type EnvelopeStep = Infer<typeof ENVELOPE_STEP>

/** The reply to a step once the request is complete: the size of the Kafka response, and its next chunk. */
export const ENVELOPE_REPLY = objectOf({ size: COUNT, chunk: CHUNK })

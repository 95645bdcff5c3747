import { truncatePeerMessage } from '../../base/peer-schemas.ts'

/** The reasons for rejecting an inter-broker handshake. */
const REJECTION_CODES = [
  'not-a-peer',
  'no-common-version',
  'connected-to-itself',
  'wrong-cluster',
  'wrong-secret',
  'another-node',
  'node-taken',
  'not-a-member',
  'removed',
  'outdated',
  'wrong-direction',
  'too-many-non-members',
  'release-too-old',
] as const
type RejectionCode = (typeof REJECTION_CODES)[number]

/**
 * One side rejected an inter-broker handshake. Both sides report the same error, so its message must make
 * sense on either broker.
 */
export class PeerRejectedError extends Error {
  override readonly name = 'PeerRejectedError'
  readonly rejection: RejectionCode

  constructor(rejection: RejectionCode, message: string) {
    super(message)
    this.rejection = rejection
  }
}

/** Decodes the header fields of a handshake rejection frame. */
export function decodePeerRejection(fields: readonly unknown[]): PeerRejectedError {
  const code = REJECTION_CODES.find((candidate) => candidate === fields[0]) ?? 'not-a-peer'
  return new PeerRejectedError(code, truncatePeerMessage(fields[1]))
}

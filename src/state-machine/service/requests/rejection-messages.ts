import { type ErrorReply, respError } from '../../../endpoint/resp-reply.ts'
import { WRITE_FENCED_MESSAGE } from '../../../model/broker/write-fence.ts'
import type { Rejected } from '../../pending-requests.ts'

/**
 * Returns the user-facing error message for each reason why a state machine rejects a request.
 * @param subject What the service stores, such as "locks".
 * @param overloaded The message for the 'overloaded' rejection.
 */
export function rejectionMessages(
  subject: string,
  overloaded: string,
): Readonly<Record<Rejected['rejected'], string>> {
  return {
    loading: `the broker is still loading ${subject}`,
    'not-leader': `the partition that stores ${subject} has no leader right now`,
    unavailable: `the partition that stores ${subject} is temporarily unavailable, for example because of a full disk or a leader change (see millrace cluster health)`,
    overloaded,
    'write-fenced': WRITE_FENCED_MESSAGE,
    truncated: `the log that stores ${subject} is truncated, and an operator must recover it (see millrace cluster health)`,
  }
}

/**
 * Returns the Redis error reply for each reason why a state machine rejects a request. If the outcome is
 * unknown, the error ends with "the command may or may not have been" and `pastParticiple`.
 */
export function respRejections(
  subject: string,
  overloaded: string,
  pastParticiple: string,
): Readonly<Record<Rejected['rejected'], ErrorReply>> {
  const messages = rejectionMessages(subject, overloaded)
  const unknownOutcome = `the command may or may not have been ${pastParticiple}`
  return {
    loading: respError(`LOADING ${messages.loading}: try again`),
    'write-fenced': respError(`READONLY ${WRITE_FENCED_MESSAGE}`),
    truncated: respError(`ERR ${messages.truncated}`),
    overloaded: respError(`BUSY ${messages.overloaded}: try again`),
    'not-leader': respError(`ERR ${messages['not-leader']}: ${unknownOutcome}`),
    unavailable: respError(`ERR ${messages.unavailable}: ${unknownOutcome}`),
  }
}

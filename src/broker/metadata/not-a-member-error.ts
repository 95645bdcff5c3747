/**
 * The cluster has rejected this broker's registration or has removed the broker. The message gives the
 * reason.
 */
export class NotAMemberError extends Error {
  override readonly name = 'NotAMemberError'
}

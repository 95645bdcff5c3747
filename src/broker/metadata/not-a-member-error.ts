/**
 * The cluster has rejected this broker's registration or has removed the broker. The message gives the
 * reason.
 */
export class NotAMemberError extends Error {
  override readonly name = 'NotAMemberError'
}

/** The cluster has unregistered this broker, which it does only for a broker without replicas. */
export class BrokerRemovedError extends NotAMemberError {}

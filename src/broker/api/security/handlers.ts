import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { HandlersFor } from '../../net/handler.ts'
import { type AclPorts, aclHandlers } from './acls.ts'
import { type DelegationTokenPorts, delegationTokenHandlers } from './delegation-tokens.ts'
import { type ScramUserPorts, scramUserHandlers } from './scram-users.ts'

/** The Kafka APIs for ACLs, delegation tokens, SASL and SCRAM credentials. */
export type SecurityApi = keyof ReturnType<typeof securityHandlers>

/** The dependencies of the security handlers. */
type SecurityPorts = AclPorts & DelegationTokenPorts & ScramUserPorts

/** Creates the handlers of the APIs that manage authentication and authorization. */
export function securityHandlers(ports: SecurityPorts) {
  return {
    ...aclHandlers(ports),
    ...delegationTokenHandlers(ports),
    ...saslHandlers,
    ...scramUserHandlers(ports),
  }
}

/** The Kafka APIs for SASL authentication. */
type SaslApi = 'SaslHandshake' | 'SaslAuthenticate'

const errorCode = ERROR_CODES.ILLEGAL_SASL_STATE

/**
 * The SASL handlers for listeners without SASL. They return ILLEGAL_SASL_STATE, and the client may continue
 * without authenticating.
 */
const saslHandlers: HandlersFor<SaslApi> = {
  SaslHandshake: () => ({ errorCode, mechanisms: [] }),
  SaslAuthenticate: () => ({
    errorCode,
    errorMessage: 'SASL authentication is not enabled on this listener',
    authBytes: Buffer.alloc(0),
    sessionLifetimeMs: 0,
  }),
}

import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { HandlersFor } from '../../net/handler.ts'

/** The Kafka APIs for SASL authentication. */
export type SaslApi = 'SaslHandshake' | 'SaslAuthenticate'

const errorCode = ERROR_CODES.ILLEGAL_SASL_STATE

/**
 * The SASL handlers for listeners without SASL. They return ILLEGAL_SASL_STATE, and the client may continue
 * without authenticating.
 */
export const saslHandlers: HandlersFor<SaslApi> = {
  SaslHandshake: () => ({ errorCode, mechanisms: [] }),
  SaslAuthenticate: () => ({
    errorCode,
    errorMessage: 'SASL authentication is not enabled on this listener',
    authBytes: Buffer.alloc(0),
    sessionLifetimeMs: 0,
  }),
}

import type { SendErrorCode } from '../base/http-sender.ts'

const SEND_ERRORS_BY_CODE: Readonly<Record<string, SendErrorCode>> = {
  ECONNREFUSED: 'connection_refused',
  ECONNRESET: 'connection_reset',
  EPIPE: 'connection_reset',
  UND_ERR_SOCKET: 'connection_reset',
  ENETUNREACH: 'network_unreachable',
  EHOSTUNREACH: 'network_unreachable',
  ENETDOWN: 'network_unreachable',
  EHOSTDOWN: 'network_unreachable',
  EADDRNOTAVAIL: 'network_unreachable',
  EMFILE: 'overloaded',
  ENFILE: 'overloaded',
  ETIMEDOUT: 'timeout',
  UND_ERR_CONNECT_TIMEOUT: 'timeout',
}

/** Matches the error codes of OpenSSL and of certificate verification. */
const TLS_ERROR_PATTERN =
  /^(?:EPROTO$|ERR_(?:TLS|SSL|OSSL)_|UNABLE_TO_|INVALID_(?:CA|PURPOSE)$|PATH_LENGTH_|HOSTNAME_)|CERT|CRL/

/** Maps an undici or socket error to a `SendErrorCode`. */
export function classifySendError(error: Error): SendErrorCode {
  const { code = '' } = error as NodeJS.ErrnoException
  return SEND_ERRORS_BY_CODE[code] ?? (TLS_ERROR_PATTERN.test(code) ? 'tls_error' : 'network_error')
}

import { connect, isIP, type Socket } from 'node:net'
import type { Environment } from '../../base/environment.ts'
import { type DirectReader, onreadOption } from '../../base/socket-direct-read.ts'
import { ConnectionError, InvalidOperationError, SecurityError } from '../client-error.ts'
import { type Address, formatAddress } from './address.ts'
import type { TlsOptions } from './client-security.ts'
import type { StallTracker } from './stall-tracker.ts'

/** Options for `openSocket`. */
export interface SocketOptions {
  readonly address: Address
  readonly environment: Environment
  /** The combined timeout for the TCP connection and the TLS handshake. */
  readonly connectTimeoutMs: number
  /** TLS options, or true for TLS with Node's trusted CAs. Default: plaintext. */
  readonly ssl?: boolean | TlsOptions
  /** Records pending connection attempts and requests, so that delays can be reported to the user. */
  readonly stalls?: StallTracker
}

/**
 * Opens a TCP connection, with a TLS handshake if configured. A plaintext socket reads directly into
 * `reader`, and a TLS socket emits `data` events instead.
 * @throws ConnectionError if the connection fails or times out
 */
export async function openSocket(options: SocketOptions, reader: DirectReader): Promise<Socket> {
  const { address, environment, connectTimeoutMs, stalls, ssl = false } = options
  // A broker can advertise any 32-bit number.
  if (address.port < 0 || address.port > 0xffff)
    throw new ConnectionError(address, 'the port is invalid', { sent: false })
  const caller = {}
  stalls?.record(caller, `still connecting to ${formatAddress(address)}: check the network and firewall`)
  const upgradeToTls = ssl === false ? null : await createTlsUpgrader(address, ssl === true ? {} : ssl)
  const opening = new Promise<Socket>((resolve, reject) => {
    const { host, port } = address
    let socket = connect({ host, port, ...(upgradeToTls === null ? { onread: onreadOption(reader) } : {}) })
    const finish = (): void => {
      timer.cancel()
      socket.off('error', onError)
    }
    const onError = (error: Error): void => {
      timer.cancel()
      socket.destroy()
      reject(toConnectionError(address, error, { sent: false }))
    }
    const timer = environment.setTimer(connectTimeoutMs, () => {
      finish()
      socket.on('error', () => {})
      socket.destroy()
      reject(
        new ConnectionError(address, `connection timed out after ${connectTimeoutMs} ms`, { sent: false }),
      )
    })
    socket.once('error', onError)
    socket.once('connect', () => {
      if (upgradeToTls === null) {
        finish()
        return resolve(socket)
      }
      socket.off('error', onError)
      socket = upgradeToTls(socket)
      socket.once('error', onError)
      socket.once('secureConnect', () => {
        finish()
        resolve(socket)
      })
    })
  })
  return opening.finally(() => stalls?.clear(caller))
}

/**
 * Returns a function that starts TLS on a connected socket.
 * @throws InvalidOperationError if the client's key or certificates are invalid
 */
async function createTlsUpgrader(
  { host }: Address,
  options: TlsOptions,
): Promise<(socket: Socket) => Socket> {
  // Imported lazily, because plaintext clients do not need it.
  const { connect: encrypt, createSecureContext } = await import('node:tls')
  try {
    const secureContext = createSecureContext(options)
    // The certificate must match the host. The host is also sent as SNI unless it is an IP address (RFC 6066,
    // 3).
    const name = isIP(host) === 0 ? { host, servername: host } : { host }
    return (socket) => encrypt({ ...name, ...options, secureContext, socket })
  } catch (error) {
    throw new InvalidOperationError(
      `cannot use the client's TLS key and certificates: ${(error as Error).message}`,
    )
  }
}

const SOCKET_ERROR_MESSAGES: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  ENOTFOUND: 'host not found',
  EAI_AGAIN: 'DNS lookup failed',
  ECONNRESET: 'the connection was reset',
  EPIPE: 'the broker closed the connection',
  EHOSTUNREACH: 'the host is unreachable',
  ENETUNREACH: 'the network is unreachable',
  ETIMEDOUT: 'the connection timed out',
}

const UNTRUSTED_BROKER_CERTIFICATE =
  "the broker's certificate is not signed by a trusted CA: specify the CA certificate"
const REJECTED_CLIENT_CERTIFICATE = 'the broker rejected the client certificate'

/** Messages for TLS errors that a retry cannot fix, keyed by Node or OpenSSL error code. */
const TLS_ERROR_MESSAGES: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: "the broker's certificate has expired: renew it, or check this machine's clock",
  CERT_NOT_YET_VALID: "the broker's certificate is not valid yet: check the clocks of both machines",
  DEPTH_ZERO_SELF_SIGNED_CERT: UNTRUSTED_BROKER_CERTIFICATE,
  SELF_SIGNED_CERT_IN_CHAIN: UNTRUSTED_BROKER_CERTIFICATE,
  UNABLE_TO_GET_ISSUER_CERT: UNTRUSTED_BROKER_CERTIFICATE,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: UNTRUSTED_BROKER_CERTIFICATE,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: UNTRUSTED_BROKER_CERTIFICATE,
  CERT_SIGNATURE_FAILURE: UNTRUSTED_BROKER_CERTIFICATE,
  ERR_SSL_WRONG_VERSION_NUMBER: 'this listener does not use TLS',
  ERR_SSL_PACKET_LENGTH_TOO_LONG: 'this listener does not use TLS',
  ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED: 'the broker requires a client certificate',
  ERR_SSL_SSLV3_ALERT_BAD_CERTIFICATE: REJECTED_CLIENT_CERTIFICATE,
  ERR_SSL_SSLV3_ALERT_CERTIFICATE_UNKNOWN: REJECTED_CLIENT_CERTIFICATE,
  ERR_SSL_SSLV3_ALERT_CERTIFICATE_EXPIRED: 'the client certificate has expired',
  ERR_SSL_TLSV1_ALERT_UNKNOWN_CA: REJECTED_CLIENT_CERTIFICATE,
  ERR_SSL_TLSV1_ALERT_PROTOCOL_VERSION: 'the broker and the client have no TLS version in common',
  ERR_SSL_SSLV3_ALERT_HANDSHAKE_FAILURE:
    'TLS handshake failed: there is no common cipher, or the broker requires a client certificate',
}

function socketErrorMessage(error: NodeJS.ErrnoException): string {
  if (error instanceof AggregateError && error.errors[0] instanceof Error)
    return socketErrorMessage(error.errors[0])
  return SOCKET_ERROR_MESSAGES[error.code ?? ''] ?? (error.message || (error.code ?? 'the connection failed'))
}

/** Converts a socket error to a `ConnectionError`, or to a `SecurityError` if it is related to TLS. */
export function toConnectionError(
  address: Address,
  error: NodeJS.ErrnoException,
  { sent }: { readonly sent: boolean },
): ConnectionError {
  const { code = '' } = error
  const details = { sent, cause: error }
  const tlsError = (reason: string, isPermanent = true) =>
    new SecurityError(address, reason, { ...details, isPermanent })
  const tlsMessage = TLS_ERROR_MESSAGES[code]
  if (tlsMessage !== undefined) return tlsError(tlsMessage)
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID')
    return tlsError(`the broker's certificate is for a different host (${subjectAltNames(error)})`)
  if (code.startsWith('ERR_SSL_') || code.startsWith('ERR_OSSL_'))
    return tlsError(`TLS failed: ${error.message}`)
  // This is Node's message for a socket that closed during the TLS handshake.
  if (code === 'ECONNRESET' && error.message.includes('before secure TLS connection'))
    return tlsError(
      'the broker closed the connection during the TLS handshake: this listener may not use TLS',
      false,
    )
  return new ConnectionError(address, socketErrorMessage(error), details)
}

function subjectAltNames(error: Error): string {
  const { cert } = error as { readonly cert?: { readonly subjectaltname?: string } }
  return cert?.subjectaltname ?? 'no subject alternative names'
}

import { connect, isIP, type Socket } from 'node:net'
import { type DirectReader, onreadOf } from '../base/direct-read.ts'
import type { Environment } from '../base/environment.ts'
import { type Address, formatAddress } from './address.ts'
import { ConnectionError, RefusedError, SecurityError } from './client-error.ts'
import type { TlsOptions } from './client-security.ts'
import type { Obstacles } from './obstacles.ts'

/** Options of opening a socket. */
export interface SocketOptions {
  readonly address: Address
  readonly environment: Environment
  /** The time for TCP and TLS together. */
  readonly connectTimeoutMs: number
  /** true: TLS with the authorities that Node knows; left out or false: nothing is encrypted. */
  readonly ssl?: boolean | TlsOptions
  /** Takes note of what is not answered. */
  readonly obstacles?: Obstacles
}

/**
 * Connects, and agrees on TLS where that is wanted. What comes is read by `reader`; on an encrypted connection the socket emits it as `data`. Throws
 * ConnectionError.
 */
export async function openSocket(options: SocketOptions, reader: DirectReader): Promise<Socket> {
  const { address, environment, connectTimeoutMs, obstacles, ssl = false } = options
  const caller = {}
  obstacles?.meet(caller, `still connecting to ${formatAddress(address)}: check the network and firewall`)
  const encrypt = ssl === false ? null : await encryption(address, ssl === true ? {} : ssl)
  const opening = new Promise<Socket>((resolve, reject) => {
    const { host, port } = address
    let socket = connect({ host, port, ...(encrypt === null ? { onread: onreadOf(reader) } : {}) })
    const finish = (): void => {
      timer.cancel()
      socket.off('error', onError)
    }
    const onError = (error: Error): void => {
      timer.cancel()
      socket.destroy()
      reject(connectionBroke(address, error, { sent: false }))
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
      if (encrypt === null) {
        finish()
        return resolve(socket)
      }
      socket.off('error', onError)
      socket = encrypt(socket)
      socket.once('error', onError)
      socket.once('secureConnect', () => {
        finish()
        resolve(socket)
      })
    })
  })
  return opening.finally(() => obstacles?.clear(caller))
}

/** Returns what begins TLS on a connected socket. Throws RefusedError where the certificates of this client are none. */
async function encryption({ host }: Address, options: TlsOptions): Promise<(socket: Socket) => Socket> {
  // Loaded by those alone who need it.
  const { connect: encrypt, createSecureContext } = await import('node:tls')
  try {
    const secureContext = createSecureContext(options)
    // The name that the certificate has to have; the broker is told it unless it is an address (RFC 6066, 3).
    const name = isIP(host) === 0 ? { host, servername: host } : { host }
    return (socket) => encrypt({ ...name, ...options, secureContext, socket })
  } catch (error) {
    throw new RefusedError(`cannot use the client's TLS key and certificates: ${(error as Error).message}`)
  }
}

const REASONS: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  ENOTFOUND: 'host not found',
  EAI_AGAIN: 'DNS lookup failed',
  ECONNRESET: 'the connection was reset',
  EPIPE: 'the broker closed the connection',
  EHOSTUNREACH: 'the host is unreachable',
  ENETUNREACH: 'the network is unreachable',
  ETIMEDOUT: 'the connection timed out',
}

const NOT_TRUSTED = "the broker's certificate is not signed by a trusted CA: specify the CA certificate"
const NOT_TAKEN = 'the broker rejected the client certificate'

/** Faults of TLS that stay as they are however often it is tried, by the codes of Node and OpenSSL. */
const TLS_REASONS: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: "the broker's certificate has expired: renew it, or check this machine's clock",
  CERT_NOT_YET_VALID: "the broker's certificate is not valid yet: check the clocks of both machines",
  DEPTH_ZERO_SELF_SIGNED_CERT: NOT_TRUSTED,
  SELF_SIGNED_CERT_IN_CHAIN: NOT_TRUSTED,
  UNABLE_TO_GET_ISSUER_CERT: NOT_TRUSTED,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: NOT_TRUSTED,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: NOT_TRUSTED,
  CERT_SIGNATURE_FAILURE: NOT_TRUSTED,
  ERR_SSL_WRONG_VERSION_NUMBER: 'this listener does not use TLS',
  ERR_SSL_PACKET_LENGTH_TOO_LONG: 'this listener does not use TLS',
  ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED: 'the broker requires a client certificate',
  ERR_SSL_SSLV3_ALERT_BAD_CERTIFICATE: NOT_TAKEN,
  ERR_SSL_SSLV3_ALERT_CERTIFICATE_UNKNOWN: NOT_TAKEN,
  ERR_SSL_SSLV3_ALERT_CERTIFICATE_EXPIRED: 'the client certificate has expired',
  ERR_SSL_TLSV1_ALERT_UNKNOWN_CA: NOT_TAKEN,
  ERR_SSL_TLSV1_ALERT_PROTOCOL_VERSION: 'the broker and the client have no TLS version in common',
  ERR_SSL_SSLV3_ALERT_HANDSHAKE_FAILURE:
    'TLS handshake failed: there is no common cipher, or the broker requires a client certificate',
}

function reasonOf(error: NodeJS.ErrnoException): string {
  if (error instanceof AggregateError && error.errors[0] instanceof Error) return reasonOf(error.errors[0])
  return REASONS[error.code ?? ''] ?? (error.message || (error.code ?? 'the connection failed'))
}

/** The error of a client whose connection broke, or was never made, as `error` of its socket says. */
export function connectionBroke(
  address: Address,
  error: NodeJS.ErrnoException,
  { sent }: { readonly sent: boolean },
): ConnectionError {
  const { code = '' } = error
  const details = { sent, cause: error }
  const fault = TLS_REASONS[code]
  if (fault !== undefined) return new SecurityError(address, fault, { ...details, isLasting: true })
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID')
    return new SecurityError(
      address,
      `the broker's certificate is for a different host (${namesIn(error)})`,
      {
        ...details,
        isLasting: true,
      },
    )
  if (code.startsWith('ERR_SSL_') || code.startsWith('ERR_OSSL_'))
    return new SecurityError(address, `TLS failed: ${error.message}`, { ...details, isLasting: true })
  // Node's words for a socket that was closed before TLS was agreed on.
  if (code === 'ECONNRESET' && error.message.includes('before secure TLS connection'))
    return new SecurityError(
      address,
      'the broker closed the connection during the TLS handshake: this listener may not use TLS',
      {
        ...details,
        isLasting: false,
      },
    )
  return new ConnectionError(address, reasonOf(error), details)
}

function namesIn(error: Error): string {
  const { cert } = error as { readonly cert?: { readonly subjectaltname?: string } }
  return cert?.subjectaltname ?? 'no subject alternative names'
}

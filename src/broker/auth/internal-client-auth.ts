import type { CertificateWithKey } from '../../base/tls-termination-types.ts'
import { ConnectionError, throwOnError } from '../../kafka-client/client-error.ts'
import type { TlsOptions } from '../../kafka-client/connection/client-security.ts'
import type { Connection } from '../../kafka-client/connection/connection.ts'
import type { ClusterAccess } from '../../kafka-client/connection/sasl-client.ts'
import {
  CLUSTER_MECHANISM,
  NONCE_BYTES,
  respondToClusterChallenge,
} from '../../security/sasl/cluster-mechanism.ts'

/**
 * The client side of the SASL exchange in which a broker authenticates with the cluster key, to itself or to
 * another broker. Later requests on the connection run under the broker's identity.
 */
async function logInAsBroker(connection: Connection, { key, randomBytes }: InternalClientCredentials) {
  const options = { isLogin: true }
  const send = (authBytes: Buffer) => connection.request('SaslAuthenticate', { authBytes }, options)
  const handshake = await connection.request('SaslHandshake', { mechanism: CLUSTER_MECHANISM }, options)
  throwOnError(handshake.errorCode, 'authenticate as a broker')
  const nonce = randomBytes(NONCE_BYTES)
  const { authBytes: challenge } = await send(nonce)
  const proof = respondToClusterChallenge(
    { key: key(), binding: connection.channelBinding },
    nonce,
    challenge,
  )
  // Retriable, because two brokers briefly have different keys during a rotation.
  if (proof === null)
    throw new ConnectionError(connection.address, 'the server failed to prove that it has the cluster key', {
      sent: false,
    })
  throwOnError((await send(proof)).errorCode, 'authenticate as a broker')
}

interface InternalClientCredentials {
  /** Returns the current cluster key, the secret that all brokers share. Called for each login. */
  readonly key: () => Buffer
  /**
   * Returns the client certificate, if the listener requires one. Called for each connection. The field is
   * null if the listener has no TLS.
   */
  readonly certificate: (() => CertificateWithKey | null) | null
  readonly randomBytes: (count: number) => Buffer
}

/**
 * Creates the TLS and SASL settings for Kafka clients that run inside the broker.
 *
 * The login authenticates the server and is bound to the TLS channel, so the client needs neither a trusted
 * CA nor hostname verification.
 */
export function createInternalClientAuth(credentials: InternalClientCredentials): ClusterAccess {
  const { certificate } = credentials
  const login = { authenticate: (connection: Connection) => logInAsBroker(connection, credentials) }
  if (certificate === null) return { ssl: false, login }
  const ssl: TlsOptions = {
    rejectUnauthorized: false,
    get cert() {
      return certificate()?.cert
    },
    get key() {
      return certificate()?.key
    },
    get passphrase() {
      return certificate()?.passphrase
    },
  }
  return { ssl, login }
}

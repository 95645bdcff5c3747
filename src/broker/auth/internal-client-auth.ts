import type { CertificateWithKey } from '../../base/encryption.ts'
import { ConnectionError, KafkaError } from '../../sdk/kafka/client-error.ts'
import type { TlsOptions } from '../../sdk/kafka/client-security.ts'
import type { Connection } from '../../sdk/kafka/connection.ts'
import type { ClientAuthenticator, ClusterAccess } from '../../sdk/kafka/sasl-client.ts'
import {
  CLUSTER_MECHANISM,
  NONCE_BYTES,
  respondToClusterChallenge,
} from '../../security/sasl/cluster-mechanism.ts'

/**
 * The client side of the SASL exchange in which a broker authenticates with the cluster key, to itself or to
 * another broker. Later requests on the connection run under the broker's identity.
 */
class ClusterKeyLogin implements ClientAuthenticator {
  readonly #key: () => Buffer
  readonly #randomBytes: (count: number) => Buffer

  constructor(key: () => Buffer, randomBytes: (count: number) => Buffer) {
    this.#key = key
    this.#randomBytes = randomBytes
  }

  async authenticate(connection: Connection): Promise<void> {
    const isLogin = true
    const handshake = await connection.request('SaslHandshake', { mechanism: CLUSTER_MECHANISM }, { isLogin })
    if (handshake.errorCode !== 0) throw new KafkaError(handshake.errorCode, 'authenticate as a broker')
    const nonce = this.#randomBytes(NONCE_BYTES)
    const { authBytes: challenge } = await connection.request(
      'SaslAuthenticate',
      { authBytes: nonce },
      { isLogin },
    )
    const proof = respondToClusterChallenge(
      { key: this.#key(), binding: connection.channelBinding },
      nonce,
      challenge,
    )
    // Retriable, because two brokers briefly have different keys during a rotation.
    if (proof === null)
      throw new ConnectionError(
        connection.address,
        'the server failed to prove that it has the cluster key',
        { sent: false },
      )
    const { errorCode } = await connection.request('SaslAuthenticate', { authBytes: proof }, { isLogin })
    if (errorCode !== 0) throw new KafkaError(errorCode, 'authenticate as a broker')
  }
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
export function createInternalClientAuth({
  key,
  certificate,
  randomBytes,
}: InternalClientCredentials): ClusterAccess {
  const login = new ClusterKeyLogin(key, randomBytes)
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

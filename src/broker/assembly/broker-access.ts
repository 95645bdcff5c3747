import type { OwnCertificate } from '../../base/encryption.ts'
import { ConnectionError, KafkaError } from '../../client/client-error.ts'
import type { TlsOptions } from '../../client/client-security.ts'
import type { Connection } from '../../client/connection.ts'
import type { ClusterAccess, ConnectionLogin } from '../../client/login.ts'
import { answerToBroker, CLUSTER_MECHANISM, NONCE_BYTES } from '../../security/sasl/cluster-mechanism.ts'

/** The login of a broker at another of its cluster, or at itself, which then takes what it asks as the broker's own. */
class BrokerLogin implements ConnectionLogin {
  readonly #key: () => Buffer
  readonly #randomBytes: (count: number) => Buffer

  constructor(key: () => Buffer, randomBytes: (count: number) => Buffer) {
    this.#key = key
    this.#randomBytes = randomBytes
  }

  async logIn(connection: Connection): Promise<void> {
    const isLogin = true
    const shaken = await connection.request('SaslHandshake', { mechanism: CLUSTER_MECHANISM }, { isLogin })
    if (shaken.errorCode !== 0) throw new KafkaError(shaken.errorCode, 'authenticate as a broker')
    const nonce = this.#randomBytes(NONCE_BYTES)
    const { authBytes: challenge } = await connection.request(
      'SaslAuthenticate',
      { authBytes: nonce },
      { isLogin },
    )
    const proof = answerToBroker({ key: this.#key(), binding: connection.channelBinding }, nonce, challenge)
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

interface BrokerAccess {
  /** The secret that the brokers of a cluster share, as it is at each login. */
  readonly key: () => Buffer
  /** The certificate that is shown where one must be, as it is at each connection; null: nothing is encrypted. */
  readonly certificate: (() => OwnCertificate | null) | null
  readonly randomBytes: (count: number) => Buffer
}

/**
 * The way in of a broker's own clients. The login makes sure of the other side and of the encryption, so that no authority has to be trusted,
 * and no name to be in a certificate.
 */
export function brokerAccess({ key, certificate, randomBytes }: BrokerAccess): ClusterAccess {
  const login = new BrokerLogin(key, randomBytes)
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

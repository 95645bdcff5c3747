import type { Environment } from '../../base/environment.ts'
import { messageOf } from '../../base/errors.ts'
import { InvalidOperationError, KafkaError, SecurityError } from '../../kafka-client/client-error.ts'
import { Cluster } from '../../kafka-client/cluster.ts'
import { formatAddress, parseAddress } from '../../kafka-client/connection/address.ts'
import type { ClientSecurity } from '../../kafka-client/connection/client-security.ts'
import type { ResponseLimits } from '../../kafka-client/connection/connection.ts'
import { openNegotiated } from '../../kafka-client/connection/version-negotiation.ts'
import { SERVICE_MESSAGE_BYTES_MAX } from '../../model/broker/large-values.ts'
import { LINK_CLIENT_ID_PREFIX, type Link, linkSecretContext } from '../../model/broker/link.ts'
import type { Keyring } from '../../model/security/keyring.ts'

/** The limits on a response that has an entry for each partition, or the largest dead letter. Decoding takes up to 30 ms. */
const LARGE_RESPONSE = { bytesMax: SERVICE_MESSAGE_BYTES_MAX, elementsMax: 500_000 }
const LOGIN_RESPONSE = { bytesMax: 256 * 1024, elementsMax: 1_000 }
/** Allows the maximum number of ACLs, each on its own resource. */
const OTHER_RESPONSE = { bytesMax: 16 * 1024 * 1024, elementsMax: 110_000 }

function limitsOf(api: string): typeof LARGE_RESPONSE {
  if (['Fetch', 'Metadata', 'ListOffsets', 'DescribeLogDirs', 'DescribeLinkErasure'].includes(api))
    return LARGE_RESPONSE
  return api === 'ApiVersions' || api.startsWith('Sasl') ? LOGIN_RESPONSE : OTHER_RESPONSE
}

/** The fields of a link that determine its connections. */
type SourceAccess = Pick<Link, 'name' | 'bootstrap' | 'sourceClusterId' | 'tls' | 'login'>

/** The broker's means of reaching other clusters. */
export interface SourceNetwork {
  readonly environment: Environment
  /** Opens a connection to a broker of a link's source. Default: real TCP sockets. */
  readonly openSourceConnection?: typeof openNegotiated
}

/**
 * Connects to the source of a link. Responses are bounded, and every connection first verifies the cluster ID. If
 * `link.sourceClusterId` is '', the first connection determines it. The caller must close the result.
 * @throws ClientError if no address responds, the login fails, or another cluster responds
 */
export async function openSourceCluster(
  link: SourceAccess,
  keyring: Keyring,
  { environment, openSourceConnection = openNegotiated }: SourceNetwork,
  budget: Omit<ResponseLimits, 'of'>,
): Promise<Cluster> {
  const responseLimits = { ...budget, of: limitsOf }
  let expectedId = link.sourceClusterId === '' ? undefined : (link.sourceClusterId as string | null)
  const open: typeof openNegotiated = async (options, login) => {
    const connection = await openSourceConnection({ ...options, responseLimits }, login)
    try {
      const { clusterId } = await connection.request('Metadata', { topics: [] })
      if (expectedId === undefined) expectedId = clusterId
      if (clusterId === expectedId) return connection
      throw new InvalidOperationError(
        `${formatAddress(options.address)} belongs to cluster ${clusterId?.slice(0, 64)}, but link ${link.name} reads cluster ${expectedId?.slice(0, 128)}`,
      )
    } catch (error) {
      connection.close()
      throw error
    }
  }
  const bootstrap = link.bootstrap.flatMap((text) => parseAddress(text) ?? [])
  if (bootstrap.length === 0) throw new InvalidOperationError(`link ${link.name} has no valid source address`)
  const clientId = LINK_CLIENT_ID_PREFIX + link.name
  return await Cluster.open({ bootstrap, environment, clientId, open, ...securityOf(link, keyring) })
}

/** Returns the message of a failed request to a source, with advice that applies to a link. */
export function sourceErrorMessage(error: unknown): string {
  if (error instanceof KafkaError && error.name.endsWith('_AUTHORIZATION_FAILED'))
    return error.withHint("grant the link's user access at the source").message
  if (error instanceof SecurityError) return `${error.message} (see --source-config)`
  return messageOf(error)
}

function securityOf({ name, tls, login }: SourceAccess, keyring: Keyring): ClientSecurity {
  const decrypt = (stored: string): string => {
    const secret = keyring.decrypt(stored, linkSecretContext(name))
    if (secret !== null) return secret
    throw new InvalidOperationError(
      `cannot decrypt the credentials of link ${name}: restore this broker's secrets.key, or set the credentials again`,
    )
  }
  return {
    ...(tls && { ssl: { ca: tls.ca, cert: tls.cert, key: tls.key && decrypt(tls.key) } }),
    ...(login && { sasl: { ...login, password: decrypt(login.password) } }),
  }
}

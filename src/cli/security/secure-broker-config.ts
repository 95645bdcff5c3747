import { formatHostAndPort, isLoopback, parseHostAndPort } from '../../broker/options/host-and-port.ts'
import type { Address } from '../../kafka-client/connection/address.ts'
import { SECRETS_KEY_NAME } from '../../model/security/keyring.ts'
import { deriveScramKeys, saltPassword } from '../../protocol/scram/keys.ts'
import { formatBootstrapUsers } from '../../security/users/bootstrap-users.ts'
import type { ClientFileSettings } from './client-config-files.ts'

/** The initial super user that `security init` creates. */
const ADMIN_USER = 'admin'
const MECHANISM = 'SCRAM-SHA-512'
const ITERATIONS = 4_096
/** Default ports of a broker's listeners. */
const KAFKA_PORT = 9092
export const HTTP_PORT = 9644
const PEER_PORT = 9192
export const REDIS_PORT = 6379

/** A broker for which `security init` generates a certificate and a config file. */
export interface SecureBrokerSpec {
  /** The broker's node ID, starting at 1. */
  readonly nodeId: number
  /**
   * The broker's host names and IP addresses. If all are loopback addresses, the broker binds to loopback.
   */
  readonly hosts: readonly string[]
}

/** The bind address and advertised address of one listener. */
interface ListenerAddresses {
  readonly bound: string
  readonly advertised: string
}

/**
 * Returns a listener's bind and advertised addresses. Brokers on loopback share a machine and get consecutive
 * ports. Other brokers use the default port.
 */
function listenerAddresses({ nodeId, hosts }: SecureBrokerSpec, defaultPort: number): ListenerAddresses {
  const [host = 'localhost'] = hosts
  const port = hosts.every(isLoopback) ? defaultPort + nodeId - 1 : defaultPort
  const loopback = host === 'localhost' ? '127.0.0.1' : host
  return {
    bound: formatHostAndPort({ host: hosts.every(isLoopback) ? loopback : '', port }),
    advertised: formatHostAndPort({ host, port }),
  }
}

/** Returns the name of a generated file: `broker.EXT` for node 1, and `broker-N.EXT` for other nodes. */
export function brokerFileName(nodeId: number, extension: string): string {
  return `broker${nodeId === 1 ? '' : `-${nodeId}`}.${extension}`
}

/** Returns the node IDs of the config files among `fileNames`, except for node 1, in ascending order. */
export function additionalNodeIds(fileNames: readonly string[]): readonly number[] {
  const ids = fileNames.map((name) => Number(/^broker-(\d+)\.properties$/.exec(name)?.[1]))
  return ids.filter((id) => id > 1).sort((left, right) => left - right)
}

/**
 * Returns the `security.bootstrap.users` value for the admin user. It holds salted SCRAM keys and does not
 * reveal the password.
 */
export async function encodeBootstrapAdmin(password: string, salt: Buffer): Promise<string> {
  const salted = await saltPassword(MECHANISM, password, salt, ITERATIONS)
  const keys = deriveScramKeys(MECHANISM, salted, salt, ITERATIONS)
  return formatBootstrapUsers([{ user: ADMIN_USER, keys: [[MECHANISM, keys]] }])
}

/** The values needed to generate a broker's config file. */
interface BrokerConfigInput {
  readonly directory: string
  readonly broker: SecureBrokerSpec
  readonly bootstrapUsers: string
  /** The peer address of the broker whose cluster to join, or null for the first broker. */
  readonly join: string | null
}

/** Renders a config file for `millrace start --config` that enables TLS, authentication and ACLs. */
export function renderBrokerProperties({
  directory,
  broker,
  bootstrapUsers,
  join,
}: BrokerConfigInput): string {
  const [kafka, http, peer, redis] = [KAFKA_PORT, HTTP_PORT, PEER_PORT, REDIS_PORT].map((port) =>
    listenerAddresses(broker, port),
  ) as [ListenerAddresses, ListenerAddresses, ListenerAddresses, ListenerAddresses]
  const sharesHost = broker.hosts.every(isLoopback) && broker.nodeId > 1
  return `# Broker settings with TLS, authentication and ACLs. Usage: millrace start --config ${directory}/${brokerFileName(broker.nodeId, 'properties')}
node.id=${broker.nodeId}
${sharesHost ? `log.dirs=millrace-data-${broker.nodeId}\n` : ''}listeners=SASL_SSL://${kafka.bound}
advertised.listeners=SASL_SSL://${kafka.advertised}
http.listener=${http.bound}
peer.listener=${peer.bound}
peer.advertised.listener=${peer.advertised}
${join === null ? '' : `peer.join=${join}\n`}# Uncomment to accept Redis clients:
#resp.listener=${redis.bound}

# SASL_SSL: TLS with password or token authentication. SSL: TLS with client certificates (required below).
listener.security.protocol.map=SASL_SSL:SASL_SSL,HTTP:SASL_SSL,RESP:SASL_SSL,RLS:SSL,PEER:SSL
ssl.keystore.type=PEM
ssl.keystore.location=${directory}/${brokerFileName(broker.nodeId, 'pem')}
ssl.truststore.type=PEM
ssl.truststore.location=${directory}/ca.pem
listener.name.peer.ssl.client.auth=required
listener.name.peer.ssl.principal.mapping.rules=RULE:^CN=(broker-[0-9]+)$/$1/
listener.name.rls.ssl.client.auth=required

# Encrypts stored secrets. Every broker needs the same file. Backups do not contain it, so keep a copy.
secrets.key.file=${directory}/${SECRETS_KEY_NAME}

# Users need ACLs (see millrace acl). The super user ${ADMIN_USER} has full access.
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:${ADMIN_USER}
# Initial users of a new cluster, as salted SCRAM hashes. Ignored once the cluster has had a user.
security.bootstrap.users=${bootstrapUsers}
`
}

/** Returns the addresses and credentials with which clients connect as the admin user. `brokers` must not be empty. */
export function adminClientSettings(
  brokers: readonly SecureBrokerSpec[],
  { directory, password, authority }: Pick<ClientFileSettings, 'directory' | 'password' | 'authority'>,
): ClientFileSettings {
  const advertisedAddresses = (port: number): readonly Address[] =>
    brokers.map((broker) => parseHostAndPort(listenerAddresses(broker, port).advertised))
  const http = advertisedAddresses(HTTP_PORT)
  return {
    user: ADMIN_USER,
    password,
    mechanism: MECHANISM,
    brokers: advertisedAddresses(KAFKA_PORT),
    http: http[0]!,
    httpUrl: http.every(({ port }) => port === HTTP_PORT) ? undefined : http.map(formatHostAndPort).join(','),
    redis: advertisedAddresses(REDIS_PORT)[0]!,
    authority,
    directory,
  }
}

import type { Environment } from '../../base/environment.ts'
import { splitList } from '../../base/options.ts'
import {
  formatHostAndPort,
  isLoopback,
  parseHostAndPort,
  parseListenerAddress,
} from '../../broker/options/host-and-port.ts'
import { isWildcard } from '../../broker/options/listeners.ts'
import { parseProperties } from '../../broker/options/properties.ts'
import type { Address } from '../../kafka-client/connection/address.ts'
import { SECRETS_KEY_NAME } from '../../model/security/keyring.ts'
import { deriveScramKeys, saltPassword } from '../../protocol/scram/keys.ts'
import { formatBootstrapUsers } from '../../security/users/bootstrap-users.ts'
import type { ClientFileSettings } from './client-config-files.ts'

/** The initial super user that `security init` creates. */
export const ADMIN_USER = 'admin'
const MECHANISM = 'SCRAM-SHA-512'
const ITERATIONS = 4_096
const SALT_BYTES = 16
/** Default ports of a broker's listeners. */
const KAFKA_PORT = 9092
export const HTTP_PORT = 9644
const PEER_PORT = 9192
export const REDIS_PORT = 6379
/** With a copy of one of these, the cluster would treat two machines as one, or send clients to the wrong broker. */
const MACHINE_SETTINGS = ['broker.rack', 'broker.host.id', 'http.advertised.url']
const LISTENER_SETTING = /(^|\.)listeners?$/
const ADDRESS = /(?:\[[^\]]+\]|[\w.-]*):\d+/g
/** Stands for each host's name in the advertised addresses of a file that all hosts share. */
export const HOST_PLACEHOLDER = 'HOST'

/** A broker for which `security init` generates a certificate and a config file. */
export interface SecureBrokerSpec {
  /** The broker's node ID, starting at 1. */
  readonly nodeId: number
  /**
   * The broker's host names and IP addresses. If all are loopback addresses, the broker binds to loopback.
   */
  readonly hosts: readonly string[]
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
 * Returns the `security.bootstrap.users` value for the given passwords, by user name. It holds salted SCRAM keys and
 * does not reveal the passwords.
 */
export async function encodeBootstrapUsers(
  passwords: ReadonlyMap<string, string>,
  environment: Environment,
): Promise<string> {
  const users = [...passwords].map(async ([user, password]) => {
    const salt = environment.randomBytes(SALT_BYTES)
    const salted = await saltPassword(MECHANISM, password, salt, ITERATIONS)
    return { user, keys: [[MECHANISM, deriveScramKeys(MECHANISM, salted, salt, ITERATIONS)] as const] }
  })
  return formatBootstrapUsers(await Promise.all(users))
}

/** The values needed to generate the first broker's config file. */
interface BrokerConfigInput {
  /** The directory from which the broker reads its certificates and keys. */
  readonly directory: string
  readonly hosts: readonly string[]
  readonly bootstrapUsers: string
}

/** Renders the config file of the first broker, which enables TLS, authentication and ACLs. */
export function renderBrokerProperties({ directory, hosts, bootstrapUsers }: BrokerConfigInput): string {
  const [host = 'localhost'] = hosts
  const loopback = host === 'localhost' ? '127.0.0.1' : host
  const bound = (port: number) => formatHostAndPort({ host: hosts.every(isLoopback) ? loopback : '', port })
  return `# Broker settings with TLS, authentication and ACLs, for 'millrace start --config'.
node.id=1
listeners=SASL_SSL://${bound(KAFKA_PORT)}
advertised.listeners=SASL_SSL://${formatHostAndPort({ host, port: KAFKA_PORT })}
http.listener=${bound(HTTP_PORT)}
peer.listener=${bound(PEER_PORT)}
peer.advertised.listener=${formatHostAndPort({ host, port: PEER_PORT })}
# Uncomment to accept Redis clients:
#resp.listener=${bound(REDIS_PORT)}

# SASL_SSL: TLS with password or token authentication. SSL: TLS with client certificates (required below).
listener.security.protocol.map=SASL_SSL:SASL_SSL,HTTP:SASL_SSL,RESP:SASL_SSL,RLS:SSL,PEER:SSL
ssl.keystore.type=PEM
ssl.keystore.location=${directory}/${brokerFileName(1, 'pem')}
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

/**
 * Returns the config file of `broker`, given that of the first broker. It has the same settings, including those that
 * the operator has added, except for the node ID, the addresses, the certificate and `MACHINE_SETTINGS`.
 */
export function deriveBrokerProperties(firstText: string, broker: SecureBrokerSpec): string {
  const { nodeId, hosts } = broker
  const first = parseProperties(firstText)
  const wasLocal = isLoopback(advertisedAddresses(first).kafka.host)
  const changes = new Map<string, string | null>([['node.id', String(nodeId)]])
  for (const [name, value] of first) {
    if (LISTENER_SETTING.test(name)) {
      const move = (address: string) => moveAddress(address, broker, name.includes('advertised'), wasLocal)
      changes.set(name, value.replace(ADDRESS, move))
    } else if (name.endsWith('ssl.keystore.location'))
      changes.set(name, value.replace(/(?<=^|\/)broker\.pem$/, brokerFileName(nodeId, 'pem')))
  }
  if (nodeId === 1) return withSettings(firstText, changes)
  for (const name of MACHINE_SETTINGS) changes.set(name, null)
  if (!first.has('peer.initial.brokers'))
    changes.set('peer.join', first.get('peer.advertised.listener') ?? null)
  if (hosts.every(isLoopback))
    changes.set('log.dirs', `${first.get('log.dirs') ?? first.get('log.dir') ?? 'millrace-data'}-${nodeId}`)
  return withSettings(firstText, changes)
}

/** Returns whether a setting fits only one machine, so that `deriveBrokerProperties` would drop or replace it. */
export function isForOneMachine(name: string, value: string): boolean {
  if (!LISTENER_SETTING.test(name)) return MACHINE_SETTINGS.includes(name)
  const fitsAll = (host: string) =>
    isLoopback(host) || (name.includes('advertised') ? host === HOST_PLACEHOLDER : isWildcard(host))
  return (value.match(ADDRESS) ?? []).some((address) => !fitsAll(parseHostAndPort(address).host))
}

/**
 * Translates a listener address of the first broker for `broker`. Brokers on loopback share a machine, and get
 * consecutive ports.
 * @param wasLocal whether the first broker serves only its own machine
 */
function moveAddress(
  address: string,
  { nodeId, hosts }: SecureBrokerSpec,
  isAdvertised: boolean,
  wasLocal: boolean,
): string {
  const { host, port } = parseHostAndPort(address)
  const isLocal = hosts.every(isLoopback)
  // A broker with remote clients has a loopback listener only if the operator meant it to be private.
  const staysOnLoopback = isLoopback(host) && (isLocal ? hosts.length === 0 || !isAdvertised : !wasLocal)
  const ownHost = isAdvertised ? (hosts[0] ?? 'localhost') : ''
  return formatHostAndPort({
    host: staysOnLoopback ? host : ownHost,
    port: isLocal && port !== 0 ? port + nodeId - 1 : port,
  })
}

/** Returns a properties file with changed settings, and its other lines as they were. Null removes a setting. */
export function withSettings(text: string, changes: ReadonlyMap<string, string | null>): string {
  const current = parseProperties(text)
  let result = text.endsWith('\n') ? text : `${text}\n`
  for (const [name, value] of changes) {
    if (value === (current.get(name) ?? null)) continue
    const line = value === null ? '' : `${name}=${value.replaceAll('\\', '\\\\')}\n`
    const pattern = new RegExp(
      `^[ \\t]*${name.replaceAll('.', '\\.')}[=: \\t](?:.*\\\\\\r?\\n)*.*\\r?\\n`,
      'gm',
    )
    result = current.has(name) ? result.replace(pattern, () => line) : result + line
  }
  return result
}

/** The addresses at which clients reach one broker. */
export interface BrokerAddresses {
  readonly kafka: Address
  readonly http: Address
  readonly redis: Address
}

/** Returns the addresses of a broker with these settings. A listener that is not set has its default port. */
export function advertisedAddresses(settings: ReadonlyMap<string, string>): BrokerAddresses {
  const [advertised = `localhost:${KAFKA_PORT}`] = splitList(settings.get('advertised.listeners') ?? '')
  const kafka = parseHostAndPort(advertised.replace(/^.*:\/\//, ''))
  const at = (name: string, defaultPort: number): Address => ({
    host: kafka.host,
    port: parseListenerAddress(settings.get(name) ?? null)?.port ?? defaultPort,
  })
  return { kafka, http: at('http.listener', HTTP_PORT), redis: at('resp.listener', REDIS_PORT) }
}

/** Returns what a user's client config files need to connect to `brokers`, which must not be empty. */
export function clientSettings(
  brokers: readonly BrokerAddresses[],
  login: Pick<ClientFileSettings, 'user' | 'password' | 'authority' | 'directory'>,
): ClientFileSettings {
  const http = brokers.map((broker) => broker.http)
  return {
    ...login,
    mechanism: MECHANISM,
    brokers: brokers.map(({ kafka }) => kafka),
    http: http[0]!,
    httpUrl: http.every(({ port }) => port === HTTP_PORT) ? undefined : http.map(formatHostAndPort).join(','),
    redis: brokers[0]!.redis,
  }
}

import { SECRETS_KEY_NAME } from '../src/base/keyring.ts'
import { formatHostAndPort, hostAndPortOf, isLoopback } from '../src/broker/options/host-and-port.ts'
import type { Address } from '../src/client/address.ts'
import { saltPassword, scramKeysOf } from '../src/protocol/scram/keys.ts'
import { firstUsersText } from '../src/security/users/first-users.ts'
import type { ClientFacts } from './client-files.ts'

/** The user that a secure broker begins with, who may do everything. */
const ADMIN = 'admin'
const MECHANISM = 'SCRAM-SHA-512'
const ITERATIONS = 4_096
/** The usual ports of a broker. */
const KAFKA_PORT = 9092
export const HTTP_PORT = 9644
const PEER_PORT = 9192
export const REDIS_PORT = 6379

/** A broker that is to be secure. */
export interface SecuredBroker {
  /** From 1. */
  readonly number: number
  /** The names and addresses by which others reach it; if all are loopback addresses, it binds to loopback. */
  readonly hosts: readonly string[]
}

/** The place of one listener: where it is bound, and where clients find it. */
interface Place {
  readonly bound: string
  readonly told: string
}

/** Brokers on one machine have ports one behind the other; those that have a machine each have the usual ones. */
function placeOf({ number, hosts }: SecuredBroker, usualPort: number): Place {
  const [host = 'localhost'] = hosts
  const port = hosts.every(isLoopback) ? usualPort + number - 1 : usualPort
  const loopback = host === 'localhost' ? '127.0.0.1' : host
  return {
    bound: formatHostAndPort({ host: hosts.every(isLoopback) ? loopback : '', port }),
    told: formatHostAndPort({ host, port }),
  }
}

/** The name of a file of a broker: those of the first one have no number. */
export function brokerFile(number: number, extension: string): string {
  return `broker${number === 1 ? '' : `-${number}`}.${extension}`
}

/** The text of `security.bootstrap.users` for the admin: nobody can tell the password from it. */
export async function firstUsersOf(password: string, salt: Buffer): Promise<string> {
  const salted = await saltPassword(MECHANISM, password, salt, ITERATIONS)
  const keys = scramKeysOf(MECHANISM, salted, salt, ITERATIONS)
  return firstUsersText([{ user: ADMIN, keys: [[MECHANISM, keys]] }])
}

/** The facts of a broker's settings. */
interface BrokerFacts {
  readonly directory: string
  readonly broker: SecuredBroker
  readonly firstUsers: string
  /** The peer listener of a broker whose cluster it joins; null: it is the first. */
  readonly join: string | null
}

/** The settings with which `millrace start --config` makes a secure broker. */
export function brokerProperties({ directory, broker, firstUsers, join }: BrokerFacts): string {
  const [kafka, http, peer, redis] = [KAFKA_PORT, HTTP_PORT, PEER_PORT, REDIS_PORT].map((port) =>
    placeOf(broker, port),
  ) as [Place, Place, Place, Place]
  const isBesideAnother = broker.hosts.every(isLoopback) && broker.number > 1
  return `# Broker settings with TLS, authentication and ACLs. Usage: millrace start --config ${directory}/${brokerFile(broker.number, 'properties')}
node.id=${broker.number}
${isBesideAnother ? `log.dirs=millrace-data-${broker.number}\n` : ''}listeners=SASL_SSL://${kafka.bound}
advertised.listeners=SASL_SSL://${kafka.told}
http.listener=${http.bound}
peer.listener=${peer.bound}
peer.advertised.listener=${peer.told}
${join === null ? '' : `peer.join=${join}\n`}# Uncomment to accept Redis clients:
#resp.listener=${redis.bound}

# SASL_SSL: TLS with password or token authentication. SSL: TLS with client certificates (required below).
listener.security.protocol.map=SASL_SSL:SASL_SSL,HTTP:SASL_SSL,RESP:SASL_SSL,RLS:SSL,PEER:SSL
ssl.keystore.type=PEM
ssl.keystore.location=${directory}/${brokerFile(broker.number, 'pem')}
ssl.truststore.type=PEM
ssl.truststore.location=${directory}/ca.pem
listener.name.peer.ssl.client.auth=required
listener.name.peer.ssl.principal.mapping.rules=RULE:^CN=(broker-[0-9]+)$/$1/
listener.name.rls.ssl.client.auth=required

# Encrypts stored secrets. Every broker needs the same file. Backups do not contain it, so keep a copy.
secrets.key.file=${directory}/${SECRETS_KEY_NAME}

# Users need ACLs (see millrace acl). The super user ${ADMIN} has full access.
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:${ADMIN}
# Initial users of a new cluster, as salted SCRAM hashes. Ignored once the cluster has had a user.
security.bootstrap.users=${firstUsers}
`
}

/** The facts by which clients of a broker log in as its admin. */
export function adminFacts(
  broker: SecuredBroker,
  { directory, password, authority }: Pick<ClientFacts, 'directory' | 'password' | 'authority'>,
): ClientFacts {
  const addressOf = (port: number): Address => hostAndPortOf(placeOf(broker, port).told)
  return {
    user: ADMIN,
    password,
    mechanism: MECHANISM,
    brokers: [addressOf(KAFKA_PORT)],
    http: addressOf(HTTP_PORT),
    redis: addressOf(REDIS_PORT),
    authority,
    directory,
  }
}

import { type Address, formatAddress } from '../../kafka-client/connection/address.ts'
import type { ScramMechanism } from '../../protocol/scram/keys.ts'

/**
 * Addresses and credentials for one user's generated client config files. The user name and password must not
 * need escaping in any of the file formats.
 */
export interface ClientFileSettings {
  readonly user: string
  readonly password: string
  readonly mechanism: ScramMechanism
  /** Kafka bootstrap addresses. Must not be empty. */
  readonly brokers: readonly Address[]
  readonly http: Address
  /** The `http.url` setting, if the default address does not apply. */
  readonly httpUrl?: string | undefined
  readonly redis: Address
  /**
   * PEM certificate of the CA that signed the brokers' certificates. It is also stored as `ca.pem` next to
   * the config files.
   */
  readonly authority: string
  /**
   * The directory of the generated files, or null to use relative paths. With relative paths the directory
   * can be moved, but clients must run from inside it.
   */
  readonly directory: string | null
}

/** Returns config files for Java, kcat, KafkaJS, curl and redis-cli, as a map from file name to content. */
export function renderClientConfigFiles(settings: ClientFileSettings): ReadonlyMap<string, string> {
  return new Map([
    ['client.properties', renderJavaConfig(settings)],
    ['kcat.conf', renderLibrdkafkaConfig(settings)],
    ['kafkajs.mjs', renderKafkajsModule(settings)],
    ['curl.conf', renderCurlConfig(settings)],
    ['redis-cli.sh', renderRedisScript(settings)],
  ])
}

/** Returns the path under which clients open a generated file. */
function filePath({ directory }: ClientFileSettings, name: string): string {
  return directory === null ? name : `${directory}/${name}`
}

function renderJavaConfig(settings: ClientFileSettings): string {
  const { user, password, mechanism, brokers, authority, httpUrl } = settings
  return `# Client settings for Java, the Kafka tools and millrace. Usage: --command-config ${filePath(settings, 'client.properties')}
bootstrap.servers=${brokers.map(formatAddress).join(',')}
${httpUrl === undefined ? '' : `http.url=${httpUrl}\n`}security.protocol=SASL_SSL
sasl.mechanism=${mechanism}
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="${user}" password="${password}";
ssl.truststore.type=PEM
ssl.truststore.certificates=${authority.trim().replaceAll('\n', '\\n\\\n')}
`
}

/**
 * Renders `kcat.conf`. It refers to the CA certificate by path, because kcat's line length limit is too low
 * for an inline certificate.
 */
function renderLibrdkafkaConfig(settings: ClientFileSettings): string {
  const { user, password, mechanism, brokers } = settings
  return `# Client settings for librdkafka and kcat. Usage: kcat -F ${filePath(settings, 'kcat.conf')} -L
bootstrap.servers=${brokers.map(formatAddress).join(',')}
security.protocol=SASL_SSL
ssl.ca.location=${filePath(settings, 'ca.pem')}
sasl.mechanism=${mechanism}
sasl.username=${user}
sasl.password=${password}
`
}

function renderKafkajsModule({ user, password, mechanism, brokers }: ClientFileSettings): string {
  return `// Client settings for KafkaJS. Usage: new Kafka(connection). millrace/consumer accepts the same ssl and sasl.
import { readFileSync } from 'node:fs'

export const connection = {
  brokers: [${brokers.map((broker) => `'${formatAddress(broker)}'`).join(', ')}],
  ssl: { ca: [readFileSync(new URL('ca.pem', import.meta.url))] },
  sasl: { mechanism: '${mechanism.toLowerCase()}', username: '${user}', password: '${password}' },
}
`
}

function renderCurlConfig(settings: ClientFileSettings): string {
  return `# Client settings for curl. Usage: curl -K ${filePath(settings, 'curl.conf')} https://${formatAddress(settings.http)}/v1/topics/TOPIC/records
cacert = "${filePath(settings, 'ca.pem')}"
user = "${settings.user}:${settings.password}"
`
}

function renderRedisScript(settings: ClientFileSettings): string {
  const { user, password, redis } = settings
  return `#!/bin/sh
# Usage: sh ${filePath(settings, 'redis-cli.sh')} PING (requires resp.listener on the broker)
REDISCLI_AUTH='${password}' exec redis-cli --tls --cacert "$(dirname "$0")/ca.pem" --user ${user} -h ${redis.host} -p ${redis.port} "$@"
`
}

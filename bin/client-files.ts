import { type Address, formatAddress } from '../src/client/address.ts'
import type { ScramMechanism } from '../src/protocol/scram/keys.ts'

/** The settings by which the clients of one user reach a secure cluster. Names and passwords are such that no file needs to quote them. */
export interface ClientFacts {
  readonly user: string
  readonly password: string
  readonly mechanism: ScramMechanism
  /** Where Kafka's clients begin, at least one. */
  readonly brokers: readonly Address[]
  readonly http: Address
  /** The `http.url` setting, if the default address does not apply. */
  readonly httpUrl?: string | undefined
  readonly redis: Address
  /** The authority of the brokers' certificates, as PEM. `ca.pem` beside the files has it too. */
  readonly authority: string
  /** The directory of the files; null: it is handed on, so that programs which look for files from where they run are to run there. */
  readonly directory: string | null
}

/** The files by which clients log in as a user: their names and texts. */
export function clientFiles(facts: ClientFacts): ReadonlyMap<string, string> {
  return new Map([
    ['client.properties', javaSettings(facts)],
    ['kcat.conf', librdkafkaSettings(facts)],
    ['kafkajs.mjs', kafkajsModule(facts)],
    ['curl.conf', curlSettings(facts)],
    ['redis-cli.sh', redisScript(facts)],
  ])
}

/** The path by which a program is given one of the files. */
function pathOf({ directory }: ClientFacts, name: string): string {
  return directory === null ? name : `${directory}/${name}`
}

function javaSettings(facts: ClientFacts): string {
  const { user, password, mechanism, brokers, authority, httpUrl } = facts
  return `# Client settings for Java, the Kafka tools and millrace. Usage: --command-config ${pathOf(facts, 'client.properties')}
bootstrap.servers=${brokers.map(formatAddress).join(',')}
${httpUrl === undefined ? '' : `http.url=${httpUrl}\n`}security.protocol=SASL_SSL
sasl.mechanism=${mechanism}
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="${user}" password="${password}";
ssl.truststore.type=PEM
ssl.truststore.certificates=${authority.trim().replaceAll('\n', '\\n\\\n')}
`
}

/** kcat takes no certificate in the file itself: its lines are short. */
function librdkafkaSettings(facts: ClientFacts): string {
  const { user, password, mechanism, brokers } = facts
  return `# Client settings for librdkafka and kcat. Usage: kcat -F ${pathOf(facts, 'kcat.conf')} -L
bootstrap.servers=${brokers.map(formatAddress).join(',')}
security.protocol=SASL_SSL
ssl.ca.location=${pathOf(facts, 'ca.pem')}
sasl.mechanism=${mechanism}
sasl.username=${user}
sasl.password=${password}
`
}

function kafkajsModule({ user, password, mechanism, brokers }: ClientFacts): string {
  return `// Client settings for KafkaJS. Usage: new Kafka(connection). millrace/consumer accepts the same ssl and sasl.
import { readFileSync } from 'node:fs'

export const connection = {
  brokers: [${brokers.map((broker) => `'${formatAddress(broker)}'`).join(', ')}],
  ssl: { ca: [readFileSync(new URL('ca.pem', import.meta.url))] },
  sasl: { mechanism: '${mechanism.toLowerCase()}', username: '${user}', password: '${password}' },
}
`
}

function curlSettings(facts: ClientFacts): string {
  return `# Client settings for curl. Usage: curl -K ${pathOf(facts, 'curl.conf')} https://${formatAddress(facts.http)}/v1/topics/TOPIC/records
cacert = "${pathOf(facts, 'ca.pem')}"
user = "${facts.user}:${facts.password}"
`
}

function redisScript(facts: ClientFacts): string {
  const { user, password, redis } = facts
  return `#!/bin/sh
# Usage: sh ${pathOf(facts, 'redis-cli.sh')} PING (requires resp.listener on the broker)
REDISCLI_AUTH='${password}' exec redis-cli --tls --cacert "$(dirname "$0")/ca.pem" --user ${user} -h ${redis.host} -p ${redis.port} "$@"
`
}

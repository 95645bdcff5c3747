import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { exportJWK, generateKeyPair, SignJWT } from 'jose'
import kafkajs, { Kafka, logLevel } from 'kafkajs'
import { issueCertificate, makeAuthority } from '../../bin/certificates.ts'
import { counters } from '../../src/extensions/counters/system.ts'
import { SCRAM_MECHANISMS, saltPassword, scramKeysOf } from '../../src/protocol/scram/keys.ts'
import { firstUsersText } from '../../src/security/users/first-users.ts'
import { MemoryBroker } from './memory-broker.ts'

// Node does not find these names in a module of CommonJS.
const { AclOperationTypes, AclPermissionTypes, AclResourceTypes, ResourcePatternTypes } = kafkajs

/** alice may do everything to topics, groups and transactional ids whose names begin with hers, bob nothing, admin everything. */
const USERS = ['alice', 'bob', 'admin'] as const
export type User = (typeof USERS)[number]

/** A listener and a way to log in to it, in Kafka's words. */
export interface WayIn {
  /** Both, such as `SASL_SSL PLAIN`. */
  readonly name: string
  readonly protocol: 'SSL' | 'SASL_PLAINTEXT' | 'SASL_SSL'
  /** null: a certificate says who the client is. */
  readonly mechanism: string | null
}

/** The settings of a client, by the names of librdkafka or Java. */
type ClientSettings = Readonly<Record<string, string>>

const LISTENERS = ['PLAINTEXT', 'SSL', 'SASL_PLAINTEXT', 'SASL_SSL'] as const
const MECHANISMS = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512', 'OAUTHBEARER']
const LOCALHOST = '127.0.0.1'
const ITERATIONS = 4_096
const SALT_BYTES = 16
const DAY_MS = 86_400_000
const MODULES = 'org.apache.kafka.common.security'

export const WAYS_IN: readonly WayIn[] = [
  { name: 'SSL', protocol: 'SSL', mechanism: null },
  ...(['SASL_PLAINTEXT', 'SASL_SSL'] as const).flatMap((protocol) =>
    MECHANISMS.map((mechanism) => ({ name: `${protocol} ${mechanism}`, protocol, mechanism })),
  ),
]

export function passwordOf(user: string): string {
  return `${user}-secret`
}

/** A broker in this process with a listener for each of Kafka's protocols, and the files that its clients need. */
export class GuardedBroker {
  readonly broker: MemoryBroker
  readonly #directory: string
  readonly #sign: (user: string) => Promise<string>

  private constructor(broker: MemoryBroker, directory: string, sign: (user: string) => Promise<string>) {
    this.broker = broker
    this.#directory = directory
    this.#sign = sign
  }

  /** `settings`: of the broker, beside those that make its listeners. */
  static async start(
    directory: string,
    settings: Readonly<Record<string, string>> = {},
  ): Promise<GuardedBroker> {
    await writeCertificates(directory)
    const sign = await writeKeySet(join(directory, 'jwks.json'))
    const broker = await MemoryBroker.start(
      {
        listeners: LISTENERS.map((name) => `${name}://${LOCALHOST}:0`).join(','),
        'listener.security.protocol.map': [
          ...LISTENERS.map((name) => `${name}:${name}`),
          'HTTP:SASL_SSL',
          'RESP:SASL_SSL',
        ].join(','),
        'http.listener': `${LOCALHOST}:0`,
        'resp.listener': `${LOCALHOST}:0`,
        'sasl.enabled.mechanisms': MECHANISMS.join(','),
        'ssl.keystore.type': 'PEM',
        'ssl.keystore.location': join(directory, 'server.pem'),
        'ssl.truststore.type': 'PEM',
        'ssl.truststore.location': join(directory, 'ca.pem'),
        'listener.name.ssl.ssl.client.auth': 'required',
        'listener.name.ssl.ssl.principal.mapping.rules': 'RULE:^CN=([^,]+).*$/$1/',
        'listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config': `${MODULES}.oauthbearer.OAuthBearerLoginModule required unsecuredValidatorPrincipalClaimName="sub";`,
        ...Object.fromEntries(
          ['sasl_ssl', 'http'].flatMap((name) => [
            [
              `listener.name.${name}.sasl.oauthbearer.jwks.endpoint.url`,
              `file://${join(directory, 'jwks.json')}`,
            ],
            [`listener.name.${name}.sasl.oauthbearer.expected.audience`, 'kafka'],
          ]),
        ),
        'delegation.token.secret.key': 'a secret of the cluster',
        'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
        'super.users': 'User:admin',
        'security.bootstrap.users': await firstUsers(),
        ...settings,
      },
      { systems: [counters.another()] },
    )
    return new GuardedBroker(broker, directory, sign)
  }

  /** Lets alice do everything to topics, groups and transactional ids whose names begin with hers. */
  async allowAlice(): Promise<void> {
    const kafka = new Kafka({
      brokers: [this.bootstrapOf('SASL_PLAINTEXT')],
      sasl: { mechanism: 'plain', username: 'admin', password: passwordOf('admin') },
      logLevel: logLevel.NOTHING,
    })
    const admin = kafka.admin()
    await admin.connect()
    const { TOPIC, GROUP, TRANSACTIONAL_ID } = AclResourceTypes
    await admin.createAcls({
      acl: [TOPIC, GROUP, TRANSACTIONAL_ID].map((resourceType) => ({
        resourceType,
        resourceName: 'alice',
        resourcePatternType: ResourcePatternTypes.PREFIXED,
        principal: 'User:alice',
        host: '*',
        operation: AclOperationTypes.ALL,
        permissionType: AclPermissionTypes.ALLOW,
      })),
    })
    await admin.disconnect()
  }

  bootstrapOf(protocol: WayIn['protocol']): string {
    return `${LOCALHOST}:${this.broker.broker.listeners[LISTENERS.indexOf(protocol)]!.port}`
  }

  /** The path of a file: `ca.pem`, and for each user `NAME.pem` with key and certificate, `NAME.key` and `NAME.crt`. */
  file(name: string): string {
    return join(this.#directory, name)
  }

  /** A signed token that says who its bearer is. */
  token(user: string): Promise<string> {
    return this.#sign(user)
  }

  /** The settings for clients that are built on librdkafka. With OAUTHBEARER and TLS the program has to give a token too. */
  librdkafka({ protocol, mechanism }: WayIn, user: User, password = passwordOf(user)): ClientSettings {
    return {
      'bootstrap.servers': this.bootstrapOf(protocol),
      'security.protocol': protocol,
      ...(protocol === 'SASL_PLAINTEXT' ? {} : { 'ssl.ca.location': this.file('ca.pem') }),
      ...(mechanism === null
        ? {
            'ssl.certificate.location': this.file(`${user}.crt`),
            'ssl.key.location': this.file(`${user}.key`),
          }
        : { 'sasl.mechanism': mechanism }),
      ...(mechanism !== 'OAUTHBEARER'
        ? mechanism === null
          ? {}
          : { 'sasl.username': user, 'sasl.password': password }
        : protocol === 'SASL_PLAINTEXT'
          ? { 'enable.sasl.oauthbearer.unsecure.jwt': 'true', 'sasl.oauthbearer.config': `principal=${user}` }
          : {}),
    }
  }

  /** The settings for Java's clients. */
  async java(
    { protocol, mechanism }: WayIn,
    user: User,
    password = passwordOf(user),
  ): Promise<ClientSettings> {
    const settings: Record<string, string> = {
      'bootstrap.servers': this.bootstrapOf(protocol),
      'security.protocol': protocol,
    }
    if (protocol !== 'SASL_PLAINTEXT') {
      settings['ssl.truststore.type'] = 'PEM'
      settings['ssl.truststore.location'] = this.file('ca.pem')
    }
    if (mechanism === null) {
      settings['ssl.keystore.type'] = 'PEM'
      settings['ssl.keystore.location'] = this.file(`${user}.pem`)
      return settings
    }
    settings['sasl.mechanism'] = mechanism
    if (mechanism !== 'OAUTHBEARER') {
      const module = mechanism === 'PLAIN' ? 'plain.Plain' : 'scram.Scram'
      settings['sasl.jaas.config'] =
        `${MODULES}.${module}LoginModule required username="${user}" password="${password}";`
    } else if (protocol === 'SASL_PLAINTEXT')
      settings['sasl.jaas.config'] =
        `${MODULES}.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="${user}";`
    else {
      const file = this.file(`${user}.jwt`)
      writeFileSync(file, await this.token(user))
      settings['sasl.jaas.config'] = `${MODULES}.oauthbearer.OAuthBearerLoginModule required;`
      settings['sasl.login.callback.handler.class'] = `${MODULES}.oauthbearer.OAuthBearerLoginCallbackHandler`
      settings['sasl.oauthbearer.token.endpoint.url'] = `file://${file}`
    }
    return settings
  }

  async stop(): Promise<void> {
    await this.broker.stop()
  }
}

async function writeCertificates(directory: string): Promise<void> {
  const now = Date.now()
  const span = { notBefore: new Date(now - DAY_MS), notAfter: new Date(now + DAY_MS) }
  const authority = await makeAuthority({ name: 'authority', ...span })
  writeFileSync(join(directory, 'ca.pem'), authority.certificate)
  for (const name of ['server', ...USERS]) {
    const hosts = name === 'server' ? [LOCALHOST, 'localhost'] : []
    const { key, certificate } = await issueCertificate(authority, { name, hosts, ...span })
    writeFileSync(join(directory, `${name}.key`), key)
    writeFileSync(join(directory, `${name}.crt`), certificate)
    writeFileSync(join(directory, `${name}.pem`), `${key}${certificate}`)
  }
}

/** Writes the public key of an issuer of tokens to a file, and returns what makes tokens. */
async function writeKeySet(file: string): Promise<(user: string) => Promise<string>> {
  const { privateKey, publicKey } = await generateKeyPair('ES256', { extractable: true })
  writeFileSync(file, JSON.stringify({ keys: [{ ...(await exportJWK(publicKey)), kid: 'one' }] }))
  return (user) =>
    new SignJWT({ sub: user, aud: 'kafka', scope: 'all' })
      .setProtectedHeader({ alg: 'ES256', kid: 'one' })
      .setIssuedAt()
      .setExpirationTime('1h')
      .sign(privateKey)
}

async function firstUsers(): Promise<string> {
  const users = USERS.flatMap((user) =>
    SCRAM_MECHANISMS.map(async (mechanism) => {
      const salt = randomBytes(SALT_BYTES)
      const salted = await saltPassword(mechanism, passwordOf(user), salt, ITERATIONS)
      const keys = scramKeysOf(mechanism, salted, salt, ITERATIONS)
      return { user, keys: [[mechanism, keys] as const] }
    }),
  )
  return firstUsersText(await Promise.all(users))
}

import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { exportJWK, generateKeyPair, SignJWT } from 'jose'
import kafkajs, { Kafka, logLevel } from 'kafkajs'
import { createCertificateAuthority, issueCertificate } from '../../../src/cli/security/certificates.ts'
import { counterService } from '../../../src/extensions/counters/service.ts'
import { deriveScramKeys, SCRAM_MECHANISMS, saltPassword } from '../../../src/protocol/scram/keys.ts'
import { formatBootstrapUsers } from '../../../src/security/users/bootstrap-users.ts'
import { startTopology, type Topology } from './topology.ts'

// Node cannot detect these named exports of the CommonJS module.
const { AclOperationTypes, AclPermissionTypes, AclResourceTypes, ResourcePatternTypes } = kafkajs

/** admin is a super user, bob has no permissions, and alice gets hers from `allowAlice`. */
const USERS = ['alice', 'bob', 'admin'] as const
export type User = (typeof USERS)[number]

/** A combination of security protocol and SASL mechanism. */
export interface AuthMethod {
  /** For example `SASL_SSL PLAIN`. */
  readonly name: string
  readonly protocol: 'SSL' | 'SASL_PLAINTEXT' | 'SASL_SSL'
  /** null for mutual TLS. */
  readonly mechanism: string | null
}

/** Client properties, with librdkafka or Java names. */
type ClientSettings = Readonly<Record<string, string>>

const LISTENERS = ['PLAINTEXT', 'SSL', 'SASL_PLAINTEXT', 'SASL_SSL'] as const
const MECHANISMS = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512', 'OAUTHBEARER']
const LOCALHOST = '127.0.0.1'
const ITERATIONS = 4_096
const SALT_BYTES = 16
const DAY_MS = 86_400_000
const MODULES = 'org.apache.kafka.common.security'

export const AUTH_METHODS: readonly AuthMethod[] = [
  { name: 'SSL', protocol: 'SSL', mechanism: null },
  ...(['SASL_PLAINTEXT', 'SASL_SSL'] as const).flatMap((protocol) =>
    MECHANISMS.map((mechanism) => ({ name: `${protocol} ${mechanism}`, protocol, mechanism })),
  ),
]

export function passwordOf(user: string): string {
  return `${user}-secret`
}

/**
 * A broker with a listener for each security protocol, and the credential files for its clients.
 */
export class MultiAuthBroker {
  readonly broker: Topology
  readonly #directory: string
  readonly #sign: (user: string) => Promise<string>

  private constructor(broker: Topology, directory: string, sign: (user: string) => Promise<string>) {
    this.broker = broker
    this.#directory = directory
    this.#sign = sign
  }

  /**
   * Starts a `Topology` with a listener for each security protocol. `settings` are additional broker
   * configs.
   */
  static async start(
    directory: string,
    settings: Readonly<Record<string, string>> = {},
  ): Promise<MultiAuthBroker> {
    await writeCertificates(directory)
    const sign = await writeKeySet(join(directory, 'jwks.json'))
    const broker = await startTopology(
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
        'security.bootstrap.users': await bootstrapUsers(),
        ...settings,
      },
      [counterService.clone()],
    )
    return new MultiAuthBroker(broker, directory, sign)
  }

  /** Grants alice all operations on topics, groups and transactional ids with the prefix `alice`. */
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

  bootstrapOf(protocol: AuthMethod['protocol']): string {
    return `${LOCALHOST}:${this.broker.ports[LISTENERS.indexOf(protocol)]}`
  }

  /**
   * The path of a file: `ca.pem`, and for each user `NAME.pem` with key and certificate, `NAME.key` and
   * `NAME.crt`.
   */
  file(name: string): string {
    return join(this.#directory, name)
  }

  /** Returns a signed JWT for `user`. */
  token(user: string): Promise<string> {
    return this.#sign(user)
  }

  /** Returns librdkafka properties. For OAUTHBEARER over TLS, the client must also supply a token. */
  librdkafka({ protocol, mechanism }: AuthMethod, user: User, password = passwordOf(user)): ClientSettings {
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

  /** Returns Java client properties. */
  async java(
    { protocol, mechanism }: AuthMethod,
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

/** Writes `ca.pem`, and `NAME.key`, `NAME.crt` and `NAME.pem` for `server` and each user. */
export async function writeCertificates(directory: string): Promise<void> {
  const now = Date.now()
  const validity = { notBefore: new Date(now - DAY_MS), notAfter: new Date(now + DAY_MS) }
  const authority = await createCertificateAuthority({ name: 'authority', ...validity })
  writeFileSync(join(directory, 'ca.pem'), authority.certificate)
  for (const name of ['server', ...USERS]) {
    const hosts = name === 'server' ? [LOCALHOST, 'localhost'] : []
    const { key, certificate } = await issueCertificate(authority, { name, hosts, ...validity })
    writeFileSync(join(directory, `${name}.key`), key)
    writeFileSync(join(directory, `${name}.crt`), certificate)
    writeFileSync(join(directory, `${name}.pem`), `${key}${certificate}`)
  }
}

/** Writes a JWKS file with a new public key, and returns a function that signs tokens. */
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

/** Returns the `security.bootstrap.users` value for alice, bob and admin. */
export async function bootstrapUsers(): Promise<string> {
  const users = USERS.flatMap((user) =>
    SCRAM_MECHANISMS.map(async (mechanism) => {
      const salt = randomBytes(SALT_BYTES)
      const salted = await saltPassword(mechanism, passwordOf(user), salt, ITERATIONS)
      const keys = deriveScramKeys(mechanism, salted, salt, ITERATIONS)
      return { user, keys: [[mechanism, keys] as const] }
    }),
  )
  return formatBootstrapUsers(await Promise.all(users))
}

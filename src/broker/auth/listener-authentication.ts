import { getOrCreate } from '../../base/collections.ts'
import { OptionsError } from '../../base/options.ts'
import { sleep } from '../../base/timing.ts'
import type { Authenticator } from '../../model/security/access-control.ts'
import { SCRAM_MECHANISMS } from '../../protocol/scram/keys.ts'
import type { ApiKeys } from '../../security/api-keys/api-keys.ts'
import type { JwtValidator } from '../../security/jwt/jwt-validator.ts'
import { CLUSTER_MECHANISM, createClusterMechanism } from '../../security/sasl/cluster-mechanism.ts'
import type { SaslMechanism } from '../../security/sasl/mechanism.ts'
import { oauthBearerMechanism } from '../../security/sasl/oauthbearer.ts'
import { type PasswordAuthenticator, plainMechanism } from '../../security/sasl/plain.ts'
import { scramMechanism } from '../../security/sasl/scram.ts'
import type { DelegationTokens } from '../../security/tokens/delegation-tokens.ts'
import { CredentialAuthenticator } from '../../security/users/credential-authenticator.ts'
import { JaasUsers } from '../../security/users/jaas-users.ts'
import { loggableUserName, type UserNames } from '../../security/users/loggable-user-name.ts'
import type { UserAccounts } from '../../security/users/user-accounts.ts'
import type { BrokerSettings } from '../broker-settings.ts'
import type { SaslServerOptions } from '../net/sasl-server-authenticator.ts'
import type { NonKafkaListener } from '../options/listeners.ts'
import type { ClusterKey } from './cluster-key.ts'
import { createListenerJwtValidator } from './listener-jwt-validator.ts'
import type { LoginRecorder } from './login-recorder.ts'

const SECRET_BYTES = 32
/**
 * The mechanisms offered if `sasl.enabled.mechanisms` is not set (Kafka defaults to Kerberos). PLAIN sends
 * the password, so it is added only on TLS listeners.
 */
const DEFAULT_MECHANISMS = ['SCRAM-SHA-512', 'SCRAM-SHA-256'] as const

/** The stores against which client credentials are verified. */
interface CredentialStores {
  readonly accounts: UserAccounts
  readonly apiKeys: ApiKeys
  /** The delegation tokens, or null if they are disabled on this broker. */
  readonly delegationTokens: DelegationTokens | null
  /** The shared secret with which the cluster's brokers authenticate. */
  readonly clusterKey: ClusterKey
}

/** Builds the authentication mechanisms of each listener from its configuration. */
export class ListenerAuthentication {
  readonly #settings: BrokerSettings
  readonly #credentials: CredentialStores
  readonly #recorder: LoginRecorder
  readonly #jwtValidators = new Map<string, JwtValidator>()
  readonly #closed = new AbortController()

  constructor(settings: BrokerSettings, credentials: CredentialStores, recorder: LoginRecorder) {
    this.#settings = settings
    this.#credentials = credentials
    this.#recorder = recorder
  }

  /**
   * Creates the SASL options of a Kafka listener.
   * @throws OptionsError if the listener's config names an unsupported mechanism
   */
  createSaslOptions(listener: string): SaslServerOptions {
    const { options, environment } = this.#settings
    const { clusterKey } = this.#credentials
    const users = this.#usersOf(listener)
    const clusterMechanism = createClusterMechanism(() => clusterKey.bytes, this.#randomBytes)
    return {
      environment,
      isRequired: options.protocolOf(listener).startsWith('SASL'),
      mechanisms: new Map(this.#mechanismsOf(listener).map((mechanism) => [mechanism.name, mechanism])),
      internalMechanisms: new Map([[CLUSTER_MECHANISM, clusterMechanism]]),
      sessionMsMax: (mechanism) => options.forListener(listener, mechanism).get('connections.max.reauth.ms'),
      onFailure: (client, mechanism, reason, user) =>
        this.#recorder.recordSaslFailure(client, mechanism, reason, loggableUserName(user, users)),
      onSuccess: (client, mechanism) => this.#recorder.recordSuccess(client, mechanism),
    }
  }

  /** Creates the password, API key and JWT authenticator for the HTTP, Redis or gRPC listener. */
  createAuthenticator(listener: NonKafkaListener): Authenticator {
    const { environment } = this.#settings
    const users = this.#usersOf(listener)
    return new CredentialAuthenticator({
      environment,
      passwords: users,
      apiKeys: this.#credentials.apiKeys,
      tokens: this.jwtValidatorOf(listener),
      onRejected: (clientHost, user) => {
        const name = loggableUserName(user, users)
        return sleep(environment, this.#recorder.recordEndpointFailure(listener, clientHost, name))
      },
    })
  }

  /** Returns the JWT validator of the HTTP, Redis or gRPC listener, or null if it accepts no JWTs. */
  jwtValidatorOf(listener: NonKafkaListener): JwtValidator | null {
    const { options } = this.#settings
    if (!options.forListener(listener, 'OAUTHBEARER').isSet('sasl.oauthbearer.jwks.endpoint.url')) return null
    return this.#jwtValidator(listener)
  }

  /** Stops refreshing the identity provider's keys. */
  close(): void {
    this.#closed.abort()
  }

  #jwtValidator(listener: string): JwtValidator {
    return getOrCreate(this.#jwtValidators, listener, () =>
      createListenerJwtValidator(this.#settings.options, listener, this.#settings, this.#closed.signal),
    )
  }

  #mechanismsOf(listener: string): readonly SaslMechanism[] {
    const { options } = this.#settings
    const protocol = options.protocolOf(listener)
    if (!protocol.startsWith('SASL')) return []
    const values = options.forListener(listener)
    const names = values.isSet('sasl.enabled.mechanisms')
      ? values.get('sasl.enabled.mechanisms')
      : [...DEFAULT_MECHANISMS, ...(protocol === 'SASL_SSL' ? ['PLAIN'] : [])]
    return names.map((name) => this.#createMechanism(name, listener))
  }

  #createMechanism(name: string, listener: string): SaslMechanism {
    const { accounts: users, delegationTokens } = this.#credentials
    const scram = SCRAM_MECHANISMS.find((candidate) => candidate === name)
    if (scram !== undefined)
      return scramMechanism(scram, {
        users,
        tokens: (id, mechanism) => delegationTokens?.credentialOf(id, mechanism) ?? null,
        randomBytes: this.#randomBytes,
      })
    if (name === 'PLAIN') return plainMechanism(this.#usersOf(listener))
    if (name === 'OAUTHBEARER') return oauthBearerMechanism(this.#jwtValidator(listener))
    throw new OptionsError([`sasl.enabled.mechanisms: mechanism ${name} is not supported`])
  }

  /**
   * Returns a listener's users: those stored in the metadata plus, as in Kafka, those in the listener's
   * `sasl.jaas.config`.
   */
  #usersOf(listener: string): PasswordAuthenticator & UserNames {
    const { accounts } = this.#credentials
    const jaasConfig = this.#settings.options.forListener(listener, 'PLAIN').get('sasl.jaas.config')
    return jaasConfig === null
      ? accounts
      : new JaasUsers(jaasConfig, accounts, this.#randomBytes(SECRET_BYTES))
  }

  readonly #randomBytes = (count: number): Buffer => this.#settings.environment.randomBytes(count)
}

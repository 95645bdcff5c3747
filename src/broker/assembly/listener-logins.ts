import type { Authenticator } from '../../base/access.ts'
import { OptionsError } from '../../base/options.ts'
import { SCRAM_MECHANISMS } from '../../protocol/scram/keys.ts'
import type { ApiKeys } from '../../security/api-keys/api-keys.ts'
import { CLUSTER_MECHANISM, ClusterMechanism } from '../../security/sasl/cluster-mechanism.ts'
import type { SaslMechanism } from '../../security/sasl/mechanism.ts'
import { OauthBearerMechanism } from '../../security/sasl/oauthbearer.ts'
import { type Passwords, PlainMechanism } from '../../security/sasl/plain.ts'
import { ScramServer } from '../../security/sasl/scram.ts'
import type { DelegationTokens } from '../../security/tokens/delegation-tokens.ts'
import { ConfiguredUsers } from '../../security/users/configured-users.ts'
import { ShownUsers } from '../../security/users/shown-users.ts'
import { triedUser, type UserNames } from '../../security/users/tried-user.ts'
import type { UserAccounts } from '../../security/users/user-accounts.ts'
import type { LoginSetting } from '../net/login.ts'
import type { OwnListener } from '../options/listeners.ts'
import type { BrokerSettings } from './broker-settings.ts'
import type { ClusterKey } from './cluster-key.ts'
import { jwtChecksOf } from './jwt-checks.ts'
import type { LoginNotes } from './login-notes.ts'

const SECRET_BYTES = 32
/** Offered where nobody has chosen: Kafka's own default is Kerberos. PLAIN sends the password, so it needs encryption. */
const MECHANISMS = ['SCRAM-SHA-512', 'SCRAM-SHA-256'] as const

/** The parts by which it is known who somebody is. */
interface Proofs {
  readonly accounts: UserAccounts
  readonly apiKeys: ApiKeys
  /** null: there are none on this broker. */
  readonly delegationTokens: DelegationTokens | null
  /** The brokers of the cluster show that they know it. */
  readonly clusterKey: ClusterKey
}

/** The ways in which the clients of each listener say who they are, as its options have them. */
export class ListenerLogins {
  readonly #settings: BrokerSettings
  readonly #proofs: Proofs
  readonly #notes: LoginNotes

  constructor(settings: BrokerSettings, proofs: Proofs, notes: LoginNotes) {
    this.#settings = settings
    this.#proofs = proofs
    this.#notes = notes
  }

  /** The way into a listener for Kafka's clients. Throws an OptionsError where its options name none that there is. */
  ofKafka(listener: string): LoginSetting {
    const { options, environment } = this.#settings
    const { clusterKey } = this.#proofs
    const users = this.#usersOf(listener)
    const ofBrokers = new ClusterMechanism(() => clusterKey.bytes, this.#randomBytes)
    return {
      environment,
      isRequired: options.protocolOf(listener).startsWith('SASL'),
      mechanisms: new Map(this.#mechanismsOf(listener).map((mechanism) => [mechanism.name, mechanism])),
      hidden: new Map([[CLUSTER_MECHANISM, ofBrokers]]),
      sessionMsMax: (mechanism) => options.ofListener(listener, mechanism).get('connections.max.reauth.ms'),
      refused: (client, mechanism, reason, user) =>
        this.#notes.refused(client, mechanism, reason, triedUser(user, users)),
      accepted: (client, mechanism) => this.#notes.accepted(client, mechanism),
    }
  }

  /** The users of a listener that is not Kafka's. */
  ofOwn(listener: OwnListener): Authenticator {
    const { options, environment } = this.#settings
    const hasKeys = options.ofListener(listener, 'OAUTHBEARER').isSet('sasl.oauthbearer.jwks.endpoint.url')
    const users = this.#usersOf(listener)
    return new ShownUsers({
      environment,
      passwords: users,
      apiKeys: this.#proofs.apiKeys,
      tokens: hasKeys ? jwtChecksOf(options, listener, this.#settings) : null,
      refused: (clientHost, user) =>
        new Promise((resolve) => {
          const delayMs = this.#notes.refusedBy(listener, clientHost, triedUser(user, users))
          environment.setTimer(delayMs, resolve)
        }),
    })
  }

  #mechanismsOf(listener: string): readonly SaslMechanism[] {
    const { options } = this.#settings
    const protocol = options.protocolOf(listener)
    if (!protocol.startsWith('SASL')) return []
    const values = options.ofListener(listener)
    const names = values.isSet('sasl.enabled.mechanisms')
      ? values.get('sasl.enabled.mechanisms')
      : [...MECHANISMS, ...(protocol === 'SASL_SSL' ? ['PLAIN'] : [])]
    return names.map((name) => this.#mechanism(name, listener))
  }

  #mechanism(name: string, listener: string): SaslMechanism {
    const { accounts: users, delegationTokens } = this.#proofs
    const scram = SCRAM_MECHANISMS.find((known) => known === name)
    if (scram !== undefined)
      return new ScramServer(scram, {
        users,
        tokens: (id, mechanism) => delegationTokens?.loginToken(id, mechanism) ?? null,
        randomBytes: this.#randomBytes,
      })
    if (name === 'PLAIN') return new PlainMechanism(this.#usersOf(listener))
    if (name === 'OAUTHBEARER')
      return new OauthBearerMechanism(jwtChecksOf(this.#settings.options, listener, this.#settings))
    throw new OptionsError([`sasl.enabled.mechanisms: mechanism ${name} is not supported`])
  }

  /** The users of the metadata, and those of the listener's own options, as Kafka has them. */
  #usersOf(listener: string): Passwords & UserNames {
    const { accounts } = this.#proofs
    const jaasConfig = this.#settings.options.ofListener(listener, 'PLAIN').get('sasl.jaas.config')
    return jaasConfig === null
      ? accounts
      : new ConfiguredUsers(jaasConfig, accounts, this.#randomBytes(SECRET_BYTES))
  }

  readonly #randomBytes = (count: number): Buffer => this.#settings.environment.randomBytes(count)
}

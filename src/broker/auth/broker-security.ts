import { OptionsError } from '../../base/options.ts'
import { sleep } from '../../base/timing.ts'
import type { ClusterAccess } from '../../kafka-client/connection/sasl-client.ts'
import type { Authenticator, Authorizer } from '../../model/security/access-control.ts'
import { AclAuthorizer, parseSuperUsers } from '../../security/acl/acl-authorizer.ts'
import { AclStore } from '../../security/acl/acl-store.ts'
import { PRESET_NAMES } from '../../security/acl/presets.ts'
import { ApiKeys } from '../../security/api-keys/api-keys.ts'
import { AccessCounters } from '../../security/audit/access-counters.ts'
import { AuditLog, type AuditWriter } from '../../security/audit/audit-log.ts'
import { AuditedAuthorizer } from '../../security/audit/audited-authorizer.ts'
import type { JwtValidator } from '../../security/jwt/jwt-validator.ts'
import { DelegationTokens } from '../../security/tokens/delegation-tokens.ts'
import {
  ensureBootstrapUsers,
  parseBootstrapPresets,
  parseBootstrapUsers,
} from '../../security/users/bootstrap-users.ts'
import { applyConfiguredUsers } from '../../security/users/configured-users.ts'
import { parseJaasUsers } from '../../security/users/jaas-users.ts'
import { PasswordHasher } from '../../security/users/password-hasher.ts'
import { PasswordVerifier } from '../../security/users/password-verifier.ts'
import { UserAccounts } from '../../security/users/user-accounts.ts'
import type { BrokerSettings } from '../broker-settings.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { KafkaListener } from '../net/kafka-listener.ts'
import type { SaslServerOptions } from '../net/sasl-server-authenticator.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { NON_KAFKA_LISTENERS, type NonKafkaListener } from '../options/listeners.ts'
import { ClusterKey } from './cluster-key.ts'
import { createInternalClientAuth } from './internal-client-auth.ts'
import { ListenerAuthentication } from './listener-authentication.ts'
import { LoginRecorder } from './login-recorder.ts'
import { MetadataSecurityStore } from './metadata-security-store.ts'
import { enforceProtections } from './required-protections.ts'

const SECRET_BYTES = 32
const BARRIER_NONCE_BYTES = 8
const RETRY_MS = 1_000

/**
 * The broker's authentication, authorization and audit components, built from its config and from the users
 * and ACLs in the cluster metadata.
 */
export class BrokerSecurity {
  readonly tables: MetadataSecurityStore
  readonly accounts: UserAccounts
  readonly apiKeys: ApiKeys
  /** The delegation tokens, or null if `delegation.token.secret.key` is not set. */
  readonly delegationTokens: DelegationTokens | null
  /** The store of ACLs, or null if authorization is disabled. */
  readonly acls: AclStore | null
  /** The authorizer, or null if authorization is disabled and all operations are allowed. */
  readonly authorizer: Authorizer | null
  /**
   * The authorizer for Kafka APIs, or null if authorization is disabled. It differs from `authorizer` in that
   * changes are audited per request, not per permission check.
   */
  readonly kafkaApiAuthorizer: Authorizer | null
  /** The unaudited authorizer, which can also explain its decisions. Null if authorization is disabled. */
  readonly aclAuthorizer: AclAuthorizer | null
  readonly logins: LoginRecorder
  readonly counters = new AccessCounters()
  /** The audit log, or null if auditing is disabled. */
  readonly audit: AuditLog | null
  readonly #settings: BrokerSettings
  readonly clusterKey: ClusterKey
  readonly #authentication: ListenerAuthentication
  /** True if neither SASL authentication nor authorization is configured. */
  readonly #isDisabled: boolean
  /**
   * Whether brokers authenticate to Kafka listeners with the cluster key. True if SASL, authorization or even
   * just TLS is configured.
   */
  readonly #isBrokerLoginEnabled: boolean

  private constructor(settings: BrokerSettings, metadata: MetadataNode, writeAudit: AuditWriter) {
    const { options, environment, logger } = settings
    this.#settings = settings
    this.tables = new MetadataSecurityStore(metadata)
    this.clusterKey = new ClusterKey(this.tables, environment, logger)
    this.accounts = createUserAccounts(settings, this.tables, this.clusterKey)
    this.apiKeys = new ApiKeys(this.tables, environment)
    this.delegationTokens = createDelegationTokens(settings, this.tables)
    const aclAuthorizer = createAclAuthorizer(options, this.tables)
    this.aclAuthorizer = aclAuthorizer
    this.acls = aclAuthorizer && new AclStore(this.tables, environment)
    this.#isDisabled = aclAuthorizer === null && !hasSaslListener(options)
    this.#isBrokerLoginEnabled =
      !this.#isDisabled || options.listeners.some(({ name }) => isEncrypted(name, options))
    this.audit = this.#isDisabled ? null : createAuditLog(settings, writeAudit, this.counters)
    this.authorizer = aclAuthorizer && new AuditedAuthorizer(aclAuthorizer, this.counters, this.audit)
    this.kafkaApiAuthorizer =
      aclAuthorizer && new AuditedAuthorizer(aclAuthorizer, this.counters, this.audit, true)
    const { accounts, apiKeys, delegationTokens } = this
    const credentials = { accounts, apiKeys, delegationTokens, clusterKey: this.clusterKey }
    this.logins = new LoginRecorder(settings, this.counters, this.audit)
    this.#authentication = new ListenerAuthentication(settings, credentials, this.logins)
  }

  static async open(
    settings: BrokerSettings,
    metadata: MetadataNode,
    writeAudit: AuditWriter,
  ): Promise<BrokerSecurity> {
    const security = new BrokerSecurity(settings, metadata, writeAudit)
    try {
      await enforceProtections(settings, security.tables)
      if (security.#isBrokerLoginEnabled) await security.clusterKey.ensure()
      await createBootstrapUsers(settings, security)
      if (!security.#isDisabled) await followConfiguredUsers(settings, security.tables, metadata)
    } catch (error) {
      await security.audit?.close()
      security.close()
      throw error
    }
    warnIfUnenforced(settings, security.tables)
    return security
  }

  close(): void {
    this.delegationTokens?.close()
    this.#authentication.close()
  }

  /** Returns the SASL options of a Kafka listener, or null if the broker has no security configured. */
  saslOptionsFor(listener: string): SaslServerOptions | null {
    return this.#isBrokerLoginEnabled ? this.#authentication.createSaslOptions(listener) : null
  }

  /** Returns the authenticator for the HTTP, Redis or gRPC listener. */
  authenticatorFor(listener: NonKafkaListener): Authenticator {
    return this.#authentication.createAuthenticator(listener)
  }

  /** Returns the JWT validator that `authenticatorFor` uses, or null if the listener accepts no JWTs. */
  jwtValidatorFor(listener: NonKafkaListener): JwtValidator | null {
    return this.#authentication.jwtValidatorOf(listener)
  }

  /**
   * Returns the TLS and SASL settings with which the broker's internal Kafka clients connect to a listener,
   * or null if the broker has no security configured.
   */
  internalClientAuthFor(listener: Pick<KafkaListener, 'name' | 'requiredCertificate'>): ClusterAccess | null {
    if (!this.#isBrokerLoginEnabled) return null
    const { options, environment } = this.#settings
    return createInternalClientAuth({
      // `open` has ensured that the key exists.
      key: () => this.clusterKey.bytes!,
      certificate: isEncrypted(listener.name, options) ? () => listener.requiredCertificate : null,
      randomBytes: (count) => environment.randomBytes(count),
    })
  }
}

function isEncrypted(listener: string, options: BrokerOptions): boolean {
  return options.protocolOf(listener).endsWith('SSL')
}

/** Returns whether any listener, including the non-Kafka listeners, has a SASL security protocol. */
function hasSaslListener(options: BrokerOptions): boolean {
  return listenerNamesOf(options).some((name) => options.protocolOf(name).startsWith('SASL'))
}

function listenerNamesOf(options: BrokerOptions): string[] {
  return [...options.listeners.map(({ name }) => name), ...NON_KAFKA_LISTENERS]
}

/** Logs a warning if stored users or ACLs are not enforced, as in a cluster that was never secured. */
function warnIfUnenforced({ options, logger }: BrokerSettings, tables: MetadataSecurityStore): void {
  const users = tables.entries('user').size
  const resourcesWithAcls = tables.entries('rules').size
  const areUsersIgnored = users > 0 && !hasSaslListener(options)
  const areAclsIgnored = resourcesWithAcls > 0 && options.get('authorizer.class.name') === ''
  if (
    areAclsIgnored ||
    (areUsersIgnored && !options.listeners.some(({ name }) => options.requiresAuthentication(name)))
  )
    logger.warn(
      'the data directory has users or ACLs that this configuration does not enforce, so every client has full access; if this broker was secured, restart it with its --config file',
      { users, resourcesWithAcls },
    )
}

/**
 * Creates a new cluster's initial users from `security.bootstrap.users`, so that an operator can log in.
 * Retries until they are stored.
 */
async function createBootstrapUsers(
  { options, environment, logger }: BrokerSettings,
  { accounts, tables }: BrokerSecurity,
): Promise<void> {
  const text = options.get('security.bootstrap.users')
  const users = text === null ? [] : parseBootstrapUsers(text)
  if (users === null)
    throw new OptionsError([
      'security.bootstrap.users is malformed: use the value that `millrace security init` generates',
    ])
  const acls = parseBootstrapPresets(options.get('security.bootstrap.presets'), users)
  if (acls === null)
    throw new OptionsError([
      `security.bootstrap.presets is malformed: each item must be USER:PRESET, with a user of security.bootstrap.users and one of ${PRESET_NAMES.join(', ')}`,
    ])
  if (users.length === 0) return
  for (;;) {
    const nonce = environment.randomBytes(BARRIER_NONCE_BYTES).toString('hex')
    const error = await ensureBootstrapUsers(users, accounts, tables, nonce, acls)
    if (error === null) return
    logger.warn('failed to store the users from security.bootstrap.users; will retry', { reason: error })
    await sleep(environment, RETRY_MS)
  }
}

/** Ends the credentials of the users that were changed in `sasl.jaas.config`. Retries until that is stored. */
async function followConfiguredUsers(
  { options, environment, logger }: BrokerSettings,
  tables: MetadataSecurityStore,
  { image }: MetadataNode,
): Promise<void> {
  const users = listenerNamesOf(options).flatMap((name) =>
    parseJaasUsers(options.forListener(name, 'PLAIN').get('sasl.jaas.config') ?? ''),
  )
  for (;;) {
    const brokerIds = [...image.brokers.keys()]
    const error = await applyConfiguredUsers(users, options.nodeId, tables, environment, brokerIds)
    if (error === null) return
    logger.warn('failed to store a change to the users in sasl.jaas.config; will retry', { reason: error })
    await sleep(environment, RETRY_MS)
  }
}

function createUserAccounts(
  settings: BrokerSettings,
  tables: MetadataSecurityStore,
  key: ClusterKey,
): UserAccounts {
  const { environment } = settings
  const thread = new PasswordHasher(environment)
  const { hashPassword = (...task) => thread.hash(...task) } = settings
  const passwordVerifier = new PasswordVerifier(environment.randomBytes(SECRET_BYTES), hashPassword)
  // Until the cluster key exists, the fake salts for unknown users differ between brokers.
  const localSecret = environment.randomBytes(SECRET_BYTES)
  return new UserAccounts(
    tables,
    passwordVerifier,
    () => key.decoySecret ?? localSecret,
    (count) => environment.randomBytes(count),
  )
}

/** Creates the ACL authorizer, or returns null if authorization is disabled. */
function createAclAuthorizer(options: BrokerOptions, tables: MetadataSecurityStore): AclAuthorizer | null {
  if (options.get('authorizer.class.name') === '') return null
  const superUsers = parseSuperUsers(options.get('super.users'))
  return new AclAuthorizer(tables, {
    superUsers,
    isAllowedIfNoAcl: options.get('allow.everyone.if.no.acl.found'),
  })
}

function createDelegationTokens(
  { options, environment }: BrokerSettings,
  tables: MetadataSecurityStore,
): DelegationTokens | null {
  const secret = options.get('delegation.token.secret.key')
  if (secret === null) return null
  const settings = {
    secret,
    expiryMs: options.get('delegation.token.expiry.time.ms'),
    lifetimeMsMax: options.get('delegation.token.max.lifetime.ms'),
    sweepIntervalMs: options.get('delegation.token.expiry.check.interval.ms'),
  }
  return new DelegationTokens(tables, settings, environment)
}

function createAuditLog(
  { options, environment, logger }: BrokerSettings,
  write: AuditWriter,
  counters: AccessCounters,
): AuditLog | null {
  if (!options.get('audit.enable')) return null
  const sampleEvery = options.get('audit.sample.every')
  return new AuditLog({ write, nodeId: options.nodeId, sampleEvery, environment, logger, counters })
}

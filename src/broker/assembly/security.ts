import type { Authenticator, Authorizer } from '../../base/access.ts'
import { OptionsError } from '../../base/options.ts'
import type { ClusterAccess } from '../../client/login.ts'
import { ApiKeys } from '../../security/api-keys/api-keys.ts'
import { AccessCounters } from '../../security/audit/access-counters.ts'
import { AuditLog, type WriteAudit } from '../../security/audit/audit-log.ts'
import { AuditedAuthorizer } from '../../security/audit/audited-authorizer.ts'
import { RuleBook } from '../../security/rules/rule-book.ts'
import { Rules, superUsersOf } from '../../security/rules/rules.ts'
import { DelegationTokens } from '../../security/tokens/delegation-tokens.ts'
import { ensureFirstUsers, readFirstUsers } from '../../security/users/first-users.ts'
import { PasswordChecks } from '../../security/users/password-checks.ts'
import { PasswordThread } from '../../security/users/password-thread.ts'
import { UserAccounts } from '../../security/users/user-accounts.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { Listener } from '../net/listener.ts'
import type { LoginSetting } from '../net/login.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { OWN_LISTENERS, type OwnListener } from '../options/listeners.ts'
import { AccessTables } from './access-tables.ts'
import { brokerAccess } from './broker-access.ts'
import type { BrokerSettings } from './broker-settings.ts'
import { ClusterKey } from './cluster-key.ts'
import { ListenerLogins } from './listener-logins.ts'
import { LoginNotes } from './login-notes.ts'

const SECRET_BYTES = 32
const MARK_BYTES = 8
const RETRY_MS = 1_000

/** The users of a broker, and what they may do: put together from its options and the tables in the metadata. */
export class Security {
  readonly tables: AccessTables
  readonly accounts: UserAccounts
  readonly apiKeys: ApiKeys
  /** null: there is no secret to make them with. */
  readonly delegationTokens: DelegationTokens | null
  /** The rules that the authorizer goes by; null: there is none. */
  readonly rules: RuleBook | null
  /** null: everybody may do everything. */
  readonly authorizer: Authorizer | null
  /** The same for Kafka's APIs, whose changes are noted as whole requests. */
  readonly authorizerOfApis: Authorizer | null
  readonly counters = new AccessCounters()
  /** null: there is none. */
  readonly audit: AuditLog | null
  readonly #settings: BrokerSettings
  readonly clusterKey: ClusterKey
  readonly #logins: ListenerLogins
  /** No clients are asked who they are, and none what they may do. */
  readonly #isOff: boolean
  /** Brokers make sure of each other, also where their clients only encrypt. */
  readonly #brokersLogIn: boolean

  private constructor(settings: BrokerSettings, metadata: MetadataNode, writeAudit: WriteAudit) {
    const { options, environment, logger } = settings
    this.#settings = settings
    this.tables = new AccessTables(metadata)
    this.clusterKey = new ClusterKey(this.tables, environment, logger)
    this.accounts = accountsOf(settings, this.tables, this.clusterKey)
    this.apiKeys = new ApiKeys(this.tables, environment)
    this.delegationTokens = delegationTokensOf(settings, this.tables)
    const rules = rulesOf(options, this.tables)
    this.rules = rules && new RuleBook(this.tables, environment)
    this.#isOff = rules === null && !asksAnybody(options)
    this.#brokersLogIn = !this.#isOff || options.listeners.some(({ name }) => isEncrypted(name, options))
    this.audit = this.#isOff ? null : auditLogOf(settings, writeAudit, this.counters)
    this.authorizer = rules && new AuditedAuthorizer(rules, this.counters, this.audit)
    this.authorizerOfApis = rules && new AuditedAuthorizer(rules, this.counters, this.audit, true)
    const { accounts, apiKeys, delegationTokens } = this
    const proofs = { accounts, apiKeys, delegationTokens, clusterKey: this.clusterKey }
    this.#logins = new ListenerLogins(settings, proofs, new LoginNotes(settings, this.counters, this.audit))
  }

  static async open(
    settings: BrokerSettings,
    metadata: MetadataNode,
    writeAudit: WriteAudit,
  ): Promise<Security> {
    const security = new Security(settings, metadata, writeAudit)
    if (security.#brokersLogIn) await security.clusterKey.ensure()
    await giveFirstUsers(settings, security)
    warnIfUnenforced(settings, security.tables)
    return security
  }

  close(): void {
    this.delegationTokens?.close()
  }

  /** The way into a listener for Kafka's clients; null: nobody is asked. */
  loginOf(listener: string): LoginSetting | null {
    return this.#brokersLogIn ? this.#logins.ofKafka(listener) : null
  }

  /** The users of a listener that is not Kafka's. */
  usersOf(listener: OwnListener): Authenticator {
    return this.#logins.ofOwn(listener)
  }

  /** The way in for this broker's own clients, by that listener; null: nobody is asked. */
  accessBy(listener: Pick<Listener, 'name' | 'neededCertificate'>): ClusterAccess | null {
    if (!this.#brokersLogIn) return null
    const { options, environment } = this.#settings
    return brokerAccess({
      // It is there since the broker has started.
      key: () => this.clusterKey.bytes!,
      certificate: isEncrypted(listener.name, options) ? () => listener.neededCertificate : null,
      randomBytes: (count) => environment.randomBytes(count),
    })
  }
}

function isEncrypted(listener: string, options: BrokerOptions): boolean {
  return options.protocolOf(listener).endsWith('SSL')
}

/** Whether the clients of any listener have to say who they are. */
function asksAnybody(options: BrokerOptions): boolean {
  const names = [...options.listeners.map(({ name }) => name), ...OWN_LISTENERS]
  return names.some((name) => options.protocolOf(name).startsWith('SASL'))
}

/** Security settings are not stored with the data, so a start without the config file silently drops them. */
function warnIfUnenforced({ options, logger }: BrokerSettings, tables: AccessTables): void {
  const users = tables.entries('user').size
  const resourcesWithAcls = tables.entries('rules').size
  const areUsersIgnored = users > 0 && !asksAnybody(options)
  const areAclsIgnored = resourcesWithAcls > 0 && options.get('authorizer.class.name') === ''
  if (areAclsIgnored || (areUsersIgnored && !options.listeners.some(({ name }) => options.asksWho(name))))
    logger.warn(
      'the data directory has users or ACLs that this configuration does not enforce, so every client has full access; if this broker was secured, restart it with its --config file',
      { users, resourcesWithAcls },
    )
}

/** Gives a new cluster its first users, so that somebody can log in to it. */
async function giveFirstUsers(
  { options, environment, logger }: BrokerSettings,
  { accounts, tables }: Security,
): Promise<void> {
  const text = options.get('security.bootstrap.users')
  if (text === null) return
  const users = readFirstUsers(text)
  if (users === null)
    throw new OptionsError([
      'security.bootstrap.users is malformed: use the value that `millrace security init` generates',
    ])
  for (;;) {
    const mark = environment.randomBytes(MARK_BYTES).toString('hex')
    const refusal = await ensureFirstUsers(users, accounts, tables, mark)
    if (refusal === null) return
    logger.warn('failed to store the users from security.bootstrap.users; will retry', { reason: refusal })
    await new Promise<void>((resolve) => environment.setTimer(RETRY_MS, resolve))
  }
}

function accountsOf(settings: BrokerSettings, tables: AccessTables, key: ClusterKey): UserAccounts {
  const { environment } = settings
  const thread = new PasswordThread(environment)
  const { hashPassword = (...task) => thread.hash(...task) } = settings
  const checks = new PasswordChecks(environment.randomBytes(SECRET_BYTES), hashPassword)
  // While the cluster has no key, those who are no users look different on each broker.
  const ownSecret = environment.randomBytes(SECRET_BYTES)
  return new UserAccounts(
    tables,
    checks,
    () => key.decoySecret ?? ownSecret,
    (count) => environment.randomBytes(count),
  )
}

/** null: everybody may do everything. */
function rulesOf(options: BrokerOptions, tables: AccessTables): Rules | null {
  if (options.get('authorizer.class.name') === '') return null
  const superUsers = superUsersOf(options.get('super.users'))
  return new Rules(tables, { superUsers, isOpen: options.get('allow.everyone.if.no.acl.found') })
}

function delegationTokensOf(
  { options, environment }: BrokerSettings,
  tables: AccessTables,
): DelegationTokens | null {
  const secret = options.get('delegation.token.secret.key')
  if (secret === null) return null
  const settings = {
    secret,
    expiryMs: options.get('delegation.token.expiry.time.ms'),
    lifetimeMsMax: options.get('delegation.token.max.lifetime.ms'),
    sweepMs: options.get('delegation.token.expiry.check.interval.ms'),
  }
  return new DelegationTokens(tables, settings, environment)
}

function auditLogOf(
  { options, environment, logger }: BrokerSettings,
  write: WriteAudit,
  counters: AccessCounters,
): AuditLog | null {
  if (!options.get('audit.enable')) return null
  const sampleEvery = options.get('audit.sample.every')
  return new AuditLog({ write, nodeId: options.nodeId, sampleEvery, environment, logger, counters })
}

import type { Environment } from '../../base/environment.ts'
import { PeriodicTask } from '../../base/timing.ts'
import {
  ANONYMOUS,
  type ApiKeyScope,
  type Authorizer,
  type Caller,
  CLUSTER_RESOURCE_NAME,
  type Principal,
  type ScopeRule,
} from '../../model/security/access-control.ts'
import { serializeUserKeys } from '../../model/security/credential-changes.ts'
import type { Owner } from '../../model/security/owner.ts'
import {
  createPermissionCheck,
  type Permission,
  permissionDeniedMessage,
} from '../../model/security/permissions.ts'
import { fencedTargetError, findMissingServicePermission } from '../../model/security/service-permissions.ts'
import type { AclAuthorizer } from '../../security/acl/acl-authorizer.ts'
import { createApiKeyScope } from '../../security/api-keys/key-scope.ts'
import type { AccessCounters } from '../../security/audit/access-counters.ts'
import type { AuditLog } from '../../security/audit/audit-log.ts'
import { hashOfSecret, type SecurityStore } from '../../security/security-store.ts'
import { accountIdOf } from '../../security/users/scram-keys-codec.ts'
import type { UserAccounts } from '../../security/users/user-accounts.ts'
import {
  type ClientAccess,
  type DenialOf,
  STALE_ACLS_REASON,
} from '../../state-machine/service/service-access.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { requiresFence } from '../options/topic-config.ts'

/** The interval at which a broker confirms with the controller that it has the current ACLs. */
const CONFIRM_INTERVAL_MS = 5_000
const RETRY_MS = 250
/**
 * Services pause if the controller has not confirmed the broker's ACLs for this long. This bounds how long an
 * isolated broker can use a revoked permission.
 */
const STALE_MS_MAX = 30_000
/**
 * An ID that matches no account. Used if a credential became invalid during a request, for example because
 * its user was deleted.
 */
const REVOKED_ACCOUNT_ID = 'ended'
const CREATE_ON_CLUSTER: Permission = { operation: 'create', type: 'cluster', name: CLUSTER_RESOURCE_NAME }

interface OwnerAuthorizerOptions {
  readonly security: {
    /** The ACL authorizer, or null if authorization is disabled. */
    readonly authorizer: Authorizer | null
    readonly aclAuthorizer: Pick<AclAuthorizer, 'hasExclusions' | 'hasDenyRule'> | null
    readonly audit: Pick<AuditLog, 'recordDecision'> | null
    readonly counters: Pick<AccessCounters, 'allowed' | 'denied'>
    readonly accounts: Pick<UserAccounts, 'idOf'>
    readonly tables: Pick<SecurityStore, 'subscribe' | 'entries'>
  }
  readonly metadata: Pick<MetadataNode, 'image' | 'subscribe'> & {
    readonly barrier: Pick<MetadataNode['barrier'], 'pass'>
  }
  readonly environment: Environment
}

interface CachedDenial {
  readonly version: number
  readonly owner: Owner | undefined
  readonly permissionsOf: unknown
  readonly denial: string | null
}

/**
 * Authorizes the background work of built-in services (ADR 45). A definition, such as a webhook or schedule,
 * runs as its owner, the user who saved it. This class captures the owner and checks the owner's current
 * permissions.
 */
export class OwnerAuthorizer {
  readonly #options: OwnerAuthorizerOptions
  /**
   * The authorizer for background work such as webhooks. It writes no audit log, because work that is paused
   * is checked repeatedly.
   */
  readonly #authorizer: Authorizer | null
  readonly #denials = new WeakMap<object, CachedDenial>()
  /** The names of the topics that have `fence.required`. */
  readonly #fencedTopics = new Set<string>()
  #canPause: boolean
  #onCanPause: (() => void) | null = null
  #version = 0
  /** The monotonic time until which the local ACLs count as current, or null if they may be stale. */
  #currentUntilMs: number | null = null
  readonly #confirmations: PeriodicTask
  #confirmDelayMs = RETRY_MS

  constructor(options: OwnerAuthorizerOptions) {
    const { authorizer, tables } = options.security
    this.#options = options
    const confirm = () => this.#confirmAclsCurrent()
    this.#confirmations = new PeriodicTask(options.environment, () => this.#confirmDelayMs, confirm)
    this.#authorizer = authorizer?.unaudited ?? authorizer
    this.#canPause = authorizer !== null
    this.#refreshFencedTopics()
    options.metadata.subscribe((change) => {
      const { kind } = change
      if (kind === 'topic-created' || kind === 'topic-deleted' || kind === 'snapshot-loaded') this.#version++
      // Topic configs determine which services read a topic, and as which owner.
      if (kind === 'topic-configs-changed') this.#version++
      if (kind === 'snapshot-loaded') this.#refreshFencedTopics()
      else if ('topic' in change) this.#updateFencedTopic(change.topic.name)
    })
    if (authorizer === null) return
    tables.subscribe((table) => {
      if (table === 'rules' || table === 'role' || table === 'user') this.#version++
    })
    void confirm().then(() => this.#confirmations.start())
  }

  #refreshFencedTopics(): void {
    for (const name of [...this.#fencedTopics, ...this.#options.metadata.image.topics.keys()])
      this.#updateFencedTopic(name)
  }

  #updateFencedTopic(name: string): void {
    const topic = this.#options.metadata.image.topics.get(name)
    const requiresToken = topic !== undefined && requiresFence(topic.configs)
    if (requiresToken === this.#fencedTopics.has(name)) return
    if (requiresToken) this.#fencedTopics.add(name)
    else this.#fencedTopics.delete(name)
    this.#version++
    if (this.#canPause) return
    this.#canPause = true
    this.#onCanPause?.()
  }

  /**
   * Whether permission checks can pause background work such as webhooks. True if the broker has an
   * authorizer or has seen a topic with `fence.required`.
   */
  get canPause(): boolean {
    return this.#canPause
  }

  /**
   * Calls `listener` once, as soon as permission checks can pause background work such as webhooks
   * (`canPause`). There is only one listener.
   */
  whenCanPause(listener: () => void): void {
    if (this.#canPause) listener()
    else this.#onCanPause = listener
  }

  /**
   * Returns an error message if `permissions` include writing to a topic with `fence.required`, or null
   * otherwise.
   */
  fencedTargetError(permissions: readonly Permission[]): string | null {
    return this.#fencedTopics.size === 0
      ? null
      : fencedTargetError(permissions, (name) => this.#fencedTopics.has(name))
  }

  /** Whether the broker has an authorizer. */
  get isEnforced(): boolean {
    return this.#authorizer !== null
  }

  /**
   * A counter for cache invalidation. It increases whenever the result of a permission check may have
   * changed.
   */
  get version(): number {
    if (this.#currentUntilMs !== null && this.#options.environment.monotonicMs() > this.#currentUntilMs) {
      this.#currentUntilMs = null
      this.#version++
    }
    return this.#version
  }

  close(): void {
    this.#confirmations.close()
  }

  /**
   * Returns the owner to store with a definition, such as a webhook, that the caller saves. An API key's
   * scope is reduced to the rules that grant `permissions`. Returns undefined for an anonymous caller if
   * authorization is disabled.
   */
  ownerOf({ principal, clientHost }: Caller, permissions: readonly Permission[] = []): Owner | undefined {
    if (principal === ANONYMOUS && !this.isEnforced) return undefined
    const { name, scope } = principal
    const accountId = this.#accountIdOf(principal)
    return {
      name,
      clientHost,
      ...(scope === null ? {} : { scope: rulesGranting(scope, [...permissions, CREATE_ON_CLUSTER]) }),
      ...(accountId === null ? {} : { accountId }),
    }
  }

  /**
   * Returns the owner for a definition whose topics are not known in advance, such as the dead-letter configs
   * of a share group. An API key's scope keeps all its rules for topics.
   */
  ownerForAnyTopic(caller: Caller): Owner | undefined {
    const owner = this.ownerOf(caller)
    if (owner?.scope === undefined) return owner
    const { scope, ...user } = owner
    const topicRules = caller.principal.scope?.rules?.filter(({ type }) => type === 'topic')
    return topicRules === undefined ? user : { ...user, scope: [...scope, ...topicRules] }
  }

  #accountIdOf({ name, credential, isRevoked }: Principal): string | null {
    if (credential !== undefined) return accountIdOf(credential.keys)
    return isRevoked?.() ? REVOKED_ACCOUNT_ID : this.#options.security.accounts.idOf(name)
  }

  /**
   * Returns why background work, such as a webhook or schedule, may not run as the user who saved it, or null
   * if it may. The result is cached until `version` changes.
   */
  readonly denialOf: DenialOf = (owner, definition, permissionsOf) => {
    if (!this.#canPause) return null
    const { version } = this
    const cached = this.#denials.get(definition)
    if (cached?.version === version && cached.owner === owner && cached.permissionsOf === permissionsOf)
      return cached.denial
    const permissions = permissionsOf(definition)
    const denial = this.check(owner, permissions) ?? this.fencedTargetError(permissions)
    this.#denials.set(definition, { version, owner, permissionsOf, denial })
    return denial
  }

  readonly clientAccess: ClientAccess = {
    version: () => this.version,
    audit: (client, { operation, type, name }, isAllowed) => {
      const { audit, counters } = this.#options.security
      counters[isAllowed ? 'allowed' : 'denied']++
      audit?.recordDecision(callerOf(client), operation, type, name, isAllowed)
    },
    hasExclusions: (client, operation, type) =>
      this.#options.security.aclAuthorizer?.hasExclusions(callerOf(client), operation, type) ?? false,
    hasDenyRule: (client, { operation, type, name }) =>
      this.#options.security.aclAuthorizer?.hasDenyRule(callerOf(client), operation, type, name) ?? false,
    credentialIdOf: ({ apiKeyHash, credential }) =>
      apiKeyHash ?? (credential && hashOfSecret(credential.keys)),
    hasCredential: (user, id) => {
      const { tables } = this.#options.security
      return (
        tables.entries('api-key').has(id) ||
        id === hashOfSecret(serializeUserKeys(tables.entries('user').get(user)))
      )
    },
  }

  /** Returns why an owner lacks one of the permissions, or null. Unlike `denialOf`, it ignores `fence.required`. */
  check(owner: Owner | undefined, permissions: readonly Permission[]): string | null {
    const authorizer = this.#authorizer
    if (authorizer === null || permissions.length === 0) return null
    if (this.#currentUntilMs === null) return STALE_ACLS_REASON
    const { metadata, security } = this.#options
    if (owner?.accountId !== undefined && security.accounts.idOf(owner.name) !== owner.accountId)
      return `the owner, user ${owner.name}, was deleted`
    const caller = callerOf(owner)
    const hasTopic = (name: string): boolean => metadata.image.topics.has(name)
    const missing = findMissingServicePermission(
      permissions,
      hasTopic,
      createPermissionCheck(authorizer, caller),
    )
    return missing === null
      ? null
      : `the owner lacks a permission: ${permissionDeniedMessage(caller, missing)}`
  }

  async #confirmAclsCurrent(): Promise<void> {
    const { environment, metadata } = this.#options
    const startMs = environment.monotonicMs()
    const isCurrent = await metadata.barrier.pass()
    this.#confirmDelayMs = isCurrent ? CONFIRM_INTERVAL_MS : RETRY_MS
    if (!isCurrent || this.#confirmations.isClosed) return
    if (this.#currentUntilMs === null) this.#version++
    this.#currentUntilMs = startMs + STALE_MS_MAX
  }
}

/** Returns the caller whose permissions an owner has. */
export function callerOf(owner: Owner | undefined): Caller {
  if (owner === undefined) return { principal: ANONYMOUS, clientHost: '' }
  const { name, scope, clientHost } = owner
  return { principal: { name, scope: scope === undefined ? null : createApiKeyScope(scope) }, clientHost }
}

/**
 * Reduces an API key's scope to one rule per granted permission. A scope can have thousands of rules, and
 * every webhook or other background job stores its own copy.
 */
function rulesGranting(scope: ApiKeyScope, permissions: readonly Permission[]): readonly ScopeRule[] {
  const granted = permissions.filter(({ operation, type, name }) => scope.includes(operation, type, name))
  return granted.map(({ operation, type, name }) => ({ operation, type, name, pattern: 'literal' }))
}

import {
  ANONYMOUS,
  type Authorizer,
  type Caller,
  CLUSTER_NAME,
  type Principal,
  type Scope,
} from '../../base/access.ts'
import type { Environment, Timer } from '../../base/environment.ts'
import type { Owner, ScopeRule } from '../../base/owner.ts'
import { lackText, type Right, rightsOf } from '../../base/rights.ts'
import { fencedTargetError, missingRight } from '../../base/service-rights.ts'
import type { DenialOf } from '../../machine/system/service-access.ts'
import type { AccessStore } from '../../security/access-store.ts'
import { scopeOf } from '../../security/api-keys/key-scope.ts'
import { accountIdOf } from '../../security/users/keys-text.ts'
import type { UserAccounts } from '../../security/users/user-accounts.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { requiresFence } from '../options/topic-config.ts'

/** The interval at which a broker confirms with the controller that it has the current ACLs. */
const CONFIRM_MS = 5_000
const RETRY_MS = 250
/** Services pause if the last confirmation is older. This bounds how long a cut-off broker can use a revoked permission. */
const STALE_MS_MAX = 30_000
const UNCONFIRMED = 'the broker cannot confirm with the controller that its ACLs are current'
/** Matches no account. For a request whose credential ended while it was in progress, as when its user is deleted. */
const ENDED_ACCOUNT = 'ended'
const CREATE_ON_CLUSTER: Right = { operation: 'create', type: 'cluster', name: CLUSTER_NAME }

interface OwnersOptions {
  readonly security: {
    /** Null if the broker has no authorizer. */
    readonly authorizer: Authorizer | null
    readonly accounts: Pick<UserAccounts, 'idOf'>
    readonly tables: Pick<AccessStore, 'subscribe'>
  }
  readonly metadata: Pick<MetadataNode, 'image' | 'subscribe'> & {
    readonly barrier: Pick<MetadataNode['barrier'], 'pass'>
  }
  readonly environment: Environment
}

interface CachedDenial {
  readonly version: number
  readonly owner: Owner | undefined
  readonly rightsOf: unknown
  readonly denial: string | null
}

/** Turns callers into owners, and checks the current permissions of owners (ADR 45). */
export class Owners {
  readonly #options: OwnersOptions
  /** Does not write to the audit log: a paused definition is checked again and again. */
  readonly #authorizer: Authorizer | null
  readonly #denials = new WeakMap<object, CachedDenial>()
  /** The names of the topics that have `fence.required`. */
  readonly #fenced = new Set<string>()
  #canPause: boolean
  #onCanPause: (() => void) | null = null
  #version = 0
  /** Until when the ACLs count as current, on the monotonic clock. Null: they do not. */
  #currentUntilMs: number | null = null
  #timer: Timer | null = null
  #isClosed = false

  constructor(options: OwnersOptions) {
    const { authorizer, tables } = options.security
    this.#options = options
    this.#authorizer = authorizer?.silent ?? authorizer
    this.#canPause = authorizer !== null
    this.#findFenced()
    options.metadata.subscribe((change) => {
      const { kind } = change
      if (kind === 'topic-created' || kind === 'topic-deleted' || kind === 'snapshot-loaded') this.#version++
      if (kind === 'snapshot-loaded') this.#findFenced()
      else if ('topic' in change) this.#updateFenced(change.topic.name)
    })
    if (authorizer === null) return
    tables.subscribe((table) => {
      if (table === 'rules' || table === 'role' || table === 'user') this.#version++
    })
    void this.#confirm()
  }

  #findFenced(): void {
    for (const name of [...this.#fenced, ...this.#options.metadata.image.topics.keys()])
      this.#updateFenced(name)
  }

  #updateFenced(name: string): void {
    const topic = this.#options.metadata.image.topics.get(name)
    const isFenced = topic !== undefined && requiresFence(topic.configs)
    if (isFenced === this.#fenced.has(name)) return
    if (isFenced) this.#fenced.add(name)
    else this.#fenced.delete(name)
    this.#version++
    if (this.#canPause) return
    this.#canPause = true
    this.#onCanPause?.()
  }

  /** Whether the broker has an authorizer, or has seen a topic with `fence.required`. If not, no definition is paused. */
  get canPause(): boolean {
    return this.#canPause
  }

  /** Calls `listener` once, as soon as `canPause` is true. There is only one listener. */
  whenCanPause(listener: () => void): void {
    if (this.#canPause) listener()
    else this.#onCanPause = listener
  }

  /** See `fencedTargetError`. */
  fencedTargetError(rights: readonly Right[]): string | null {
    return this.#fenced.size === 0 ? null : fencedTargetError(rights, (name) => this.#fenced.has(name))
  }

  /** Whether the broker has an authorizer. */
  get isEnforced(): boolean {
    return this.#authorizer !== null
  }

  /** Changes whenever the result of a check may have changed. */
  get version(): number {
    if (this.#currentUntilMs !== null && this.#options.environment.monotonicMs() > this.#currentUntilMs) {
      this.#currentUntilMs = null
      this.#version++
    }
    return this.#version
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  /** Returns the owner of a definition that a client saves. Of an API key's scope, it keeps the rules that grant `rights`. */
  ownerOf({ principal, clientHost }: Caller, rights: readonly Right[] = []): Owner | undefined {
    if (principal === ANONYMOUS && !this.isEnforced) return undefined
    const { name, scope } = principal
    const accountId = this.#accountIdOf(principal)
    return {
      name,
      clientHost,
      ...(scope === null ? {} : { scope: rulesGranting(scope, [...rights, CREATE_ON_CLUSTER]) }),
      ...(accountId === null ? {} : { accountId }),
    }
  }

  #accountIdOf({ name, credential, isOver }: Principal): string | null {
    if (credential !== undefined) return accountIdOf(credential.keys)
    return isOver?.() ? ENDED_ACCOUNT : this.#options.security.accounts.idOf(name)
  }

  /** See `DenialOf`. */
  readonly denialOf: DenialOf = (owner, definition, rightsOf) => {
    if (!this.#canPause) return null
    const { version } = this
    const cached = this.#denials.get(definition)
    if (cached?.version === version && cached.owner === owner && cached.rightsOf === rightsOf)
      return cached.denial
    const rights = rightsOf(definition)
    const denial = this.#check(this.#authorizer, owner, rights) ?? this.fencedTargetError(rights)
    this.#denials.set(definition, { version, owner, rightsOf, denial })
    return denial
  }

  #check(authorizer: Authorizer | null, owner: Owner | undefined, rights: readonly Right[]): string | null {
    if (authorizer === null || rights.length === 0) return null
    if (this.#currentUntilMs === null) return UNCONFIRMED
    const { metadata, security } = this.#options
    if (owner?.accountId !== undefined && security.accounts.idOf(owner.name) !== owner.accountId)
      return `the owner, user ${owner.name}, was deleted`
    const caller = callerOf(owner)
    const hasTopic = (name: string): boolean => metadata.image.topics.has(name)
    const missing = missingRight(rights, hasTopic, rightsOf(authorizer, caller))
    return missing === null ? null : `the owner lacks a permission: ${lackText(caller, missing)}`
  }

  async #confirm(): Promise<void> {
    const { environment, metadata } = this.#options
    const startMs = environment.monotonicMs()
    const isCurrent = await metadata.barrier.pass()
    if (this.#isClosed) return
    if (isCurrent) {
      if (this.#currentUntilMs === null) this.#version++
      this.#currentUntilMs = startMs + STALE_MS_MAX
    }
    this.#timer = environment.setTimer(isCurrent ? CONFIRM_MS : RETRY_MS, () => void this.#confirm())
  }
}

function callerOf(owner: Owner | undefined): Caller {
  if (owner === undefined) return { principal: ANONYMOUS, clientHost: '' }
  const { name, scope, clientHost } = owner
  return { principal: { name, scope: scope === undefined ? null : scopeOf(scope) }, clientHost }
}

/** A scope can have thousands of rules, and every definition stores its own copy. One rule per permission is enough. */
function rulesGranting(scope: Scope, rights: readonly Right[]): readonly ScopeRule[] {
  const granted = rights.filter(({ operation, type, name }) => scope.includes(operation, type, name))
  return granted.map(({ operation, type, name }) => ({ operation, type, name, pattern: 'literal' }))
}

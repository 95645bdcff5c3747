import { isSameJson } from '../../../../base/collections.ts'
import type { MemoryPool } from '../../../../base/memory-pool.ts'
import { validateVersionCondition } from '../../../../endpoint/version-condition.ts'
import {
  replyWith,
  type ServiceContext,
  type ServiceDecision,
} from '../../../../state-machine/service/service-machine.ts'
import type { CounterEvent } from '../counter-event.ts'
import { expiryTimer } from '../expiration/idle-expiry.ts'
import type { NamespaceState, Namespaces } from '../namespace-state.ts'
import { type ActiveSettings, activateSettings, expiryDenial } from './namespace-settings.ts'
import type {
  ExpireIdleCommand,
  SettingsCommand,
  SettingsReply,
  SettingsSnapshot,
  SettingsSnapshotCommand,
  SettingsSnapshotReply,
} from './settings-command.ts'

type Decision = ServiceDecision<
  ExpireIdleCommand,
  CounterEvent,
  { readonly settings: SettingsReply | SettingsSnapshotReply }
>
type ConfiguredEvent = Extract<CounterEvent, { kind: 'configured' }>

/** The estimated memory of a counter namespace's settings and its expiry timer. */
const SETTINGS_BYTES = 1_000

/** The maximum number of namespaces whose settings one command copies from a snapshot. */
const ADOPTED_MAX = 500

/**
 * Manages one partition's copy of the counter namespace settings. The first partition orders all changes, and
 * the other partitions adopt them.
 */
export class CounterSettingsStore {
  /** Called for each `configure` command that this partition handles. */
  onConfigured: () => void = () => {}
  /** The namespaces that have settings. */
  readonly #names = new Set<string>()
  readonly #namespaces: Namespaces
  readonly #memory: MemoryPool
  /** The revision of the latest settings change. */
  #revision = 0
  /** New revisions exceed this, so that no ETag from before a restore is repeated. */
  readonly #revisionFloor: number
  /**
   * The latest event that deleted a namespace's settings. Its revision keeps a delayed, older command from
   * restoring them.
   */
  #lastDeletion: ConfiguredEvent | null = null

  constructor(namespaces: Namespaces, memory: MemoryPool, revisionFloor: number) {
    this.#revisionFloor = revisionFloor
    this.#memory = memory
    this.#namespaces = namespaces
  }

  decide(command: SettingsCommand, requestId: number, context: ServiceContext): Decision {
    const { namespace } = command
    const before = this.#namespaces.get(namespace)?.settings ?? null
    const reply = (settings: SettingsReply): Decision => replyWith(requestId, { settings })
    if (command.kind === 'settings') {
      const denial = before && expiryDenial(namespace, before, context.denialOf)
      return reply({ before, revision: before?.revision ?? 0, ...(denial !== null && { denial }) })
    }
    const { config, owner } = command
    if (command.kind === 'configure') this.onConfigured()
    const currentRevision = before?.revision ?? this.#lastDeletion?.revision ?? 0
    if (command.kind === 'adopt' && command.revision <= currentRevision && !command.isCurrent)
      return reply({ before, revision: currentRevision })
    if (command.kind === 'configure') {
      const error = preconditionError(command, before)
      if (error !== null) return reply({ versionConflict: error })
      const isNew = config !== null && (before === null || before.owner?.name !== command.owner?.name)
      const limitExceeded = isNew ? this.#memory.of(command.owner?.name).rejection(SETTINGS_BYTES) : null
      if (limitExceeded !== null) return reply({ limitExceeded })
    }
    const revision =
      command.kind === 'adopt' ? command.revision : Math.max(this.#revision, this.#revisionFloor) + 1
    const nowS = Math.floor(context.wallMs / 1_000)
    const ttlSinceS = before !== null && before.config.ttl === config?.ttl ? before.ttlSinceS : nowS
    const settings = activateSettings({ config, revision, ttlSinceS })
    return {
      events: [{ kind: 'configured', namespace, revision, config, ttlSinceS, ...(owner && { owner }) }],
      replies: reply({ before, revision }).replies!,
      // Keep the timer if the TTL is unchanged. Otherwise a client that regularly re-applies the settings
      // could postpone the scan forever.
      timers: settings?.ttlS === before?.ttlS ? [] : [expiryTimer(namespace, settings?.ttlS ?? null)],
    }
  }

  /** The revision of the latest settings change applied on this partition. */
  get revision(): number {
    return this.#revision
  }

  decideSnapshot(command: SettingsSnapshotCommand, requestId: number, context: ServiceContext): Decision {
    const replies = (settings: SettingsSnapshotReply) => [{ requestId, reply: { settings } }]
    if (command.kind === 'snapshot-settings') {
      const namespaces = Array.from(this.#names, (namespace) => {
        const { config, revision, owner } = this.#namespaces.get(namespace)!.settings!
        return { namespace, config, revision, owner }
      })
      return { events: [], replies: replies({ snapshot: { revision: this.#revision, namespaces } }) }
    }
    const changes = this.#differences(command.snapshot)
    const decisions = changes.slice(0, ADOPTED_MAX).map((change) => this.decide(change, requestId, context))
    return {
      events: decisions.flatMap(({ events }) => events),
      timers: decisions.flatMap(({ timers = [] }) => timers),
      replies: replies({ isAdopted: changes.length <= ADOPTED_MAX }),
    }
  }

  /** Returns the commands that make this partition's settings equal to a snapshot. */
  #differences({ revision, namespaces }: SettingsSnapshot): SettingsCommand[] {
    // Ignore a stale snapshot. The newer change on this partition will be followed by its own snapshot.
    if (revision < this.#revision) return []
    const changes: SettingsCommand[] = []
    const deleted = new Set(this.#names)
    for (const entry of namespaces) {
      deleted.delete(entry.namespace)
      if (this.#namespaces.get(entry.namespace)?.settings?.revision !== entry.revision)
        changes.push({ kind: 'adopt', ...entry, isCurrent: true })
    }
    // Deleting the empty name records the revision, so that a late command cannot bring back deleted
    // settings.
    for (const namespace of [...deleted, ''])
      changes.push({ kind: 'adopt', namespace, config: null, revision })
    return changes
  }

  /**
   * Applies a settings event unless the namespace has a newer revision. Checkpoints can replay these events
   * out of order.
   */
  apply(event: ConfiguredEvent, stored: NamespaceState): void {
    const { revision, config } = event
    this.#revision = Math.max(this.#revision, revision)
    if (config === null && revision > (this.#lastDeletion?.revision ?? 0)) this.#lastDeletion = event
    if (revision < (stored.settings?.revision ?? 0)) return
    if (stored.settings !== null) this.#memory.of(stored.settings.owner?.name).add(-SETTINGS_BYTES)
    if (config !== null) this.#memory.of(event.owner?.name).add(SETTINGS_BYTES)
    stored.settings = activateSettings(event)
    if (config === null) this.#names.delete(event.namespace)
    else this.#names.add(event.namespace)
  }

  /** Yields the checkpoint event that restores a namespace's settings. */
  *checkpoint(namespace: string, { settings }: NamespaceState): Generator<CounterEvent, void, undefined> {
    if (settings === null) return
    const { ttlS: _ttlS, owner, ...record } = settings
    yield { kind: 'configured', namespace, ...record, ...(owner && { owner }) }
  }

  /** Yields the checkpoint event that preserves the latest deletion of namespace settings. */
  *checkpointDeleted(): Generator<CounterEvent, void, undefined> {
    if (this.#lastDeletion !== null) yield this.#lastDeletion
  }
}

/**
 * Returns an error message if the version precondition of a settings change fails, otherwise null. Resending
 * identical settings skips the If-Match check, so that a client can retry a change that reached only some
 * partitions.
 */
function preconditionError(
  { condition = {}, config }: Extract<SettingsCommand, { kind: 'configure' }>,
  before: ActiveSettings | null,
): string | null {
  const isRetry = isSameJson(config, before?.config ?? null)
  if (isRetry && condition.noneMatch === undefined) return null
  return validateVersionCondition(condition, before?.revision ?? null)
}

import { versionFault } from '../../../base/version-condition.ts'
import type { MemoryPool } from '../../../machine/system/memory-account.ts'
import type { SystemDecision, SystemNow } from '../../../machine/system/system-machine.ts'
import type { CounterEvent } from '../counter-event.ts'
import type { Namespace } from '../namespace.ts'
import { expiryTimer } from './expiry.ts'
import { expiryDenial, HeldSettings } from './settings.ts'
import type {
  ExpireCommand,
  SettingsCommand,
  SettingsReply,
  SettingsSnapshot,
  SnapshotCommand,
  SnapshotReply,
} from './settings-command.ts'

type Decision = SystemDecision<
  ExpireCommand,
  CounterEvent,
  { readonly settings: SettingsReply | SnapshotReply }
>
type Configured = Extract<CounterEvent, { kind: 'configured' }>

/** The memory of a namespace's settings and its expiry timer. */
const SETTINGS_BYTES = 1_000

/** The most namespaces that one command adopts from a snapshot. */
const ADOPTED_MAX = 500

/** The settings of the namespaces that one machine has counters of. */
export class SettingsKeeper {
  /** Called for each change that this machine decides. */
  onConfigured: () => void = () => {}
  /** The namespaces that have settings. */
  readonly #names = new Set<string>()
  readonly #namespaces: Pick<ReadonlyMap<string, Namespace>, 'get'>
  readonly #memory: MemoryPool
  /** The number of the last change. */
  #revision = 0
  /** The last namespace that has lost its settings: what was given before that is not to come back late. */
  #cleared: Configured | null = null

  constructor(namespaces: Pick<ReadonlyMap<string, Namespace>, 'get'>, memory: MemoryPool) {
    this.#memory = memory
    this.#namespaces = namespaces
  }

  decide(command: SettingsCommand, ticket: number, now: SystemNow): Decision {
    const { namespace } = command
    const before = this.#namespaces.get(namespace)?.settings ?? null
    const reply = (reply: SettingsReply): Decision => ({
      events: [],
      replies: [{ ticket, reply: { settings: reply } }],
    })
    if (command.kind === 'settings') {
      const denial = before && expiryDenial(namespace, before, now.denialOf)
      return reply({ before, revision: before?.revision ?? 0, ...(denial !== null && { denial }) })
    }
    const { given, owner } = command
    if (command.kind === 'configure') this.onConfigured()
    const known = before?.revision ?? this.#cleared?.revision ?? 0
    if (command.kind === 'adopt' && command.revision <= known && !command.isCurrent)
      return reply({ before, revision: known })
    if (command.kind === 'configure') {
      const fault = faultOf(command, before)
      if (fault !== null) return reply({ changed: fault })
      const isNew = given !== null && (before === null || before.owner?.name !== command.owner?.name)
      const tooMany = isNew ? this.#memory.of(command.owner?.name).rejection(SETTINGS_BYTES) : null
      if (tooMany !== null) return reply({ tooMany })
    }
    const revision = command.kind === 'adopt' ? command.revision : this.#revision + 1
    const nowS = Math.floor(now.wallMs / 1_000)
    const since = {
      ttlSinceS: before !== null && before.given.ttl === given?.ttl ? before.ttlSinceS : nowS,
      historyRevision: before !== null && before.historyS !== null ? before.historyRevision : revision,
    }
    const held = given === null ? null : new HeldSettings(given, { revision, ...since })
    return {
      events: [{ kind: 'configured', namespace, revision, given, ...since, ...(owner && { owner }) }],
      replies: reply({ before, revision }).replies!,
      // Who sets the same again every day would else put off for ever what is to be looked at less often.
      timers: held?.ttlS === before?.ttlS ? [] : [expiryTimer(namespace, held?.ttlS ?? null)],
    }
  }

  /** The number of the newest change that this machine knows. */
  get revision(): number {
    return this.#revision
  }

  decideSnapshot(command: SnapshotCommand, ticket: number, now: SystemNow): Decision {
    const replies = (settings: SnapshotReply) => [{ ticket, reply: { settings } }]
    if (command.kind === 'snapshot-settings') {
      const namespaces = Array.from(this.#names, (namespace) => {
        const { given, revision, owner } = this.#namespaces.get(namespace)!.settings!
        return { namespace, given, revision, owner }
      })
      return { events: [], replies: replies({ snapshot: { revision: this.#revision, namespaces } }) }
    }
    const changes = this.#differences(command.snapshot)
    const decisions = changes.slice(0, ADOPTED_MAX).map((change) => this.decide(change, ticket, now))
    return {
      events: decisions.flatMap(({ events }) => events),
      timers: decisions.flatMap(({ timers = [] }) => timers),
      replies: replies({ isAdopted: changes.length <= ADOPTED_MAX }),
    }
  }

  /** Returns the commands that make this machine's settings equal to a snapshot. */
  #differences({ revision, namespaces }: SettingsSnapshot): SettingsCommand[] {
    // The newer change that this machine knows is followed by a snapshot of its own.
    if (revision < this.#revision) return []
    const changes: SettingsCommand[] = []
    const deleted = new Set(this.#names)
    for (const entry of namespaces) {
      deleted.delete(entry.namespace)
      if (this.#namespaces.get(entry.namespace)?.settings?.revision !== entry.revision)
        changes.push({ kind: 'adopt', ...entry, isCurrent: true })
    }
    // Deleting the empty name records the revision, so that a late command cannot bring back deleted settings.
    for (const namespace of [...deleted, ''])
      changes.push({ kind: 'adopt', namespace, given: null, revision })
    return changes
  }

  /** The older of two settings never takes the place of the newer: a checkpoint says them again in an order of its own. */
  apply(event: Configured, known: Namespace): void {
    const { revision, given } = event
    this.#revision = Math.max(this.#revision, revision)
    if (given === null && revision > (this.#cleared?.revision ?? 0)) this.#cleared = event
    if (revision < (known.settings?.revision ?? 0)) return
    if (known.settings !== null) this.#memory.of(known.settings.owner?.name).add(-SETTINGS_BYTES)
    if (given !== null) this.#memory.of(event.owner?.name).add(SETTINGS_BYTES)
    known.settings = given === null ? null : new HeldSettings(given, event)
    if (given === null) this.#names.delete(event.namespace)
    else this.#names.add(event.namespace)
  }

  /** Says the settings of a namespace, for a checkpoint. */
  *said(namespace: string, { settings }: Namespace): Generator<CounterEvent, void, undefined> {
    if (settings === null) return
    const { given, revision, ttlSinceS, historyRevision, owner } = settings
    yield {
      kind: 'configured',
      namespace,
      revision,
      given,
      ttlSinceS,
      historyRevision,
      ...(owner && { owner }),
    }
  }

  /** Says what is known beside the namespaces that there are, for a checkpoint. */
  *saidOfGone(): Generator<CounterEvent, void, undefined> {
    if (this.#cleared !== null) yield this.#cleared
  }
}

/** The reason why settings may not be changed; null: they may. Who sends a change again, since not all machines had it, may do so. */
function faultOf(
  { condition = {}, given }: Extract<SettingsCommand, { kind: 'configure' }>,
  before: HeldSettings | null,
): string | null {
  const isAgain = JSON.stringify(given) === JSON.stringify(before?.given ?? null)
  if (isAgain && condition.noneMatch === undefined) return null
  return versionFault(condition, before?.revision ?? null)
}

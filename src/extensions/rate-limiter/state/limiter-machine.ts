import { getOrCreate } from '../../../base/collections.ts'
import { MemoryPool } from '../../../base/memory-pool.ts'
import type { PageRequest } from '../../../base/page-collector.ts'
import type { StoredRow } from '../../../base/rate/keyed-limit.ts'
import { SteadyClock } from '../../../base/rate/steady-clock.ts'
import { type VersionCondition, validateVersionCondition } from '../../../endpoint/version-condition.ts'
import { ambiguousZoneWarning, CAPACITY_WARNING_USAGE } from '../../../model/broker/health-report.ts'
import type { Owner } from '../../../model/security/owner.ts'
import type { DefinitionStatus, DenialChecks } from '../../../state-machine/service/service-access.ts'
import {
  replyWith,
  type ServiceContext,
  type ServiceDecision,
  type ServiceMachine,
  type Shard,
  type StatusCapability,
  timerOnly,
} from '../../../state-machine/service/service-machine.ts'
import type { ServiceSample } from '../../../state-machine/service/status/service-metric.ts'
import { SortedStateMap } from '../../../state-machine/sorted-state-map.ts'
import type { TimerChange } from '../../../state-machine/state-machine.ts'
import { StateMap } from '../../../state-machine/state-map.ts'
import type { CheckResult } from '../checks/evaluate-check.ts'
import type { LimitCheck } from '../checks/limit-check.ts'
import { ImportedLimits } from '../envoy/imported-limits.ts'
import type { LimitCounts } from '../http/schemas.ts'
import { LIMIT_METRICS } from '../metrics.ts'
import { validateRuleByKey } from '../rules/key-partitioning.ts'
import { type LimitRule, limitOwnerPermissions, ruleVersion } from '../rules/limit-rule.ts'
import { type CheckBatchProgress, continueCheckBatch, estimateRowBytes, UsedKeys } from './check-batch.ts'
import {
  type AdoptionReply,
  type DefinitionSnapshot,
  DomainPartitioning,
  type PartitioningEvent,
  type StoredDefinition,
} from './domain-partitioning.ts'
import { capacityWarning, DOMAIN_ALMOST_FULL, isWorthTrimming, trimSome } from './key-capacity.ts'
import { LeaderLimit, type LimitEventEmitter, type LimitRow } from './leader-limit-state.ts'
import { LimitEventBuffer } from './limit-event-buffer.ts'
import { LimitMemory } from './limit-memory.ts'
import {
  applyOverrideEvent,
  countOverrides,
  decideOverrideCommand,
  OVERRIDES_MAX,
  type OverrideCommand,
  type OverrideEvent,
  type OverrideReply,
  overrideDeletion,
  rejectRuleForOverrides,
} from './override-commands.ts'
import {
  canStoreThrottleUsage,
  evaluateThrottleChecks,
  THROTTLE_RULE,
  type ThrottleCheck,
  type ThrottleResult,
} from './throttle-check.ts'
import type { KeyTotals, TopKeyList } from './top-keys.ts'
import {
  syncedRuleOf,
  UsageSyncHandler,
  type UsageSyncRequest,
  type UsageSyncResponse,
} from './usage-sync.ts'

/** A command to the rate limiter's state machine, addressed to one domain (a namespace of limits). */
export type LimiterCommand = { readonly domain: string } & (
  | SetCommand
  | { readonly kind: 'delete'; readonly name: string; readonly condition?: VersionCondition }
  /** Returns the named limit, or all limits if `name` is null. */
  | { readonly kind: 'list'; readonly name: string | null }
  /** Lists the domains that are in the same partition as `domain`. */
  | { readonly kind: 'domains'; readonly page: PageRequest }
  | { readonly kind: 'top'; readonly name: string; readonly by: keyof KeyTotals }
  /** Returns all limits after one second. `requestId` is set on the timer command that sends the reply. */
  | { readonly kind: 'watch'; readonly requestId?: number }
  | OverrideCommand
  /** Sets whether the domain is partitioned by key. See `DomainPartitioning.decideSwitch`. */
  | { readonly kind: 'partition'; readonly isByKey: boolean; readonly copiedRevision: number }
  /** Reads the definitions in the home partition, for `adopt` in the other partitions. */
  | { readonly kind: 'snapshot'; readonly names: readonly string[] }
  | { readonly kind: 'adopt'; readonly snapshot: DefinitionSnapshot }
  /** Timer command that deletes expired overrides. */
  | { readonly kind: 'expire' }
  | CheckCommand
  | ThrottleCommand
  /** Reports usage from a broker that decides checks locally. */
  | ({ readonly kind: 'sync-usage' } & UsageSyncRequest)
  /** Timer command that persists changed usage. */
  | { readonly kind: 'flush' }
  /** Persists all changed usage before a graceful shutdown. It is never forwarded, and gets no reply. */
  | { readonly kind: 'flush-all' }
  /** Timer command that writes buffered events to the limits' `events` topics. */
  | { readonly kind: 'publish' }
)

interface SetCommand {
  readonly kind: 'set'
  readonly rule: LimitRule
  readonly owner?: Owner | undefined
  readonly condition?: VersionCondition
  /** Only reports whether the partition would accept the limit. */
  readonly isDryRun?: true
}

/** A batch of checks. */
interface CheckCommand {
  readonly kind: 'check'
  readonly checks: readonly LimitCheck[]
  /**
   * Set when a batch continues in a later event loop iteration: its results so far, request ID and keys to
   * persist.
   */
  readonly progress?: CheckBatchProgress
}

/** A batch of CL.THROTTLE checks, each of which carries its own limit parameters. */
interface ThrottleCommand {
  readonly kind: 'throttle'
  readonly checks: readonly ThrottleCheck[]
  /** The original request, if the command was deferred to create the limit that stores the usage. */
  readonly requestId?: number
}

/** An event in the rate limiter's log. Each event sets an absolute value, never a delta. */
export type LimiterEvent = LimitEvent | PartitioningEvent

type LimitEvent = { readonly domain: string; readonly name: string } & (
  | (StoredDefinition & {
      readonly kind: 'rule'
      /**
       * The time at which usage is converted to the new rule. If absent, usage that needs a conversion is
       * dropped.
       */
      readonly atMs?: number
      /**
       * The highest limit that a `concurrency` rate limit has had, so that lowering it drops no lease. Set in
       * checkpoints.
       */
      readonly slotCount?: number
    })
  | { readonly kind: 'deleted' }
  | OverrideEvent
  /** The usage of some keys at `atMs`, which earlier releases omit. For `bytes`, see `LimitMemory.restoredBytes`. */
  | {
      readonly kind: 'usage'
      readonly rows: readonly LimitRow[]
      readonly atMs?: number
      readonly bytes?: number
    }
)

/** A rate limit's definition, statistics and owner, as returned by the state machine. */
export interface LimitState {
  readonly rule: LimitRule
  readonly counts: LimitCounts
  readonly owner?: Owner | undefined
  /** The authorization failure that stops the limit from writing to its events topic, if any. */
  readonly denial?: string | undefined
}

/** `isByKey` is set in the replies to checks and reads if the domain is partitioned by key. */
export type LimiterReply = { readonly isByKey?: boolean } /**
 * Reply to `set`, `delete`, `list` and `watch`: the selected limits before the command. Empty if `set`
 * created the limit.
 */ & (
  | { readonly limits: readonly LimitState[] }
  /** Reply to `check`. `nowMs` is the time of evaluation. */
  | { readonly results: readonly CheckResult[]; readonly nowMs: number }
  | { readonly snapshot: DefinitionSnapshot }
  | AdoptionReply
  /** Reply to `partition` if the domain has limits. */
  | { readonly notEmpty: string }
  | { readonly domains: readonly string[] }
  | { readonly capacityError: string }
  | OverrideReply
  /** Reply to `set` if the limit cannot be changed for a few seconds. */
  | { readonly busy: string }
  /** Reply to `throttle`: the results of a batch of Redis CL.THROTTLE rate limit checks. */
  | { readonly throttleResults: readonly ThrottleResult[] }
  | UsageSyncResponse
  /** Reply to `set` and `delete` if the version precondition failed. */
  | { readonly versionConflict: string }
  /** Reply to `top`: a rate limit's busiest keys, or null if the limit does not exist. */
  | { readonly top: TopKeyList | null }
)

type Limit = LeaderLimit<LimitMemory>
type Decision = ServiceDecision<LimiterCommand, LimiterEvent, LimiterReply>

/** Interval at which usage is persisted, which bounds the usage lost in a crash. */
const FLUSH_INTERVAL_MS = 1_000
/** The period that one record in a limit's events topic covers. */
const PUBLISH_INTERVAL_MS = 1_000
/** Interval between statistics updates for a watching client. */
const WATCH_INTERVAL_MS = 1_000
/** Delay before the next flush if the previous flush could not write all changed usage. */
const FLUSH_BACKLOG_DELAY_MS = 5
/**
 * Maximum bytes of changed rate limit usage that one flush persists, which keeps it to a few milliseconds of
 * work.
 */
const FLUSH_BYTES_MAX = 128 * 1024
const EVENT_BYTES_MAX = 64 * 1024
/**
 * Work units for visiting a key during a checkpoint, excluding its values. The checkpoint yields after
 * `CHUNK_WORK_MAX` units.
 */
const ROW_WORK = 16
const CHUNK_WORK_MAX = 32_000
/** Maximum limits per domain, because every descriptor is matched against all of them. */
const LIMITS_MAX = 1_000
/** Maximum overrides that one step deletes, which takes a few milliseconds. */
const EXPIRED_MAX = 200
/**
 * After a search for expired overrides, the next waits 1 ms for this many overrides and limits that were
 * examined. That keeps the searches to about 1% of the time.
 */
const SCANNED_PER_MS = 100
/** Maximum delay of the expiry timer, after which a step of the clock is noticed. */
const EXPIRY_DELAY_MS_MAX = 60_000

/**
 * State machine for the rate limits of the domains in one partition. Limit definitions are committed to the
 * log before the reply. Usage is counted in memory and persisted once per second, so checks do not wait for
 * the disk.
 */
export class LimiterMachine implements ServiceMachine<LimiterCommand, LimiterEvent, LimiterReply> {
  readonly status: StatusCapability = this
  readonly partitioning: DomainPartitioning
  readonly #domains = new SortedStateMap<StateMap<string, Limit>>()
  /** Index of the limits imported from Envoy, by domain. Rebuilt on the first check after a rule change. */
  readonly #imported = new Map<string, ImportedLimits>()
  readonly #memory: MemoryPool
  readonly #timeline: number
  readonly #clock = new SteadyClock()
  #nowMs = 0
  #isFlushScheduled = false
  readonly #eventBuffer = new LimitEventBuffer()
  #isPublishScheduled = false
  /** Round-robin position of the next limit to flush. */
  #flushCursor = 0
  #trimCursor = 0
  readonly #usageSync = new UsageSyncHandler()
  /**
   * Distinguishes this state machine instance from all others. With a domain's revision, it forms the version
   * of that domain's rules.
   */
  #instanceId: string | null = null
  /** The count of changes to rules and overrides. */
  #revision = 0
  /** The value of `#revision` at the latest change of each domain. */
  readonly #domainRevisions = new Map<string, number>()
  /** The monotonic time at which the expiry timer fires. */
  #expiryTimerMs = Number.POSITIVE_INFINITY

  constructor(
    memory = new MemoryPool(),
    shard: Shard = { partition: 0, partitionCount: 1 },
    revisionFloor = 0,
    timeline = 0,
  ) {
    this.#timeline = timeline
    this.#memory = memory
    this.partitioning = new DomainPartitioning(shard, memory, revisionFloor)
  }

  decide(command: LimiterCommand, requestId: number, context: ServiceContext): Decision {
    this.#nowMs = this.#clock.read(context.wallMs, context.monotonicMs)
    const { domain } = command
    const versionConflict = this.#checkVersion(command)
    if (versionConflict !== null) return replyWith(requestId, { versionConflict })
    switch (command.kind) {
      case 'check':
        return this.#check(domain, command, requestId, context)
      case 'throttle':
        return this.#throttle(domain, command, requestId, context)
      case 'sync-usage':
        return this.#syncUsage(command, requestId, context)
      case 'flush':
        return this.#flushUsage(FLUSH_BYTES_MAX)
      case 'flush-all':
        return this.#flushUsage(Number.POSITIVE_INFINITY)
      case 'publish':
        this.#isPublishScheduled = false
        return { events: [], effects: this.#eventBuffer.drain(context) }
      case 'list':
        return replyWith(requestId, this.#describeLimits(domain, command.name, context))
      case 'domains':
        return replyWith(requestId, { domains: this.#domains.page(command.page).map(([name]) => name) })
      case 'watch': {
        if (command.requestId !== undefined)
          return replyWith(command.requestId, this.#describeLimits(domain, null, context))
        const deferred = { ...command, requestId }
        return timerOnly({ key: `watch ${requestId}`, delayMs: WATCH_INTERVAL_MS, command: deferred })
      }
      case 'top':
        return replyWith(requestId, { top: this.#topKeys(domain, command), ...this.#byKeyField(domain) })
      case 'delete':
        return this.#delete(domain, command.name, requestId, context)
      case 'partition': {
        const { isByKey, copiedRevision } = command
        const outcome = this.partitioning.decideSwitch(
          domain,
          this.#limitsOf(domain),
          isByKey,
          copiedRevision,
          context.principal,
        )
        if (outcome !== null && !('kind' in outcome)) return replyWith(requestId, outcome)
        return replyWith(requestId, { limits: [] }, outcome === null ? [] : [outcome])
      }
      case 'snapshot':
        return replyWith(requestId, {
          snapshot: this.partitioning.snapshot(domain, this.#limitsOf(domain), command.names),
        })
      case 'adopt':
        return this.#adopt(domain, command.snapshot, requestId)
      case 'set':
        return this.#set(domain, command, requestId, context)
      case 'set-override':
      case 'delete-override':
      case 'list-overrides':
        return this.#decideOverride(domain, command, requestId, context)
      case 'expire':
        return this.#expireOverrides(context)
    }
  }

  #limitsOf(domain: string): StateMap<string, Limit> {
    return this.#domains.get(domain) ?? NO_LIMITS
  }

  #byKeyField(domain: string): { readonly isByKey?: true } {
    return this.partitioning.isByKey(domain, this.#limitsOf(domain)) ? { isByKey: true } : {}
  }

  #topKeys(domain: string, { name, by }: Extract<LimiterCommand, { kind: 'top' }>): TopKeyList | null {
    const limit = this.#limitsOf(domain).get(name)
    if (limit === undefined) return null
    const { periodMs, keys } = limit.topKeys.list(by, this.#nowMs)
    const overrideOf = (key: string) => limit.overrideOf(key)?.definition.limit
    return { periodMs, keys: keys.map((entry) => ({ ...entry, override: overrideOf(entry.key) })) }
  }

  #delete(domain: string, name: string, requestId: number, context: ServiceContext): Decision {
    const reply = this.#describeLimits(domain, name, context)
    if (reply.limits.length === 0) return replyWith(requestId, reply)
    const isCopied = reply.isByKey && this.partitioning.isHome(domain)
    const events = isCopied ? this.partitioning.recordChange(domain).events : []
    return replyWith(requestId, reply, [...events, { kind: 'deleted', domain, name }])
  }

  #set(
    domain: string,
    { rule, owner, isDryRun }: SetCommand,
    requestId: number,
    context: ServiceContext,
  ): Decision {
    const reply = this.#describeLimits(domain, rule.name, context)
    const invalid = reply.isByKey ? validateRuleByKey(domain, rule) : null
    const rejection = invalid === null ? this.#rejectRule(domain, rule, owner) : { invalid }
    if (rejection !== null || isDryRun) return replyWith(requestId, rejection ?? reply)
    const change = reply.isByKey ? this.partitioning.recordChange(domain) : null
    const secret = this.#limitsOf(domain).get(rule.name)?.secret ?? context.random()
    const { events, timers } = this.#save(domain, [{ rule, owner, secret, revision: change?.revision }])
    return { events: [...(change?.events ?? []), ...events], replies: [{ requestId, reply }], timers }
  }

  #rejectRule(domain: string, rule: LimitRule, owner: Owner | undefined): LimiterReply | null {
    const capacityError = this.#checkCapacity(domain, rule, owner)
    if (capacityError !== null) return { capacityError }
    const existing = this.#limitsOf(domain).get(rule.name)
    if (existing === undefined) return null
    const isBusy = existing.needsConversion(rule) && !existing.usage.canConvert
    return rejectRuleForOverrides(existing, rule) ?? (isBusy ? STILL_CONVERTING : null)
  }

  #save(domain: string, definitions: readonly StoredDefinition[]) {
    const limits = this.#limitsOf(domain)
    const events = definitions.map((definition): LimiterEvent => {
      const { name } = definition.rule
      return { kind: 'rule', domain, name, ...definition, ...(limits.has(name) && { atMs: this.#nowMs }) }
    })
    const needsConversion = definitions.some(({ rule }) => limits.get(rule.name)?.needsConversion(rule))
    return { events, timers: needsConversion ? this.#scheduleUsageTimers(domain) : [] }
  }

  /** Moves this partition's copies one step toward a snapshot: deletes limits, or else saves definitions. */
  #adopt(domain: string, snapshot: DefinitionSnapshot, requestId: number): Decision {
    const {
      obsolete,
      missing,
      events: adoption,
    } = this.partitioning.compare(domain, this.#limitsOf(domain), snapshot)
    if (adoption === null)
      return replyWith(requestId, { isComplete: obsolete.length + missing.length === 0, missing })
    const deletions = obsolete.map((name) => ({ kind: 'deleted', domain, name }) as const)
    const sent = snapshot.definitions.filter(
      ({ rule }) => obsolete.length === 0 && missing.includes(rule.name),
    )
    const rejections = sent.map(({ rule, owner }) => this.#rejectRule(domain, rule, owner))
    const { events, timers } = this.#save(
      domain,
      sent.filter((_, index) => rejections[index] === null),
    )
    const reply = rejections.find((rejection) => rejection !== null) ?? {
      isComplete: sent.length === missing.length,
      missing: missing.filter((name) => !sent.some(({ rule }) => rule.name === name)),
    }
    return { events: [...adoption, ...deletions, ...events], replies: [{ requestId, reply }], timers }
  }

  #decideOverride(
    domain: string,
    command: OverrideCommand,
    requestId: number,
    context: ServiceContext,
  ): Decision {
    const limits = this.#limitsOf(domain)
    const { reply, event } = decideOverrideCommand(limits, command, context.wallMs, this.#nowMs)
    const durationMs =
      event?.kind === 'override' && command.kind === 'set-override' ? command.durationMs : null
    return {
      events: event === undefined ? [] : [{ ...event, domain, name: command.name }],
      replies: [{ requestId, reply: { ...reply, ...this.#byKeyField(domain) } }],
      timers: durationMs === null ? [] : this.#scheduleExpiry(durationMs, context),
    }
  }

  /** Deletes expired overrides of the limit that has been due the longest, and schedules the next search. */
  #expireOverrides(context: ServiceContext): Decision {
    const { wallMs } = context
    const limits = this.#allLimits()
    const dueMsOf = ({ limit }: (typeof limits)[number]) =>
      limit.overrides?.nextExpiryMs ?? Number.POSITIVE_INFINITY
    const [first] = limits.filter((entry) => dueMsOf(entry) <= wallMs).sort((a, b) => dueMsOf(a) - dueMsOf(b))
    const { keys = [], scannedCount = 0 } = first?.limit.overrides?.findExpired(wallMs, EXPIRED_MAX) ?? {}
    const events = keys.map((key) => {
      const { domain, name, limit } = first!
      return { ...overrideDeletion(limit, key, this.#nowMs), domain, name }
    })
    const nextMs = limits.reduce((ms, entry) => Math.min(ms, dueMsOf(entry)), Number.POSITIVE_INFINITY)
    this.#expiryTimerMs = Number.POSITIVE_INFINITY
    if (nextMs === Number.POSITIVE_INFINITY) return { events }
    const delayMs = Math.max(nextMs - wallMs, (limits.length + scannedCount) / SCANNED_PER_MS)
    return { events, timers: this.#scheduleExpiry(delayMs, context) }
  }

  /** Returns the timer that searches for expired overrides within `ms`, unless it is already set. */
  #scheduleExpiry(ms: number, { monotonicMs }: ServiceContext): readonly TimerChange<LimiterCommand>[] {
    const delayMs = Math.ceil(Math.min(ms, EXPIRY_DELAY_MS_MAX))
    if (monotonicMs + delayMs >= this.#expiryTimerMs) return []
    this.#expiryTimerMs = monotonicMs + delayMs
    return [{ key: 'expire', delayMs, command: { kind: 'expire', domain: '' } }]
  }

  /**
   * Resumes converting the recorded usage of limits whose definition has changed, trimming, and expiring overrides. Also
   * reads the clock, because a checkpoint may start before the first command and must write the usage as of the
   * current time.
   */
  resume(context: ServiceContext): Decision {
    this.#nowMs = this.#clock.read(context.wallMs, context.monotonicMs)
    const hasWork = this.#allLimits().some(
      ({ limit }) => limit.usage.isConverting || isWorthTrimming(limit.usage),
    )
    const { events, timers = [] } = this.#expireOverrides(context)
    return { events, timers: hasWork ? [...timers, ...this.#scheduleUsageTimers('')] : timers }
  }

  /**
   * Returns an error message if saving the limit would exceed the domain's limit count or the memory quota,
   * otherwise null.
   */
  #checkCapacity(domain: string, rule: LimitRule, owner: Owner | undefined): string | null {
    const limits = this.#limitsOf(domain)
    const existing = limits.get(rule.name)?.memory
    const reason =
      existing === undefined && limits.size >= LIMITS_MAX
        ? `domain ${domain} has the maximum of ${LIMITS_MAX} rate limits`
        : (existing ?? new LimitMemory(this.#memory, domain, rule.name)).rejection(rule, owner)
    return reason === null ? null : `cannot save the rate limit: ${reason}: delete unused limits`
  }

  #checkVersion(command: LimiterCommand): string | null {
    if ((command.kind !== 'set' && command.kind !== 'delete') || command.condition === undefined) return null
    const name = command.kind === 'set' ? command.rule.name : command.name
    const limit = this.#domains.get(command.domain)?.get(name)
    return validateVersionCondition(command.condition, limit === undefined ? null : ruleVersion(limit.rule))
  }

  apply(event: LimiterEvent): void {
    if (event.kind === 'partitioning' || event.kind === 'adopted') this.partitioning.apply(event)
    else this.#applyToLimit(event)
  }

  #applyToLimit(event: LimitEvent): void {
    const { domain, name } = event
    const limits = this.#domains.get(domain)
    const limit = limits?.get(name)
    if (event.kind === 'rule' || (event.kind !== 'usage' && limit !== undefined))
      this.#domainRevisions.set(domain, ++this.#revision)
    if (event.kind === 'rule' || event.kind === 'deleted') this.#imported.delete(domain)
    switch (event.kind) {
      case 'override':
      case 'override-deleted':
        if (limit !== undefined) applyOverrideEvent(limit, event)
        return
      case 'usage':
        if (limit === undefined) return
        limit.memory.restoredBytes = event.bytes ?? 0
        for (const row of event.rows) limit.restore(row, event.atMs)
        limit.memory.restoredBytes = 0
        return
      case 'deleted':
        if (limit === undefined) return
        limit.memory.clear()
        limits!.delete(name)
        if (limits!.size > 0) return
        this.#domains.delete(domain)
        this.#domainRevisions.delete(domain)
        return
      case 'rule': {
        const { rule, secret, atMs, slotCount, revision = 0 } = event
        if (limit !== undefined && (atMs !== undefined || !limit.needsConversion(rule))) {
          limit.updateRule(rule, atMs ?? 0, slotCount)
          limit.owner = event.owner
          limit.revision = revision
          limit.memory.chargeDefinition(rule, event.owner)
          limit.memory.chargeOverrides(limit.overrides?.bytes ?? 0)
          return
        }
        limit?.memory.clear()
        const emit: LimitEventEmitter = (topic, key, outcome, count) =>
          this.#eventBuffer.add({ topic, owner: created.owner, domain, limit: name, key }, outcome, count)
        const memory = new LimitMemory(this.#memory, domain, name)
        memory.chargeDefinition(rule, event.owner)
        memory.isConverting = () => created.usage.isConverting
        const created = new LeaderLimit(rule, secret, memory, emit, this.#revision, slotCount)
        created.owner = event.owner
        created.revision = revision
        getOrCreate(this.#domains, domain, () => new StateMap()).set(name, created)
      }
    }
  }

  *checkpoint(): Generator<LimiterEvent | null, void, undefined> {
    yield* this.partitioning.checkpoint()
    for (const [domain, limits] of this.#domains.checkpointEntries())
      for (const [name, limit] of limits.checkpointEntries()) {
        const { rule, secret, slotCount, owner, revision } = limit
        yield {
          kind: 'rule',
          domain,
          name,
          rule,
          secret,
          ...(slotCount > 0 && { slotCount }),
          owner,
          revision,
        }
        // The limit may be deleted and recreated while the checkpoint is in progress.
        for (const rows of this.#usageChunks(limit, () => limits.get(name) === limit))
          yield rows === null
            ? null
            : { kind: 'usage', domain, name, rows, atMs: this.#nowMs, bytes: limit.memory.usedBytes }
        for (const [, override] of limit.overrides?.byKey.checkpointEntries() ?? []) {
          if (limits.get(name) !== limit) break
          yield {
            kind: 'override',
            domain,
            name,
            override: override.definition,
            cells: override.encode(this.#nowMs),
          }
        }
      }
  }

  /**
   * Yields a limit's usage in chunks, each read at a single point in time, while `isCurrent` returns true.
   * Yields null to allow a pause if a long scan has not filled a chunk.
   */
  *#usageChunks(
    { usage }: LeaderLimit,
    isCurrent: () => boolean,
  ): Generator<readonly StoredRow[] | null, void, undefined> {
    let rows: StoredRow[] = []
    let byteLength = 0
    let work = 0
    for (const row of usage.rows(() => this.#nowMs)) {
      if (!isCurrent()) return
      if (row !== null) {
        rows.push(row)
        byteLength += estimateRowBytes(row)
      }
      work += ROW_WORK + usage.width
      if (byteLength < EVENT_BYTES_MAX && work < CHUNK_WORK_MAX) continue
      if (rows.length > 0) yield rows
      if (byteLength < EVENT_BYTES_MAX) yield null
      rows = []
      byteLength = 0
      work = 0
    }
    if (rows.length > 0) yield rows
  }

  *statuses({ denialOf }: DenialChecks): Iterable<DefinitionStatus> {
    for (const [domain, limits] of this.#domains.entries())
      for (const [name, { owner, rule }] of this.partitioning.isHome(domain) ? limits.entries() : [])
        yield [`${domain}/${name}`, denialOf(owner, rule, () => limitOwnerPermissions(domain, rule))]
  }

  *healthWarnings(nowMs: number) {
    for (const { domain, limit } of this.#allLimits()) {
      if (this.partitioning.isHome(domain)) yield ambiguousZoneWarning('limit', domain, limit.rule.zone)
      yield capacityWarning(domain, limit.usage, nowMs)
    }
    for (const [name, limits] of this.#domains.entries()) {
      const usage = Math.max(limits.size / LIMITS_MAX, countOverrides(limits) / OVERRIDES_MAX)
      const isAlmostFull = usage >= CAPACITY_WARNING_USAGE && this.partitioning.isHome(name)
      yield isAlmostFull ? { condition: DOMAIN_ALMOST_FULL, name } : null
    }
  }

  *samples(metric: string): Generator<ServiceSample, void, undefined> {
    const { field } = LIMIT_METRICS.find(({ name }) => name === metric)!
    for (const [domain, limits] of this.#domains.entries())
      for (const [limit, { counts }] of limits.entries())
        yield { labels: { domain, limit }, value: counts[field] }
  }

  #describeLimits(domain: string, name: string | null, context: ServiceContext) {
    const limits = this.#limitsOf(domain)
    const selected = name === null ? Array.from(limits.entries(), ([, limit]) => limit) : [limits.get(name)]
    const existing = selected.filter((limit) => limit !== undefined)
    const states = existing.map(
      ({ rule, counts, owner }): LimitState => ({
        rule,
        counts,
        owner,
        denial: context.denialOf(owner, rule, () => limitOwnerPermissions(domain, rule)) ?? undefined,
      }),
    )
    return { limits: states, ...this.#byKeyField(domain) }
  }

  /**
   * Evaluates a batch of checks. A large batch is spread over several event loop iterations, so that it does
   * not stall other requests.
   */
  #check(domain: string, batch: CheckCommand, requestId: number, context: ServiceContext): Decision {
    const limits = this.#limitsOf(domain)
    const { checks } = batch
    const progress = batch.progress ?? {
      results: [],
      requestId,
      usedKeys: context.storesReply(requestId) ? new UsedKeys() : null,
      replaced: { names: new Set<string>(), checkCount: 0 },
    }
    const { results, requestId: batchRequestId, usedKeys } = progress
    const imported = this.#imported.get(domain) ?? ImportedLimits.of(limits)
    if (imported !== null) this.#imported.set(domain, imported)
    continueCheckBatch(
      limits,
      imported,
      this.partitioning.guardOf(domain, limits),
      checks,
      progress,
      this.#nowMs,
      this.#timeline,
    )
    const timers = this.#scheduleUsageTimers(domain)
    if (results.length === checks.length) {
      const usages = [...(usedKeys?.rows(limits, this.#nowMs) ?? [])]
      const nowMs = this.#nowMs
      const reply = { results, nowMs, isByKey: this.partitioning.isByKey(domain, limits) }
      // A retry must not get redirects again that are outdated by then.
      const isInterim = usedKeys !== null && results.every((result) => 'partition' in result)
      const events = usages.map((usage): LimiterEvent => ({ kind: 'usage', domain, ...usage, atMs: nowMs }))
      return { events, replies: [{ requestId: batchRequestId, reply, isVolatile: true, isInterim }], timers }
    }
    const command: LimiterCommand = { kind: 'check', domain, checks, progress }
    return {
      events: [],
      timers: [...timers, { key: `check ${batchRequestId}`, delayMs: 0, command, queue: domain }],
    }
  }

  /** Evaluates CL.THROTTLE checks. The first call creates the limit that stores their usage. */
  #throttle(
    domain: string,
    command: ThrottleCommand,
    currentRequestId: number,
    context: ServiceContext,
  ): Decision {
    const { checks, requestId = currentRequestId } = command
    const limit = this.#domains.get(domain)?.get(THROTTLE_RULE.name)
    if (limit === undefined || !canStoreThrottleUsage(limit)) {
      const capacityError = limit === undefined ? this.#checkCapacity(domain, THROTTLE_RULE, undefined) : null
      if (capacityError !== null) return replyWith(requestId, { capacityError })
      const rule = { kind: 'rule', rule: THROTTLE_RULE, secret: context.random() } as const
      return {
        events: [{ ...rule, domain, name: THROTTLE_RULE.name }],
        timers: [{ key: `throttle ${requestId}`, delayMs: 0, command: { ...command, domain, requestId } }],
      }
    }
    const throttleResults = evaluateThrottleChecks(limit, checks, this.#nowMs)
    const replies = [{ requestId, reply: { throttleResults }, isVolatile: true }]
    return { events: [], replies, timers: this.#scheduleUsageTimers(domain) }
  }

  #syncUsage(
    command: UsageSyncRequest & { readonly domain: string },
    requestId: number,
    context: ServiceContext,
  ): Decision {
    const { domain, version: knownVersion } = command
    const limits = this.#limitsOf(domain)
    const nowMs = this.#nowMs
    this.#instanceId ??= context.uniqueId()
    const version = `${this.#instanceId} ${this.#domainRevisions.get(domain) ?? 0}`
    const rules =
      version === knownVersion ? null : Array.from(limits.entries(), ([, limit]) => syncedRuleOf(limit))
    const [instanceId, revision] = knownVersion?.split(' ') ?? []
    // The rules that a broker received from an earlier leader are in the log, so accept all of its reports.
    const knownRevision = instanceId === this.#instanceId ? Number(revision) : Number.POSITIVE_INFINITY
    const keyResults = this.#usageSync.handle(limits, command, knownRevision, nowMs, context.random)
    const isByKey = this.partitioning.isByKey(domain, limits)
    return {
      events: [],
      replies: [{ requestId, reply: { nowMs, version, isByKey, rules, keyResults }, isVolatile: true }],
      timers: command.keys.length === 0 ? [] : this.#scheduleUsageTimers(domain),
    }
  }

  /** Returns the timers for flushing usage and publishing events, unless they are already set. */
  #scheduleUsageTimers(domain: string): readonly TimerChange<LimiterCommand>[] {
    const timers: TimerChange<LimiterCommand>[] = this.#isFlushScheduled
      ? []
      : [flushTimer(FLUSH_INTERVAL_MS)]
    this.#isFlushScheduled = true
    if (!this.#isPublishScheduled && !this.#eventBuffer.isEmpty) {
      this.#isPublishScheduled = true
      timers.push({ key: 'publish', delayMs: PUBLISH_INTERVAL_MS, command: { kind: 'publish', domain } })
    }
    return timers
  }

  /**
   * Persists the usage that changed since the last flush. If it exceeds `bytesMax`, another flush
   * follows shortly and starts at the next limit. Otherwise it frees the memory of some idle keys.
   */
  #flushUsage(bytesMax: number): Decision {
    const events: LimiterEvent[] = []
    const limits = this.#allLimits()
    const converting = limits.map(({ limit }) => limit.usage).filter((usage) => usage.isConverting)
    converting[this.#flushCursor % converting.length]?.convertBatch(this.#nowMs)
    let remainingBytes = bytesMax
    let isComplete = true
    for (let count = 0; count < limits.length && isComplete; count++) {
      const { domain, name, limit } = limits[this.#flushCursor++ % limits.length]!
      const rows: LimitRow[] = []
      isComplete = limit.takeChanged((row, width) => {
        rows.push(row)
        // Every value of the row is scanned, even if it is not written.
        remainingBytes -= estimateRowBytes(row) + width
        return remainingBytes > 0 ? 'more' : 'enough'
      }, this.#nowMs)
      if (rows.length > 0)
        events.push({ kind: 'usage', domain, name, rows, atMs: this.#nowMs, bytes: limit.memory.usedBytes })
    }
    this.#isFlushScheduled = !isComplete || converting.some((usage) => usage.isConverting)
    if (this.#isFlushScheduled) return { events, timers: [flushTimer(FLUSH_BACKLOG_DELAY_MS)] }
    const large = limits.map(({ limit }) => limit.usage).filter(isWorthTrimming)
    if (large.length === 0) return { events, timers: [] }
    trimSome(large[this.#trimCursor++ % large.length]!, this.#nowMs)
    this.#isFlushScheduled = true
    return { events, timers: [flushTimer(FLUSH_INTERVAL_MS)] }
  }

  #allLimits() {
    return [...this.#domains.entries()].flatMap(([domain, limits]) =>
      [...limits.entries()].map(([name, limit]) => ({ domain, name, limit })),
    )
  }
}

const STILL_CONVERTING = {
  busy: 'cannot change the rate limit yet: its recorded usage is still being converted after earlier changes',
}

const NO_LIMITS = new StateMap<string, Limit>()

function flushTimer(delayMs: number) {
  return { key: 'flush', delayMs, command: { kind: 'flush', domain: '' } } as const
}

import { isSameJson, sumBy } from '../../../base/collections.ts'
import { PageCollector } from '../../../base/page-collector.ts'
import { validateVersionCondition } from '../../../endpoint/version-condition.ts'
import { ambiguousZoneWarning, type ResourceWarning } from '../../../model/broker/health-report.ts'
import { RecentRedeliveries } from '../../../model/broker/redrive.ts'
import { isSameOwner } from '../../../model/security/owner.ts'
import type { PartitionMemory } from '../../../state-machine/service/memory-budget.ts'
import { type DeadLetter, routeDeadLetter } from '../../../state-machine/service/output-buffer/dead-letter.ts'
import { partitionKey } from '../../../state-machine/service/output-buffer/output-buffer.ts'
import {
  type DefinitionStatus,
  type DenialChecks,
  SERVICE_ACTOR,
} from '../../../state-machine/service/service-access.ts'
import {
  type Effect,
  type EffectRecord,
  NO_CHANGE,
  type OutputCapability,
  type PartitionId,
  type RetentionCapability,
  replyWith,
  type ServiceContext,
  type ServiceDecision,
  type ServiceMachine,
  type StatusCapability,
} from '../../../state-machine/service/service-machine.ts'
import type { ServiceSample } from '../../../state-machine/service/status/service-metric.ts'
import { WEBHOOK_ATTEMPTS_TOPIC } from '../attempts-topic.ts'
import { deadLetterOrigin, webhookDeadLetterTopic } from '../dead-letter-topic.ts'
import { subscribedTopics, TENANT_WEBHOOKS_MAX } from '../definition.ts'
import { hasRoundedFilter, ROUNDED_FILTER_CONDITION } from '../filter/rounded-filter.ts'
import { isUnscoped, UNSCOPED_CONDITION } from '../filter/tenant-scope.ts'
import { webhookDenialReason } from '../permissions.ts'
import { isStatusEventOf, statusEffect, statusTopicOf } from '../status-events.ts'
import { disabledRecord } from '../worker/attempt-record.ts'
import type {
  ProgressCommand,
  SigningSecret,
  StatusEvent,
  Webhook,
  WebhookChange,
  WebhookCommand,
  WebhookEvent,
  WebhookQuery,
  WebhookReply,
  WebhookStartOffset,
  WebhookState,
} from './commands.ts'
import type { CursorUpdate } from './delivery-cursor.ts'
import { undeliveredWarnings } from './health-warnings.ts'
import { planReplays, rememberDeadLetters } from './replays.ts'
import {
  applyUndeliveredChange,
  type UndeliveredChange,
  type UndeliveredRecords,
} from './undelivered-records.ts'
import {
  CURSOR_BYTES,
  isRestart,
  type StoredWebhook,
  UNFINISHED_DELIVERY_BYTES,
  WebhookStore,
  webhookBytes,
  webhookStatus,
} from './webhook-store.ts'

type Decision = ServiceDecision<WebhookCommand, WebhookEvent, WebhookReply>
type PutCommand = Extract<WebhookCommand, { kind: 'put' }>

/** A partition's page of the webhook list ends with the webhook that takes it past this size in memory. */
const PAGE_BYTES_MAX = 1024 * 1024
/** The feature level from which a webhook can have the pause reason `dead_letters_full`. */
const DEAD_LETTERS_FULL_LEVEL = 2
/** The maximum number of signing secrets that a webhook has at a time. */
const SECRETS_MAX = 5

/** The maximum number of partition replays in progress per webhook. */
const REPLAYS_MAX = 1_000
/** A tenant's replays and webhooks up to these sizes need no spare memory. */
const SMALL_REPLAY_RECORDS_MAX = 100
const SMALL_TENANT_BYTES_MAX = 25_000

/**
 * The state machine that stores one partition's webhooks and their delivery positions. `WebhookWorker` sends
 * the requests and commits the results here.
 */
export class WebhookMachine
  implements ServiceMachine<WebhookCommand, WebhookEvent, WebhookReply, WebhookQuery>
{
  readonly retention: RetentionCapability<WebhookEvent> = this
  readonly output: OutputCapability<WebhookCommand, WebhookEvent, WebhookReply> = this
  readonly status: StatusCapability = this
  readonly store: WebhookStore
  readonly #redelivered = new RecentRedeliveries()

  constructor(memory?: PartitionMemory, timeline = 0) {
    this.store = new WebhookStore(memory, timeline)
  }

  stopsDefinition({ kind }: WebhookCommand): boolean {
    return kind === 'pause' || kind === 'delete'
  }

  decide(command: WebhookCommand, requestId: number, context: ServiceContext): Decision {
    if (command.kind === 'progress') return this.#commitProgress(command, requestId, context)
    if (command.kind === 'create-link' || command.kind === 'revoke-links')
      return this.store.links.decide(command, requestId, context)
    const { replies = [], ...decision } = this.#decide(command, requestId, context)
    return {
      ...decision,
      replies: replies.map((item) => ({ ...item, reply: withDenials(item.reply, context) })),
    }
  }

  #decide(command: WebhookChange, requestId: number, context: ServiceContext): Decision {
    const stored = this.store.get(command.id)
    const tenant = stored?.webhook.definition.tenant
    if (stored !== undefined && command.asTenant !== undefined && command.asTenant !== tenant)
      return replyWith(requestId, { kind: 'unknown' })
    if ('condition' in command && command.condition !== undefined) {
      const error = validateVersionCondition(command.condition, stored?.webhook.version ?? null)
      if (error !== null) return replyWith(requestId, { kind: 'version-conflict', error })
    }
    if (command.kind === 'put') {
      // Another tenant must not inherit the pending deliveries and the history.
      if (stored !== undefined && command.definition.tenant !== tenant)
        return replyWith(requestId, { kind: 'tenant-changed' })
      const rejection = this.#tenantRejection(command, stored)
      return rejection === null
        ? this.#put(command, stored, requestId, context)
        : replyWith(requestId, rejection)
    }
    if (stored === undefined) return replyWith(requestId, { kind: 'unknown' })
    const { id } = command
    switch (command.kind) {
      case 'delete':
        return this.#replyWithWebhook(stored.webhook, requestId, [{ kind: 'deleted', id }])
      case 'pause':
        return this.#update(
          stored.webhook,
          { pause: { reason: 'paused', atMs: context.wallMs } },
          requestId,
          context,
        )
      case 'resume':
        return this.#update(stored.webhook, { pause: null, failingSinceMs: null }, requestId, context)
      case 'rotate': {
        const secrets = rotateSecrets(stored.webhook.secrets, command.secret, context.wallMs, command.graceMs)
        return this.#update(stored.webhook, { secrets }, requestId, context, [], command.secret)
      }
      case 'replay':
        return this.#replay(command, stored, requestId, context)
    }
  }

  /** Limits the number and size of the webhooks that a tenant saves in the portal. */
  #tenantRejection(command: PutCommand, stored: StoredWebhook | undefined): WebhookReply | null {
    if (command.asTenant === undefined) return null
    const names = [...this.store.namesOf(command.asTenant)]
    if (stored === undefined && names.length >= TENANT_WEBHOOKS_MAX) return { kind: 'too-many-for-tenant' }
    const addedBytes = webhookBytes(command) - (stored?.byteLength ?? 0)
    const bytes = addedBytes + sumBy(names, (name) => this.store.get(name)!.byteLength)
    const fits =
      addedBytes <= 0 || bytes <= SMALL_TENANT_BYTES_MAX || this.store.hasSpareMemory(command, bytes)
    return fits ? null : { kind: 'too-many', limit: 'the tenant has used its share of the memory' }
  }

  #replay(
    { id, replays, asTenant }: Extract<WebhookChange, { kind: 'replay' }>,
    stored: StoredWebhook,
    requestId: number,
    context: ServiceContext,
  ): Decision {
    const { added, dropped } = planReplays(this.store, stored, replays, this.#redelivered, () =>
      context.uniqueId(),
    )
    const offsetCount = sumBy(replays, (item) => item.offsets.length + item.endOffset - item.startOffset)
    // An empty `changed` event makes the worker pick up the new cursors, and end the receiver's pause.
    const restart: WebhookEvent = { kind: 'changed', id, change: {} }
    if (added.length + dropped.length === 0)
      return replyWith(requestId, { kind: 'replayed', offsetCount }, [restart])
    const listedCount = sumBy(added, ({ upserted }) => upserted.length)
    const bytes = CURSOR_BYTES * added.length + UNFINISHED_DELIVERY_BYTES * listedCount
    const isSmall = stored.replays.size === 0 && listedCount <= SMALL_REPLAY_RECORDS_MAX
    if (
      stored.replays.size + added.length - dropped.length > REPLAYS_MAX ||
      (asTenant !== undefined &&
        !isSmall &&
        !this.store.hasSpareMemory(stored.webhook, stored.cursorBytes + bytes))
    )
      return replyWith(requestId, { kind: 'too-many-replays' })
    const limit = this.store.memoryOf(stored.webhook).rejection(bytes)
    if (limit !== null) return replyWith(requestId, { kind: 'too-many', limit })
    const events = added.map((update): WebhookEvent => ({ kind: 'cursor-updated', update }))
    for (const cursor of dropped) events.push({ kind: 'cursor-dropped', id, cursor })
    return replyWith(requestId, { kind: 'replayed', offsetCount }, [...events, restart])
  }

  apply(event: WebhookEvent): void {
    this.store.apply(event)
    if (event.kind === 'cursor-updated') rememberDeadLetters(this.#redelivered, event.update)
  }

  checkpoint(): Iterator<WebhookEvent, void> {
    return this.store.checkpoint()
  }

  query(query: WebhookQuery, context: ServiceContext): WebhookReply {
    if (query.kind === 'links')
      return { kind: 'links', links: this.store.links.find(query.tenant, query.linkId, context) }
    return withDenials(this.#query(query), context)
  }

  *statuses({ denialOf }: DenialChecks): Iterable<DefinitionStatus> {
    for (const [id, { webhook }] of this.store.entries()) yield [id, webhookDenialReason(webhook, denialOf)]
  }

  /**
   * Returns whether a webhook has failing requests, was disabled automatically, or lacks a permission or
   * decryption key. Uses cached checks, because listing calls this for every webhook.
   */
  #isFailing({ id, pause, failingSinceMs }: Webhook): boolean {
    if (pause !== null) return pause.reason !== 'paused'
    return failingSinceMs !== null || this.store.denied.has(id) || this.store.undecryptable.has(id)
  }

  #query(query: Exclude<WebhookQuery, { kind: 'links' }>): WebhookReply {
    if (query.kind === 'show') {
      const stored = this.store.get(query.id)
      return stored === undefined
        ? { kind: 'unknown' }
        : { kind: 'webhook', state: this.#stateOf(stored.webhook) }
    }
    const names = new PageCollector(query.page)
    const consider = ({ webhook }: StoredWebhook): void => {
      if (query.only === undefined || this.#isFailing(webhook)) names.add(webhook.id)
    }
    if (query.tenant === undefined)
      for (const [, stored] of this.store.entries(query.only ? undefined : query.page)) consider(stored)
    else for (const id of this.store.namesOf(query.tenant)) consider(this.store.get(id)!)
    const states: WebhookState[] = []
    let byteLength = 0
    for (const id of names.sortedNames()) {
      if (byteLength > PAGE_BYTES_MAX) return { kind: 'webhooks', states, isTruncated: true }
      const stored = this.store.get(id)!
      byteLength += stored.byteLength + CURSOR_BYTES * stored.cursors.size
      states.push(this.#stateOf(stored.webhook))
    }
    return { kind: 'webhooks', states, isTruncated: false }
  }

  samples(metric: string): readonly ServiceSample[] {
    return webhookMetricSamples(metric, this.store)
  }

  neededFrom(source: PartitionId): number {
    const storedOffset = this.store.firstNeededOffset(source)
    return Math.min(storedOffset, this.store.retention?.neededFrom(source) ?? storedOffset)
  }

  expire(source: PartitionId, offset: number): void {
    this.store.retention?.expire(source, offset)
  }

  *deadLetterTopics() {
    for (const [, { webhook }] of this.store.entries())
      if (webhook.definition.dead_letter !== undefined)
        yield { name: webhook.definition.dead_letter, owner: webhook.owner }
  }

  *healthWarnings(): Iterable<ResourceWarning | null> {
    yield* undeliveredWarnings(this.store)
    for (const [name, { webhook }] of this.store.entries()) {
      yield isUnscoped(webhook.definition) ? { condition: UNSCOPED_CONDITION, name } : null
      if (hasRoundedFilter(webhook.definition)) yield { condition: ROUNDED_FILTER_CONDITION, name }
      yield ambiguousZoneWarning('webhook', name, webhook.definition.rate_limit?.zone)
    }
  }

  /**
   * Sends a dead letter or status event whose topic is missing to the topic that has the name now, which is
   * created if necessary.
   */
  undeliverable({ target, records }: Effect, context: ServiceContext): Decision {
    const record = records[0]!
    const origin = deadLetterOrigin(record)
    const webhook = this.store.get(origin?.id ?? String(record.key))?.webhook
    if (webhook === undefined) return NO_CHANGE
    const { definition, owner } = webhook
    // The webhook may have a new owner, who is authorized only for its current topics.
    if (
      origin === null
        ? !isStatusEventOf(webhook, record)
        : !subscribedTopics(definition).includes(origin.topic)
    )
      return NO_CHANGE
    const topic =
      origin === null ? statusTopicOf(definition) : webhookDeadLetterTopic(definition, origin.topic)
    if (topic === null) return NO_CHANGE
    const effect = routeDeadLetter({ topic, record, origin: target, owner }, context)
    return typeof effect === 'string'
      ? { events: [], missingTopic: { name: topic, actor: owner } }
      : { events: [], effects: [effect] }
  }

  #put(
    { id, definition, owner, secret, fallbackSecret, starts }: PutCommand,
    stored: StoredWebhook | undefined,
    requestId: number,
    context: ServiceContext,
  ): Decision {
    const replacedBytes =
      stored !== undefined && stored.webhook.owner?.name === owner?.name ? stored.byteLength : 0
    const updates = starts
      // A concurrent request may have created the cursor already.
      .filter(({ source }) => stored?.cursors.has(partitionKey(source)) !== true)
      .map(
        (start): WebhookEvent => ({
          kind: 'cursor-updated',
          update: initialCursorUpdate(id, start, this.store),
        }),
      )
    const addedBytes = webhookBytes({ definition, owner }) - replacedBytes + CURSOR_BYTES * updates.length
    const movedBytes = replacedBytes === 0 ? (stored?.cursorBytes ?? 0) : 0
    const account = this.store.memory.state.of(owner?.name)
    const limit = account.rejection(addedBytes) ?? account.transferRejection(movedBytes)
    if (limit !== null) return replyWith(requestId, { kind: 'too-many', limit })
    const previous = stored?.webhook.secrets ?? []
    const next = secret ?? (previous.length === 0 ? (fallbackSecret ?? null) : null)
    const isSecretUnchanged = next === null || previous[0]?.secret === next
    const secrets = isSecretUnchanged ? previous : [{ secret: next, untilMs: null }]
    const newSecret = isSecretUnchanged ? undefined : next
    if (stored === undefined) {
      const instance = context.uniqueId()
      const webhook = {
        id,
        instance,
        version: instance,
        definition,
        owner,
        secrets,
        pause: null,
        failingSinceMs: null,
      }
      const events: WebhookEvent[] = [{ kind: 'webhook', webhook }, ...updates]
      return this.#replyWithWebhook(webhook, requestId, events, { isNew: true, secret: newSecret })
    }
    const isUnchanged = isSecretUnchanged && isSameJson(definition, stored.webhook.definition)
    if (isUnchanged) {
      const isTakeover = !isSameOwner(stored.webhook.owner, owner)
      const takeover: WebhookEvent[] = isTakeover ? [{ kind: 'changed', id, change: { owner } }] : []
      return this.#replyWithWebhook({ ...stored.webhook, owner }, requestId, [...updates, ...takeover])
    }
    return this.#update(
      stored.webhook,
      { definition, owner, secrets },
      requestId,
      context,
      updates,
      newSecret,
    )
  }

  #update(
    webhook: Webhook,
    change: Partial<Webhook>,
    requestId: number,
    context: ServiceContext,
    precedingEvents: readonly WebhookEvent[] = [],
    secret?: string,
  ): Decision {
    const versioned = { ...change, version: context.uniqueId() }
    const event: WebhookEvent = { kind: 'changed', id: webhook.id, change: versioned }
    return this.#replyWithWebhook({ ...webhook, ...versioned }, requestId, [...precedingEvents, event], {
      secret,
    })
  }

  #replyWithWebhook(
    webhook: Webhook,
    requestId: number,
    events: readonly WebhookEvent[],
    { isNew = false, secret }: { readonly isNew?: boolean; readonly secret?: string | undefined } = {},
  ): Decision {
    const { status, ...rest } = this.#stateOf(webhook)
    // The worker ends the receiver's pause only after this decision.
    const isEnding = status !== null && events.some(isRestart)
    const state = { ...rest, status: isEnding ? { ...status, throttledUntilMs: null } : status }
    return replyWith(
      requestId,
      { kind: 'webhook', state, isNew, ...(secret !== undefined && { secret }) },
      events,
    )
  }

  #stateOf(webhook: Webhook): WebhookState {
    const positions = [...(this.store.get(webhook.id)?.cursors.values() ?? [])]
      .filter(({ endOffset }) => endOffset === null)
      .map((cursor) => ({
        source: cursor.source,
        offset: this.store.positionOf(cursor),
        isDetached: cursor.isDetached,
      }))
    const status = this.store.statusOf(webhook.id)
    return { webhook, status, positions, ...(!this.store.canDecrypt(webhook) && { isUndecryptable: true }) }
  }

  /**
   * Converts the worker's progress to events and records to write. For a webhook that was deleted meanwhile,
   * only the records are written.
   */
  #commitProgress(progress: ProgressCommand, requestId: number, context: ServiceContext): Decision {
    const { cursorUpdates, droppedCursors, sharedOffsets, removedSources, failing, deadLetters } = progress
    const fullReason = context.featureLevel >= DEAD_LETTERS_FULL_LEVEL ? 'dead_letters_full' : 'failing'
    const pauses: ProgressCommand['pauses'] = progress.pauses
      .filter(({ id }) => this.store.get(id)?.webhook.pause === null)
      .map(({ id, reason }) => ({ id, reason: reason === 'dead_letters_full' ? fullReason : reason }))
    const historyRecords = [
      ...progress.historyRecords,
      ...pauses.map(({ id, reason }) => disabledRecord(this.store.get(id)!.webhook, reason, context.wallMs)),
    ]
    const { effects, missing } = progressEffects(historyRecords, deadLetters, context)
    if (missing.size > 0) return replyWith(requestId, { kind: 'missing-topics', topics: [...missing] })
    const isStored = ({ id }: { readonly id: string }) => this.store.get(id) !== undefined
    const events: WebhookEvent[] = [
      ...cursorUpdates.filter(isStored).map((update): WebhookEvent => ({ kind: 'cursor-updated', update })),
      ...droppedCursors.filter(isStored).map((item): WebhookEvent => ({ kind: 'cursor-dropped', ...item })),
      ...sharedOffsets.map((item): WebhookEvent => ({ kind: 'shared-offset', sharedOffset: item })),
      ...removedSources.map((source): WebhookEvent => ({ kind: 'source-removed', source })),
      ...failing.filter(isStored).map((item): WebhookEvent => ({ kind: 'failing', ...item })),
      ...this.#undeliveredEvents(progress.undelivered ?? [], context.wallMs),
      ...pauses.map(({ id, reason }): WebhookEvent => {
        const version = context.uniqueId()
        return { kind: 'changed', id, change: { pause: { reason, atMs: context.wallMs }, version } }
      }),
    ]
    const disabled = pauses.map(({ id, reason }): StatusEvent => {
      const { instance } = this.store.get(id)!.webhook
      return { id, instance, type: 'endpoint.disabled', data: { reason } }
    })
    const status = this.#reportStatus([...progress.statusEvents, ...disabled], context)
    return {
      events: [...events, ...status.events],
      effects: [...effects, ...status.effects],
      replies: [{ requestId, reply: { kind: 'accepted', droppedEventCount: status.droppedCount } }],
    }
  }

  #undeliveredEvents(changes: readonly UndeliveredChange[], nowMs: number): WebhookEvent[] {
    const changed = new Map<string, UndeliveredRecords>()
    for (const change of changes) {
      const webhook = this.store.get(change.id)?.webhook
      if (webhook === undefined || webhook.instance !== change.instance) continue
      const before = changed.get(change.id) ?? webhook
      changed.set(change.id, applyUndeliveredChange(before, change, nowMs, this.store.deadLetterBytesMax))
    }
    return Array.from(changed, ([id, change]) => ({ kind: 'changed', id, change, isProgress: true }))
  }

  /**
   * Converts status events to records. `endpoint.failing` and `endpoint.recovered` are written only if they change
   * the stored flag, so they alternate, also across failovers.
   */
  #reportStatus(statusEvents: readonly StatusEvent[], context: ServiceContext) {
    const flags = new Map<string, boolean>()
    const effects: Effect[] = []
    let droppedCount = 0
    for (const event of statusEvents) {
      const { id, instance, type } = event
      const webhook = this.store.get(id)?.webhook
      if (webhook === undefined || webhook.instance !== instance) continue
      const wasFailing = flags.get(id) ?? webhook.isReportedFailing === true
      if (type === (wasFailing ? 'endpoint.failing' : 'endpoint.recovered')) continue
      if (type === 'endpoint.recovered' && webhookStatus(webhook, false) === 'disabled') continue
      if (type !== 'message.dead_lettered') flags.set(id, type !== 'endpoint.recovered')
      const effect = statusEffect(webhook, event, context)
      if (effect === 'blocked') droppedCount++
      else if (effect !== null) effects.push(effect)
    }
    const events = Array.from(flags, ([id, isFailing]): WebhookEvent => ({ kind: 'reported', id, isFailing }))
    return { events, effects, droppedCount }
  }
}

/** Adds to each webhook of a reply why it is paused, if its owner lacks a permission. */
function withDenials(reply: WebhookReply, { denialOf }: ServiceContext): WebhookReply {
  const withDenial = (state: WebhookState): WebhookState => {
    const denial = webhookDenialReason(state.webhook, denialOf)
    return denial === null ? state : { ...state, denial }
  }
  if (reply.kind === 'webhook') return { ...reply, state: withDenial(reply.state) }
  return reply.kind === 'webhooks' ? { ...reply, states: reply.states.map(withDenial) } : reply
}

/**
 * Returns the effects (output records) that write history records and dead letters, and the names of any
 * missing topics.
 */
function progressEffects(
  historyRecords: readonly EffectRecord[],
  deadLetters: readonly DeadLetter[],
  context: ServiceContext,
): { readonly effects: readonly Effect[]; readonly missing: ReadonlySet<string> } {
  const effects: Effect[] = []
  const missing = new Set<string>()
  for (const deadLetter of deadLetters) {
    const effect = routeDeadLetter(deadLetter, context)
    if (typeof effect === 'string') missing.add(deadLetter.topic)
    else effects.push(effect)
  }
  const target =
    historyRecords.length === 0
      ? null
      : context.routeOf(WEBHOOK_ATTEMPTS_TOPIC, historyRecords[0]!, SERVICE_ACTOR)
  if (typeof target === 'string') missing.add(WEBHOOK_ATTEMPTS_TOPIC)
  else if (target !== null) effects.push({ target, records: historyRecords })
  return { effects, missing }
}

/** Returns the signing secrets with a new secret first. The previous secrets expire within `graceMs`. */
function rotateSecrets(
  secrets: readonly SigningSecret[],
  secret: string,
  nowMs: number,
  graceMs: number,
): readonly SigningSecret[] {
  const endMs = nowMs + graceMs
  const previous = secrets
    .map((item) => ({ ...item, untilMs: Math.min(item.untilMs ?? endMs, endMs) }))
    .filter(({ untilMs }) => untilMs > nowMs)
  return [{ secret, untilMs: null }, ...previous].slice(0, SECRETS_MAX)
}

function initialCursorUpdate(
  id: string,
  { source, offset, isAtEnd }: WebhookStartOffset,
  store: WebhookStore,
): CursorUpdate {
  // The shared offset is beyond the end of a mirror that was copied again. A cursor that shared it would skip records.
  const isDetached = !isAtEnd || offset < (store.sharedOffsetOf(source) ?? 0)
  const cursor = partitionKey(source)
  return { ...CURSOR_RESET, id, cursor, source, nextOffset: offset, endOffset: null, isDetached }
}

const CURSOR_RESET = { finished: [], upserted: [], isReset: true } as const

/** Returns the samples of one metric for the webhooks in `store`. */
function webhookMetricSamples(metric: string, store: WebhookStore): readonly ServiceSample[] {
  const { missed, ...states } = store.counts
  if (metric === 'millrace_webhook_attempts_total')
    return Object.entries(states).map(([state, value]) => ({ labels: { state }, value }))
  if (metric === 'millrace_webhook_missed_total') return [{ labels: {}, value: missed }]
  if (metric === 'millrace_webhook_dropped_status_events_total')
    return [{ labels: {}, value: store.droppedEventCount }]
  if (metric === 'millrace_webhook_portal_links') return [{ labels: {}, value: store.links.size }]
  const statuses = { active: 0, paused: 0, disabled: 0 }
  const sums = { failing: 0, in_flight_requests: 0, pending_records: 0, open_circuit_breakers: 0 }
  for (const [id, { webhook }] of store.entries()) {
    statuses[webhookStatus(webhook, store.denied.has(id) || store.undecryptable.has(id))]++
    if (webhook.pause === null && webhook.failingSinceMs !== null) sums.failing++
    const status = store.statusOf(id)
    if (status === null) continue
    sums.in_flight_requests += status.inFlight
    sums.pending_records += status.waiting
    if (status.breaker !== 'closed') sums.open_circuit_breakers++
  }
  if (metric === 'millrace_webhooks')
    return Object.entries(statuses).map(([status, value]) => ({ labels: { status }, value }))
  const name = metric.slice('millrace_webhook_'.length) as keyof typeof sums
  return [{ labels: {}, value: sums[name] }]
}

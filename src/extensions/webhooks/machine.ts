import { FirstNames } from '../../base/first-names.ts'
import { isSameOwner } from '../../base/owner.ts'
import { versionFault } from '../../base/version-condition.ts'
import type { PartitionMemory } from '../../machine/system/memory-budget.ts'
import { partitionKey } from '../../machine/system/outbox.ts'
import { type DefinitionStatus, type Denials, SERVICE } from '../../machine/system/service-access.ts'
import type {
  Effect,
  EffectRecord,
  PartitionId,
  SystemDecision,
  SystemMachine,
  SystemNow,
} from '../../machine/system/system-machine.ts'
import type { SystemSample } from '../../machine/system/system-metric.ts'
import { WEBHOOK_ATTEMPTS_TOPIC } from '../../protocol/webhook-attempts-topic.ts'
import { disabledRecord } from './attempt-record.ts'
import type { Move } from './cursor.ts'
import { letterTopic, originOfLetter } from './dead-letter-topic.ts'
import { topicsOf } from './definition.ts'
import { denialOfWebhook } from './rights.ts'
import { bytesOf, CURSOR_BYTES, type HeldWebhook, OPEN_BYTES, WebhookBook } from './webhook-book.ts'
import type {
  KeptSecret,
  Letter,
  Progress,
  Replay,
  Start,
  Webhook,
  WebhookCommand,
  WebhookEvent,
  WebhookQuery,
  WebhookReply,
  WebhookState,
} from './webhook-command.ts'
import { samplesOf } from './webhook-metrics.ts'

type Decision = SystemDecision<WebhookCommand, WebhookEvent, WebhookReply>
type Put = Extract<WebhookCommand, { kind: 'put' }>

/** A page ends behind the webhook with which those of a machine take so much memory. */
const PAGE_BYTES_MAX = 1024 * 1024
/** The most secrets that sign at a time. */
const SECRETS_MAX = 5

/** The most partitions of which a webhook gets records again at a time. */
const REPLAYS_MAX = 1_000

/** The webhooks of one partition, and how far each is. What is sent, and what came of it, the worker does and notes here. */
export class WebhookMachine
  implements SystemMachine<WebhookCommand, WebhookEvent, WebhookReply, WebhookQuery>
{
  readonly book: WebhookBook

  constructor(memory?: PartitionMemory) {
    this.book = new WebhookBook(memory)
  }

  decide(command: WebhookCommand, ticket: number, now: SystemNow): Decision {
    if (command.kind === 'progress') return this.#note(command, ticket, now)
    const { replies = [], ...decision } = this.#decide(command, ticket, now)
    return { ...decision, replies: replies.map((one) => ({ ...one, reply: withDenials(one.reply, now) })) }
  }

  #decide(command: Exclude<WebhookCommand, Progress>, ticket: number, now: SystemNow): Decision {
    const held = this.book.get(command.id)
    if ('condition' in command && command.condition !== undefined) {
      const fault = versionFault(command.condition, held?.webhook.version ?? null)
      if (fault !== null) return answer(ticket, { kind: 'changed', fault })
    }
    if (command.kind === 'put') return this.#put(command, held, ticket, now)
    if (held === undefined) return answer(ticket, { kind: 'unknown' })
    const { id } = command
    switch (command.kind) {
      case 'delete':
        return this.#changed(held.webhook, ticket, [{ kind: 'gone', id }])
      case 'pause':
        return this.#change(held.webhook, { halt: { reason: 'paused', atMs: now.wallMs } }, ticket)
      case 'resume':
        return this.#change(held.webhook, { halt: null, failingSinceMs: null }, ticket)
      case 'rotate': {
        const secrets = rotated(held.webhook.secrets, command.secret, now.wallMs, command.graceMs)
        return this.#change(held.webhook, { secrets }, ticket, [], command.secret)
      }
      case 'replay': {
        if (held.replays.size + command.replays.length > REPLAYS_MAX)
          return answer(ticket, { kind: 'too-many-replays' })
        const bytes = command.replays.reduce(
          (sum, { offsets }) => sum + CURSOR_BYTES + OPEN_BYTES * offsets.length,
          0,
        )
        const limit = this.book.memory.state.of(held.webhook.owner?.name).rejection(bytes)
        if (limit !== null) return answer(ticket, { kind: 'too-many', limit })
        const moves = command.replays.map((replay) => replayMove(id, replay, now.uniqueId()))
        const events = moves.map((move): WebhookEvent => ({ kind: 'moved', move }))
        // The worker looks at what has changed.
        const offsetCount = command.replays.reduce(
          (sum, one) => sum + one.until - one.from + one.offsets.length,
          0,
        )
        return {
          events: [...events, { kind: 'changed', id, change: {} }],
          replies: [{ ticket, reply: { kind: 'replayed', offsetCount } }],
        }
      }
    }
  }

  apply(event: WebhookEvent): void {
    this.book.apply(event)
  }

  checkpoint(): Iterator<WebhookEvent, void> {
    return this.book.checkpoint()
  }

  answer(query: WebhookQuery, now: SystemNow): WebhookReply {
    return withDenials(this.#answer(query), now)
  }

  *statuses({ denialOf }: Denials): Iterable<DefinitionStatus> {
    for (const [id, { webhook }] of this.book.entries()) yield [id, denialOfWebhook(webhook, denialOf)]
  }

  #answer(query: WebhookQuery): WebhookReply {
    if (query.kind === 'show') {
      const held = this.book.get(query.id)
      return held === undefined ? { kind: 'unknown' } : { kind: 'webhook', state: this.#stateOf(held) }
    }
    const names = new FirstNames(query.page)
    for (const [id] of this.book.entries()) names.add(id)
    const states: WebhookState[] = []
    let byteLength = 0
    for (const id of names.inOrder()) {
      if (byteLength > PAGE_BYTES_MAX) return { kind: 'webhooks', states, isCut: true }
      const held = this.book.get(id)!
      byteLength += held.byteLength + CURSOR_BYTES * held.cursors.size
      states.push(this.#stateOf(held))
    }
    return { kind: 'webhooks', states, isCut: false }
  }

  samples(metric: string): readonly SystemSample[] {
    return samplesOf(metric, this.book)
  }

  neededFrom(source: PartitionId, _startOffset?: number, isPausedOnly = false): number {
    return this.book.neededFrom(source, isPausedOnly)
  }

  /** Sends a dead letter whose topic was deleted to the topic that has the name now, which is created if necessary. */
  undeliverable({ target, records }: Effect, now: SystemNow): Decision {
    const record = records[0]!
    const origin = originOfLetter(record)
    const held = origin === null ? undefined : this.book.get(origin.id)
    if (origin === null || held === undefined) return { events: [] }
    const { definition, owner } = held.webhook
    // The webhook may have a new owner, who is authorized only for its current topics.
    if (!topicsOf(definition).includes(origin.topic)) return { events: [] }
    const topic = letterTopic(definition, origin.topic)
    const effect = effectOf({ topic, record, origin: target, owner }, now)
    return effect === null
      ? { events: [], missingTopic: { name: topic, actor: owner } }
      : { events: [], effects: [effect] }
  }

  #put(
    { id, definition, owner, secret, spareSecret, starts }: Put,
    held: HeldWebhook | undefined,
    ticket: number,
    now: SystemNow,
  ): Decision {
    const keptBytes = held !== undefined && held.webhook.owner?.name === owner?.name ? held.byteLength : 0
    const newCount = starts.filter(({ source }) => held?.cursors.has(partitionKey(source)) !== true).length
    const grownBytes = bytesOf({ definition, owner }) - keptBytes + CURSOR_BYTES * newCount
    const limit = this.book.memory.state.of(owner?.name).rejection(grownBytes)
    if (limit !== null) return answer(ticket, { kind: 'too-many', limit })
    const moves = starts
      // Another client may have begun there meanwhile.
      .filter(({ source }) => held?.cursors.has(partitionKey(source)) !== true)
      .map((start): WebhookEvent => ({ kind: 'moved', move: startMove(id, start) }))
    const former = held?.webhook.secrets ?? []
    const next = secret ?? (former.length === 0 ? (spareSecret ?? null) : null)
    const isKept = next === null || former[0]?.secret === next
    const secrets = isKept ? former : [{ secret: next, untilMs: null }]
    const shown = isKept ? undefined : next
    if (held === undefined) {
      // None that a former webhook of this name has had.
      const version = Math.max(1, Math.floor(now.wallMs))
      const webhook = {
        id,
        instance: now.uniqueId(),
        version,
        definition,
        owner,
        secrets,
        halt: null,
        failingSinceMs: null,
      }
      return this.#changed(webhook, ticket, [{ kind: 'webhook', webhook }, ...moves], {
        isNew: true,
        secret: shown,
      })
    }
    const isSame = isKept && JSON.stringify(definition) === JSON.stringify(held.webhook.definition)
    if (isSame) {
      const isTakeover = !isSameOwner(held.webhook.owner, owner)
      const takeover: WebhookEvent[] = isTakeover ? [{ kind: 'changed', id, change: { owner } }] : []
      return this.#changed({ ...held.webhook, owner }, ticket, [...moves, ...takeover])
    }
    return this.#change(held.webhook, { definition, owner, secrets }, ticket, moves, shown)
  }

  #change(
    webhook: Webhook,
    change: Partial<Webhook>,
    ticket: number,
    before: readonly WebhookEvent[] = [],
    secret?: string,
  ): Decision {
    const newer = { ...change, version: webhook.version + 1 }
    const event: WebhookEvent = { kind: 'changed', id: webhook.id, change: newer }
    return this.#changed({ ...webhook, ...newer }, ticket, [...before, event], { secret })
  }

  #changed(
    webhook: Webhook,
    ticket: number,
    events: readonly WebhookEvent[],
    { isNew = false, secret }: { readonly isNew?: boolean; readonly secret?: string | undefined } = {},
  ): Decision {
    const state = {
      webhook,
      status: this.book.statusOf(webhook.id),
      positions: this.#positionsOf(webhook.id),
      ...(!this.book.canDecrypt(webhook) && { isUndecryptable: true }),
    }
    const reply = { kind: 'webhook', state, isNew, ...(secret === undefined ? {} : { secret }) } as const
    return { events, replies: [{ ticket, reply }] }
  }

  #stateOf({ webhook }: HeldWebhook): WebhookState {
    return {
      webhook,
      status: this.book.statusOf(webhook.id),
      positions: this.#positionsOf(webhook.id),
      ...(!this.book.canDecrypt(webhook) && { isUndecryptable: true }),
    }
  }

  #positionsOf(id: string): WebhookState['positions'] {
    const cursors = [...(this.book.get(id)?.cursors.values() ?? [])]
    return cursors
      .filter(({ until }) => until === null)
      .map((cursor) => ({
        source: cursor.source,
        offset: this.book.positionOf(cursor),
        open: cursor.open.size,
        isApart: cursor.isApart,
      }))
  }

  /** Notes what the worker tells. Of webhooks that are gone meanwhile its records alone count. */
  #note(progress: Progress, ticket: number, now: SystemNow): Decision {
    const { moves, dropped, seen, forgotten, failing, letters } = progress
    const halts = progress.halts.filter(({ id }) => this.book.get(id)?.webhook.halt === null)
    const told = [
      ...progress.told,
      ...halts.map(({ id, reason }) => disabledRecord(this.book.get(id)!.webhook, reason, now.wallMs)),
    ]
    const { effects, missing } = effectsOf(told, letters, now)
    if (missing.size > 0) return answer(ticket, { kind: 'missing', topics: [...missing] })
    const isThere = ({ id }: { readonly id: string }) => this.book.get(id) !== undefined
    const events: WebhookEvent[] = [
      ...moves.filter(isThere).map((move): WebhookEvent => ({ kind: 'moved', move })),
      ...dropped.filter(isThere).map((one): WebhookEvent => ({ kind: 'dropped', ...one })),
      ...seen.map((one): WebhookEvent => ({ kind: 'seen', seen: one })),
      ...forgotten.map((source): WebhookEvent => ({ kind: 'forgotten', source })),
      ...failing.filter(isThere).map((one): WebhookEvent => ({ kind: 'failing', ...one })),
      ...halts.map(({ id, reason }): WebhookEvent => {
        const version = this.book.get(id)!.webhook.version + 1
        return { kind: 'changed', id, change: { halt: { reason, atMs: now.wallMs }, version } }
      }),
    ]
    this.book.hasNoted = true
    return { events, effects, replies: [{ ticket, reply: { kind: 'noted' } }] }
  }
}

function answer(ticket: number, reply: WebhookReply): Decision {
  return { events: [], replies: [{ ticket, reply }] }
}

/** Adds to each webhook of a reply why it is paused, if its owner lacks a permission. */
function withDenials(reply: WebhookReply, { denialOf }: SystemNow): WebhookReply {
  const withDenial = (state: WebhookState): WebhookState => {
    const denial = denialOfWebhook(state.webhook, denialOf)
    return denial === null ? state : { ...state, denial }
  }
  if (reply.kind === 'webhook') return { ...reply, state: withDenial(reply.state) }
  return reply.kind === 'webhooks' ? { ...reply, states: reply.states.map(withDenial) } : reply
}

/** The effects of records for the topic of attempts and for those of dead letters, and the topics that are not there. */
function effectsOf(
  told: readonly EffectRecord[],
  letters: readonly Letter[],
  now: SystemNow,
): { readonly effects: readonly Effect[]; readonly missing: ReadonlySet<string> } {
  const effects: Effect[] = []
  const missing = new Set<string>()
  for (const letter of letters) {
    const effect = effectOf(letter, now)
    if (effect === null) missing.add(letter.topic)
    else effects.push(effect)
  }
  const target = told.length === 0 ? null : now.routeOf(WEBHOOK_ATTEMPTS_TOPIC, told[0]!, SERVICE)
  if (typeof target === 'string') missing.add(WEBHOOK_ATTEMPTS_TOPIC)
  else if (target !== null) effects.push({ target, records: told })
  return { effects, missing }
}

/** The effect of a record for another topic; null: the topic is missing, or the owner may not write to it. */
function effectOf({ topic, record, origin, owner }: Letter, now: SystemNow): Effect | null {
  const target = now.routeOf(topic, record, owner, origin)
  if (target === 'no-topic' || target === 'denied') return null
  if (target !== 'needs-key') return { target, records: [record], user: owner?.name }
  const keyed = { ...record, key: Buffer.from(now.uniqueId()) }
  return {
    target: now.routeOf(topic, keyed, owner, origin) as PartitionId,
    records: [keyed],
    user: owner?.name,
  }
}

/** The secrets with a new one before them; the others end. */
function rotated(
  secrets: readonly KeptSecret[],
  secret: string,
  nowMs: number,
  graceMs: number,
): readonly KeptSecret[] {
  const endMs = nowMs + graceMs
  const former = secrets
    .map((one) => ({ ...one, untilMs: Math.min(one.untilMs ?? endMs, endMs) }))
    .filter(({ untilMs }) => untilMs > nowMs)
  return [{ secret, untilMs: null }, ...former].slice(0, SECRETS_MAX)
}

function startMove(id: string, { source, offset, isAtEnd }: Start): Move {
  const cursor = partitionKey(source)
  return { ...NEW, id, cursor, source, next: offset, until: null, isApart: !isAtEnd }
}

function replayMove(id: string, { source, from, until, offsets }: Replay, unique: string): Move {
  const opened = offsets.map((offset) => [offset, 0, 0] as const)
  return { ...NEW, id, cursor: `replay ${unique}`, source, next: from, until, isApart: true, opened }
}

const NEW = { closed: [], opened: [], isNew: true } as const

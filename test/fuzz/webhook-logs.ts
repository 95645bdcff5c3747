import { ManualEnvironment } from '../../src/base/environment.ts'
import { Keyring } from '../../src/base/keyring.ts'
import { silentLogger } from '../../src/base/logger.ts'
import type { Uuid } from '../../src/base/uuid.ts'
import { WebhookWorker } from '../../src/extensions/webhooks/delivery/worker.ts'
import { WebhookMachine } from '../../src/extensions/webhooks/machine.ts'
import type { Webhook, WebhookEvent } from '../../src/extensions/webhooks/webhook-command.ts'
import { visitBatch } from '../../src/machine/event-batches.ts'
import { packedEvents } from '../../src/machine/system/packed-events.ts'
import { OPEN_ACCESS } from '../../src/machine/system/service-access.ts'
import type { PartitionId, SourceRecord } from '../../src/machine/system/system-machine.ts'
import { encodeBatch } from '../../src/protocol/records.ts'
import { systemNow } from '../support/system-now.ts'
import { nextTurn } from '../support/turns.ts'
import type { Chance } from './chance.ts'
import { mutated } from './mutation.ts'
import { promised, type Target } from './target.ts'

const TOPIC = 'orders'
const SOURCE: PartitionId = { topicId: 'a topic of sixte' as Uuid, partition: 0 }
const RECORDS = 5
const TURNS_MAX = 100
const STEP_MS = 50

/** Members that a later release may add: they are there for it alone. */
const MORE = { retry: { later: 1 }, breaker: { later: 1 }, later: { a: 1 }, tls: { later: 'x' } }

/** Words of a later release that this one does not know, and rules that it does not have. */
const LATER = [
  { mode: 'later' },
  { body: 'later' },
  { ordering: 'later' },
  { when_parked_full: 'later' },
  { retry: { profile: 'later' } },
  { rate_limit: { limit: 5, window: '1s', algorithm: 'later' } },
  { rate_limit: { limit: 5, window: '1 fortnight' } },
  { filter: [{ path: '$.id', later: 1 }] },
  { filter: [{ header: 'region', not_in: ['eu'], later: 1 }] },
  { filter: [{ path: '$..id', exists: true }] },
  { event_types: ['a*b'] },
  { projection: { id: '$..id' } },
]

/**
 * The target of the log of webhooks as another release may have written it: with events, members and words that this one does not know. Whatever a
 * webhook says, the broker lives, and another webhook is served. Changed bytes are applied or refused.
 */
export const webhookLogs: Target = {
  name: 'webhook logs',
  weight: 1,
  async run(chance, tried) {
    const isChanged = chance.is(0.3)
    const codec = packedEvents<WebhookEvent>()
    const more = Object.fromEntries(Object.entries(MORE).filter(() => chance.is(0.3)))
    const later = chance.is(0.5) ? null : chance.pick(LATER)
    const events = eventsOf(chance, { ...more, ...later })
    const records = events.map((event) => {
      const { key, value } = codec.encode(event)
      return { key, value: isChanged && chance.is(0.5) ? mutated(chance, value!) : value }
    })
    const batch = encodeBatch({ records })
    tried.set('batch', batch)
    tried.set('later', Buffer.from(JSON.stringify(later)))
    const machine = new WebhookMachine()
    const event = (one: WebhookEvent): void => machine.apply(one)
    try {
      visitBatch(batch, codec, { event, eventInTransaction: event, marker: () => {} })
    } catch (error) {
      promised(isChanged, `what another release has written is applied: ${error}`)
      return 'refused'
    }
    if (isChanged) return 'applied'
    promised([...allOf(machine.checkpoint())].length >= 2, 'a checkpoint has all')
    machine.answer({ kind: 'list', page: { after: '', prefix: '', limit: 10 } }, systemNow())
    machine.neededFrom(SOURCE)
    const sent = await served(machine)
    promised(sent.get('https://plain.example/')?.size === RECORDS, 'another webhook is served')
    promised(
      sent.has('https://odd.example/') === (later === null),
      'it is served as it is meant, or not at all',
    )
    return later === null ? 'both are served' : 'the other one is served'
  },
}

function* allOf(events: Iterator<WebhookEvent, void>): Generator<WebhookEvent> {
  for (let one = events.next(); one.done !== true; one = events.next()) yield one.value
}

/** A webhook with these settings, and a plain one behind it, in an order that chance gives. */
function eventsOf(chance: Chance, settings: object): readonly WebhookEvent[] {
  const webhooks = [webhookOf('odd', settings), webhookOf('plain', {})]
  if (chance.is(0.5)) webhooks.reverse()
  const events = webhooks.flatMap((webhook): WebhookEvent[] => {
    const opened = Array.from(
      { length: chance.below(3) },
      (_, offset) => [offset, chance.below(2), 0] as const,
    )
    const place = { source: SOURCE, next: opened.length, until: null, isApart: true, closed: [], opened }
    const move = { id: webhook.id, cursor: `${SOURCE.topicId}-0`, ...place }
    return [
      { kind: 'webhook', webhook },
      { kind: 'moved', move },
    ]
  })
  const unknown = { kind: 'later', id: 'odd', more: [1] } as unknown as WebhookEvent
  if (chance.is(0.3)) events.splice(chance.below(events.length), 0, unknown)
  return events
}

function webhookOf(id: string, settings: object): Webhook {
  const definition = { url: `https://${id}.example/`, topics: [TOPIC], ...settings }
  return { id, version: 1, definition, secrets: [], halt: null, failingSinceMs: null }
}

/** Lets a worker serve for a while. The offsets that each URL was sent. */
async function served(machine: WebhookMachine): Promise<ReadonlyMap<string, ReadonlySet<number>>> {
  const environment = new ManualEnvironment()
  const sent = new Map<string, Set<number>>()
  const records = Array.from({ length: RECORDS }, (_, offset): SourceRecord => {
    const place = { source: SOURCE, topic: TOPIC, offset }
    return { ...place, timestamp: 0, key: Buffer.from('k'), value: Buffer.from(String(offset)), headers: [] }
  })
  const worker = new WebhookWorker(machine.book, {
    saturatedTopics: () => new Set(),
    isOutboxFull: () => false,
    submit: async (command) => {
      const { events, replies = [] } = machine.decide(command, 1, systemNow(environment.wallMs(), SOURCE))
      for (const event of events) machine.apply(event)
      return replies[0]!.reply
    },
    access: OPEN_ACCESS,
    sourceTopics: {
      find: (name) => (name === TOPIC ? { topicId: SOURCE.topicId, partitionCount: 1 } : null),
      follow: async (_, offset) =>
        offset < RECORDS
          ? { startOffset: 0, endOffset: RECORDS, records: records.slice(offset) }
          : new Promise(() => {}),
      read: async () => null,
      endOf: async () => null,
      passBarrier: async () => true,
      offsetAt: async () => null,
    },
    lookups: {
      find: async (_, offsets) => ({
        records: offsets.map((offset) => records[offset]!),
        endOffset: RECORDS,
      }),
      configOf: () => null,
      passBarrier: async () => true,
      makeTopic() {},
    },
    keyring: new Keyring(),
    sender: {
      async send({ url, headers }) {
        const id = headers['webhook-id'] ?? ''
        const offsets = sent.get(url) ?? new Set()
        sent.set(url, offsets.add(Number(id.split('_').at(-1))))
        return offsets.size === 1 ? { fault: 'timeout' } : { status: 200, headers: {}, body: '' }
      },
      problemOf: async () => null,
      close: async () => {},
    },
    environment,
    logger: silentLogger,
  })
  for (let turn = 0; turn < TURNS_MAX && sent.get('https://plain.example/')?.size !== RECORDS; turn++) {
    await nextTurn()
    environment.advance(STEP_MS)
  }
  worker.close()
  return sent
}

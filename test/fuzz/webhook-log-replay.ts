import { ManualEnvironment } from '../../src/base/environment.ts'
import { silentLogger } from '../../src/base/logger.ts'
import type { Uuid } from '../../src/base/uuid.ts'
import type { Webhook, WebhookEvent } from '../../src/extensions/webhooks/state/commands.ts'
import { WebhookMachine } from '../../src/extensions/webhooks/state/webhook-machine.ts'
import { WebhookWorker } from '../../src/extensions/webhooks/worker/webhook-worker.ts'
import { Keyring } from '../../src/model/security/keyring.ts'
import { encodeBatch } from '../../src/protocol/records.ts'
import { visitEventBatch } from '../../src/state-machine/log-replay.ts'
import { messagePackCodec } from '../../src/state-machine/service/message-pack-codec.ts'
import { UNRESTRICTED_ACCESS } from '../../src/state-machine/service/service-access.ts'
import type { PartitionId, SourceRecord } from '../../src/state-machine/service/service-machine.ts'
import { fakeServiceContext } from '../support/fakes/service-context.ts'
import { nextTurn } from '../support/runtime/wait.ts'
import { mutated } from './mutate-bytes.ts'
import type { Random } from './random.ts'
import { type FuzzTarget, invariant } from './target.ts'

const TOPIC = 'orders'
const SOURCE: PartitionId = { topicId: 'a topic of sixte' as Uuid, partition: 0 }
const RECORDS = 5
const TURNS_MAX = 100
const STEP_MS = 50

/** Fields that a newer release might add, and that this release must ignore. */
const UNKNOWN_FIELDS = { retry: { later: 1 }, breaker: { later: 1 }, later: { a: 1 }, tls: { later: 'x' } }

/** Setting values and filter rules that only a newer release might support. */
const UNSUPPORTED_SETTINGS = [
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
 * Checks forward compatibility of the webhook log. Unknown events, fields and values must not crash the
 * broker or affect other webhooks. Mutated records may be applied or rejected.
 */
export const webhookLogs: FuzzTarget = {
  name: 'webhook logs',
  weight: 1,
  async run(random, inputs) {
    const isMutated = random.chance(0.3)
    const codec = messagePackCodec<WebhookEvent>()
    const unknownFields = Object.fromEntries(Object.entries(UNKNOWN_FIELDS).filter(() => random.chance(0.3)))
    const unsupported = random.chance(0.5) ? null : random.pick(UNSUPPORTED_SETTINGS)
    const events = eventsOf(random, { ...unknownFields, ...unsupported })
    const records = events.map((event) => {
      const { key, value } = codec.encode(event)
      return { key, value: isMutated && random.chance(0.5) ? mutated(random, value!) : value }
    })
    const batch = encodeBatch({ records })
    inputs.set('batch', batch)
    inputs.set('later', Buffer.from(JSON.stringify(unsupported)))
    const machine = new WebhookMachine()
    try {
      visitEventBatch(batch, codec, machine)
    } catch (error) {
      invariant(isMutated, `a log from a newer release must be applied: ${error}`)
      return 'refused'
    }
    if (isMutated) return 'applied'
    invariant([...allOf(machine.checkpoint())].length >= 2, 'the checkpoint must contain both webhooks')
    machine.query({ kind: 'list', page: { after: '', prefix: '', limit: 10 } }, fakeServiceContext())
    machine.neededFrom(SOURCE)
    const sent = await runWorker(machine)
    invariant(
      sent.get('https://plain.example/')?.size === RECORDS,
      'the other webhook must receive every record',
    )
    invariant(
      sent.has('https://odd.example/') === (unsupported === null),
      'a webhook must deliver exactly if all its settings are supported',
    )
    return unsupported === null ? 'both delivered' : 'only the supported webhook delivered'
  },
}

function* allOf(events: Iterator<WebhookEvent, void>): Generator<WebhookEvent> {
  for (let one = events.next(); one.done !== true; one = events.next()) yield one.value
}

/** Generates events for one webhook with `settings` and one with defaults, in random order. */
function eventsOf(random: Random, settings: object): readonly WebhookEvent[] {
  const webhooks = [webhookOf('odd', settings), webhookOf('plain', {})]
  if (random.chance(0.5)) webhooks.reverse()
  const events = webhooks.flatMap((webhook): WebhookEvent[] => {
    const opened = Array.from(
      { length: random.below(3) },
      (_, offset) => [offset, random.below(2), 0] as const,
    )
    const position = {
      source: SOURCE,
      nextOffset: opened.length,
      endOffset: null,
      isDetached: true,
      finished: [],
      upserted: opened,
    }
    const move = { id: webhook.id, cursor: `${SOURCE.topicId}-0`, ...position }
    return [
      { kind: 'webhook', webhook },
      { kind: 'cursor-updated', update: move },
    ]
  })
  const unknown = { kind: 'later', id: 'odd', more: [1] } as unknown as WebhookEvent
  if (random.chance(0.3)) events.splice(random.below(events.length), 0, unknown)
  return events
}

function webhookOf(id: string, settings: object): Webhook {
  const definition = { url: `https://${id}.example/`, topics: [TOPIC], ...settings }
  return { id, version: '1', definition, secrets: [], pause: null, failingSinceMs: null }
}

/** Runs a webhook worker briefly, and returns the message IDs sent to each URL. */
async function runWorker(machine: WebhookMachine): Promise<ReadonlyMap<string, ReadonlySet<string>>> {
  const environment = new ManualEnvironment()
  const sent = new Map<string, Set<string>>()
  const records = Array.from({ length: RECORDS }, (_, offset): SourceRecord => {
    const position = { source: SOURCE, topic: TOPIC, offset }
    return {
      ...position,
      timestamp: 0,
      leaderEpoch: 1,
      key: Buffer.from('k'),
      value: Buffer.from(String(offset)),
      headers: [],
    }
  })
  const worker = new WebhookWorker(machine.store, {
    saturatedTopics: () => new Set(),
    isOutputFull: () => false,
    submit: (command) => {
      const { events, replies = [] } = machine.decide(
        command,
        1,
        fakeServiceContext(environment.wallMs(), SOURCE),
      )
      for (const event of events) machine.apply(event)
      return { decided: replies[0]!.reply, committed: Promise.resolve() }
    },
    access: UNRESTRICTED_ACCESS,
    sourceTopics: {
      find: (name) => (name === TOPIC ? { topicId: SOURCE.topicId, partitionCount: 1 } : null),
      longPoll: async (_, offset) =>
        offset < RECORDS
          ? { startOffset: 0, endOffset: RECORDS, records: records.slice(offset) }
          : new Promise(() => {}),
      read: async () => null,
      endOf: async () => null,
      passBarrier: async () => true,
      findByKeys: async () => null,
      offsetAt: async () => null,
    },
    lookups: {
      find: async (_, offsets) => ({
        records: offsets.map((offset) => records[offset]!),
        endOffset: RECORDS,
      }),
      configOf: () => null,
      passBarrier: async () => true,
      createTopic() {},
    },
    keyring: new Keyring(),
    sender: {
      async send({ url, headers }) {
        const ids = sent.get(url) ?? new Set()
        sent.set(url, ids.add(headers['webhook-id'] ?? ''))
        return ids.size === 1 ? { error: 'timeout' } : { status: 200, headers: {}, body: '' }
      },
      validateUrl: async () => null,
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

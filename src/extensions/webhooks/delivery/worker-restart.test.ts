import { expect, it } from 'vitest'
import { until } from '../../../../test/support/turns.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import type { HttpSender } from '../../../base/http-sender.ts'
import { Keyring } from '../../../base/keyring.ts'
import { silentLogger } from '../../../base/logger.ts'
import type { Uuid } from '../../../base/uuid.ts'
import { partitionKey } from '../../../machine/system/outbox.ts'
import { OPEN_ACCESS } from '../../../machine/system/service-access.ts'
import type { PartitionId, SourceRecord } from '../../../machine/system/system-machine.ts'
import type { Definition } from '../definition.ts'
import { WebhookBook } from '../webhook-book.ts'
import { WebhookWorker } from './worker.ts'

const TOPIC = 'orders'
const SOURCE: PartitionId = { topicId: 'a topic of sixteen'.slice(0, 16) as Uuid, partition: 0 }
const OPEN = 300
/** The time that a question to the leader of the partition takes. */
const FIND_MS = 100

/** A webhook of which hundreds of records were not over when the broker before this one ended. Each has failed so often, and was due then. */
function bookOf(definition: Partial<Definition>, attempts = 0, dueMs = 0): WebhookBook {
  const book = new WebhookBook()
  const webhook = {
    ...{ id: 'hook', version: 1, secrets: [], halt: null, failingSinceMs: null },
    definition: { url: 'https://receiver', topics: [TOPIC], ...definition },
  }
  book.apply({ kind: 'webhook', webhook })
  const opened = Array.from({ length: OPEN }, (_, offset) => [offset, attempts, dueMs] as const)
  const place = { source: SOURCE, next: OPEN, until: null, isApart: false }
  book.apply({
    kind: 'moved',
    move: { id: 'hook', cursor: partitionKey(SOURCE), ...place, closed: [], opened, isNew: true },
  })
  return book
}

function recordAt(offset: number): SourceRecord {
  const key = Buffer.from(`k${offset % 3}`)
  const value = Buffer.from(String(offset))
  return { source: SOURCE, topic: TOPIC, offset, timestamp: 0, key, value, headers: [] }
}

/** The worker of a book, for a receiver that is well, unless there is another way to `send`. */
function workerOf(
  book: WebhookBook,
  environment: ManualEnvironment,
  sent: number[],
  way: Partial<HttpSender> = {},
): WebhookWorker {
  return new WebhookWorker(book, {
    saturatedTopics: () => new Set(),
    isOutboxFull: () => false,
    submit: () => new Promise(() => {}),
    access: OPEN_ACCESS,
    sourceTopics: {
      find: (name) => (name === TOPIC ? { topicId: SOURCE.topicId, partitionCount: 1 } : null),
      follow: () => new Promise(() => {}),
      read: async () => null,
      endOf: async () => null,
      passBarrier: async () => true,
      offsetAt: async () => null,
    },
    lookups: {
      find: async (_, offsets) => {
        await new Promise<void>((resolve) => environment.setTimer(FIND_MS, resolve))
        return { records: offsets.map(recordAt), endOffset: offsets.at(-1)! + 1 }
      },
      passBarrier: async () => true,
      configOf: () => null,
      makeTopic() {},
    },
    keyring: new Keyring(),
    sender: {
      async send({ body }) {
        sent.push(Number(body))
        return { status: 200, headers: {}, body: '' }
      },
      problemOf: async () => null,
      close: async () => {},
      ...way,
    },
    environment,
    logger: silentLogger,
  })
}

it.each(['none', 'key', 'partition'] as const)(
  'what was not over is read together where the order is %s',
  async (ordering) => {
    const environment = new ManualEnvironment()
    const sent: number[] = []
    const worker = workerOf(bookOf({ ordering }), environment, sent)
    await until(() => sent.length === OPEN, { environment, stepMs: 10 })
    worker.close()
    const inOrder = Array.from({ length: OPEN }, (_, offset) => offset)
    expect(sent.toSorted((one, other) => one - other)).toEqual(inOrder)
    if (ordering === 'partition') expect(sent).toEqual(inOrder)
    // One by one it would be 30 s, and by the places of ten requests 3 s.
    expect(environment.monotonicMs()).toBeLessThan(10 * FIND_MS)
  },
)

it('what has failed waits for its pause, though the clock of the worker before this one was an hour ahead', async () => {
  const environment = new ManualEnvironment()
  const sent: number[] = []
  const retry = { schedule_ms: [2_000, 5_000], jitter: 0 }
  const worker = workerOf(bookOf({ retry }, 2, environment.wallMs() + 3_600_000), environment, sent)
  await until(() => sent.length > 0, { environment, stepMs: 100 })
  worker.close()
  expect(environment.monotonicMs()).toBeGreaterThanOrEqual(5_000)
  expect(environment.monotonicMs()).toBeLessThan(6_000)
})

it('what has failed waits for its pause, though the clock is set back by an hour while its key is being read', async () => {
  const environment = new ManualEnvironment()
  const sent: number[] = []
  const retry = { schedule_ms: [2_000, 5_000], jitter: 0 }
  const book = bookOf({ retry, ordering: 'key' }, 2, environment.wallMs())
  const worker = workerOf(book, environment, sent)
  const backMs = environment.wallMs() - 3_600_000
  environment.advance(FIND_MS / 2)
  environment.wallMs = () => backMs + Math.floor(environment.monotonicMs())
  await until(() => sent.length > 0, { environment, stepMs: 100 })
  worker.close()
  expect(environment.monotonicMs()).toBeLessThan(6_000)
})

it.each([
  { retry: { profile: 'later' } },
  { rate_limit: { limit: 1, window: '1s', algorithm: 'later' } },
  { filter: [{ header: 'region', not_in: ['eu'], later: 1 }] },
])('a webhook with words of a later release waits for that: %j', async (settings) => {
  const environment = new ManualEnvironment()
  const sent: number[] = []
  const worker = workerOf(bookOf(settings as unknown as Partial<Definition>), environment, sent)
  await until(() => environment.monotonicMs() > 2_000, { environment, stepMs: 100 })
  worker.close()
  expect(sent).toEqual([])
})

it('a broker that leads no more abandons its requests, which would come behind those of the next one', async () => {
  const environment = new ManualEnvironment()
  const requests: string[] = []
  const worker = workerOf(bookOf({ ordering: 'partition' }), environment, [], {
    send: (_, pending) => {
      requests.push('sent')
      pending?.add({ abandon: () => requests.push('abandoned') })
      return new Promise(() => {})
    },
  })
  await until(() => {
    environment.advance(FIND_MS)
    return requests.length > 0
  })
  worker.close()
  expect(requests).toEqual(['sent', 'abandoned'])
})

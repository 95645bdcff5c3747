import { expect, it } from 'vitest'
import { until } from '../../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import type { HttpSender } from '../../../base/http-sender.ts'
import { silentLogger } from '../../../base/logger.ts'
import type { Uuid } from '../../../base/uuid.ts'
import { Keyring } from '../../../model/security/keyring.ts'
import { partitionKey } from '../../../state-machine/service/outbox/outbox.ts'
import { UNRESTRICTED_ACCESS } from '../../../state-machine/service/service-access.ts'
import type { PartitionId, SourceRecord } from '../../../state-machine/service/service-machine.ts'
import type { WebhookDefinition } from '../definition.ts'
import { WebhookStore } from '../state/webhook-store.ts'
import { WebhookWorker } from './webhook-worker.ts'

const TOPIC = 'orders'
const SOURCE: PartitionId = { topicId: 'a topic of sixteen'.slice(0, 16) as Uuid, partition: 0 }
const PENDING_COUNT = 300
/** Latency of a record lookup on the partition leader. */
const LOOKUP_MS = 100

/**
 * Creates the stored state of a webhook with `PENDING_COUNT` deliveries that the previous leader left
 * unfinished. Each has failed `attempts` times and is due at `dueMs`.
 */
function storeOf(definition: Partial<WebhookDefinition>, attempts = 0, dueMs = 0): WebhookStore {
  const store = new WebhookStore()
  const webhook = {
    ...{ id: 'hook', version: 1, secrets: [], pause: null, failingSinceMs: null },
    definition: { url: 'https://receiver', topics: [TOPIC], ...definition },
  }
  store.apply({ kind: 'webhook', webhook })
  const opened = Array.from({ length: PENDING_COUNT }, (_, offset) => [offset, attempts, dueMs] as const)
  const position = { source: SOURCE, nextOffset: PENDING_COUNT, endOffset: null, isDetached: false }
  store.apply({
    kind: 'cursor-updated',
    update: {
      id: 'hook',
      cursor: partitionKey(SOURCE),
      ...position,
      finished: [],
      upserted: opened,
      isReset: true,
    },
  })
  return store
}

function recordAt(offset: number): SourceRecord {
  const key = Buffer.from(`k${offset % 3}`)
  const value = Buffer.from(String(offset))
  return { source: SOURCE, topic: TOPIC, offset, timestamp: 0, key, value, headers: [] }
}

/** Creates a worker whose receiver returns 200, unless `senderOverrides` replaces `send`. */
function workerOf(
  store: WebhookStore,
  environment: ManualEnvironment,
  sent: number[],
  senderOverrides: Partial<HttpSender> = {},
): WebhookWorker {
  return new WebhookWorker(store, {
    saturatedTopics: () => new Set(),
    isOutboxFull: () => false,
    submit: () => ({ decided: undefined, committed: new Promise(() => {}) }),
    access: UNRESTRICTED_ACCESS,
    sourceTopics: {
      find: (name) => (name === TOPIC ? { topicId: SOURCE.topicId, partitionCount: 1 } : null),
      longPoll: () => new Promise(() => {}),
      read: async () => null,
      endOf: async () => null,
      passBarrier: async () => true,
      offsetAt: async () => null,
    },
    lookups: {
      find: async (_, offsets) => {
        await new Promise<void>((resolve) => environment.setTimer(LOOKUP_MS, resolve))
        return { records: offsets.map(recordAt), endOffset: offsets.at(-1)! + 1 }
      },
      passBarrier: async () => true,
      configOf: () => null,
      createTopic() {},
    },
    keyring: new Keyring(),
    sender: {
      async send({ body }) {
        sent.push(Number(body))
        return { status: 200, headers: {}, body: '' }
      },
      validateUrl: async () => null,
      close: async () => {},
      ...senderOverrides,
    },
    environment,
    logger: silentLogger,
  })
}

it.each(['none', 'key', 'partition'] as const)(
  'reads pending records in batches after a failover, with ordering %s',
  async (ordering) => {
    const environment = new ManualEnvironment()
    const sent: number[] = []
    const worker = workerOf(storeOf({ ordering }), environment, sent)
    await until(() => sent.length === PENDING_COUNT, { environment, stepMs: 10 })
    worker.close()
    const inOrder = Array.from({ length: PENDING_COUNT }, (_, offset) => offset)
    expect(sent.toSorted((a, b) => a - b)).toEqual(inOrder)
    if (ordering === 'partition') expect(sent).toEqual(inOrder)
    // Reading one record at a time would take 30 s, and ten at a time 3 s.
    expect(environment.monotonicMs()).toBeLessThan(10 * LOOKUP_MS)
  },
)

it("waits only for the retry delay if the previous leader's clock was an hour ahead", async () => {
  const environment = new ManualEnvironment()
  const sent: number[] = []
  const retry = { schedule_ms: [2_000, 5_000], jitter: 0 }
  const worker = workerOf(storeOf({ retry }, 2, environment.wallMs() + 3_600_000), environment, sent)
  await until(() => sent.length > 0, { environment, stepMs: 100 })
  worker.close()
  expect(environment.monotonicMs()).toBeGreaterThanOrEqual(5_000)
  expect(environment.monotonicMs()).toBeLessThan(6_000)
})

it('waits only for the retry delay if the clock is set back while the record key is being read', async () => {
  const environment = new ManualEnvironment()
  const sent: number[] = []
  const retry = { schedule_ms: [2_000, 5_000], jitter: 0 }
  const store = storeOf({ retry, ordering: 'key' }, 2, environment.wallMs())
  const worker = workerOf(store, environment, sent)
  const backMs = environment.wallMs() - 3_600_000
  environment.advance(LOOKUP_MS / 2)
  environment.wallMs = () => backMs + Math.floor(environment.monotonicMs())
  await until(() => sent.length > 0, { environment, stepMs: 100 })
  worker.close()
  expect(environment.monotonicMs()).toBeLessThan(6_000)
})

it.each([
  { retry: { profile: 'later' } },
  { rate_limit: { limit: 1, window: '1s', algorithm: 'later' } },
  { filter: [{ header: 'region', not_in: ['eu'], later: 1 }] },
])('does not deliver for a webhook with settings from a newer release: %j', async (settings) => {
  const environment = new ManualEnvironment()
  const sent: number[] = []
  const worker = workerOf(storeOf(settings as unknown as Partial<WebhookDefinition>), environment, sent)
  await until(() => environment.monotonicMs() > 2_000, { environment, stepMs: 100 })
  worker.close()
  expect(sent).toEqual([])
})

it("aborts in-flight requests on losing leadership, so that they do not arrive after the new leader's", async () => {
  const environment = new ManualEnvironment()
  const requests: string[] = []
  const worker = workerOf(storeOf({ ordering: 'partition' }), environment, [], {
    send: (_, pending) => {
      requests.push('sent')
      pending?.add({ abort: () => requests.push('abandoned') })
      return new Promise(() => {})
    },
  })
  await until(() => {
    environment.advance(LOOKUP_MS)
    return requests.length > 0
  })
  worker.close()
  expect(requests).toEqual(['sent', 'abandoned'])
})

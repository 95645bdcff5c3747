import { beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import { until } from '../../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import type { HttpSender } from '../../../base/http-sender.ts'
import { silentLogger } from '../../../base/logger.ts'
import type { Uuid } from '../../../base/uuid.ts'
import { Keyring } from '../../../model/security/keyring.ts'
import { partitionKey } from '../../../state-machine/service/output-buffer/output-buffer.ts'
import { UNRESTRICTED_ACCESS } from '../../../state-machine/service/service-access.ts'
import type { PartitionId, SourceRecord } from '../../../state-machine/service/service-machine.ts'
import type { WebhookDefinition } from '../definition.ts'
import { WebhookStore } from '../state/webhook-store.ts'
import { WebhookWorker } from './webhook-worker.ts'

let environment: ManualEnvironment
/** The offsets of the records that the receiver has accepted. */
let sent: number[]
beforeEach(() => {
  environment = new ManualEnvironment()
  sent = []
})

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
    id: 'hook',
    version: '1',
    secrets: [],
    pause: null,
    failingSinceMs: null,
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
  return { source: SOURCE, topic: TOPIC, offset, leaderEpoch: 1, timestamp: 0, key, value, headers: [] }
}

/** Creates a worker whose receiver returns 200, unless `senderOverrides` replaces `send`. */
function startWorker(store: WebhookStore, senderOverrides: Partial<HttpSender> = {}): WebhookWorker {
  const worker = new WebhookWorker(store, {
    saturatedTopics: () => new Set(),
    isOutputFull: () => false,
    submit: () => ({ decided: undefined, committed: new Promise(() => {}) }),
    access: UNRESTRICTED_ACCESS,
    sourceTopics: {
      find: (name) => (name === TOPIC ? { topicId: SOURCE.topicId, partitionCount: 1 } : null),
      longPoll: () => new Promise(() => {}),
      read: async () => null,
      endOf: async () => null,
      passBarrier: async () => true,
      findByKeys: async () => null,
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
  onTestFinished(() => worker.close())
  return worker
}

it.each(['none', 'key', 'partition'] as const)(
  'reads pending records in batches after a failover, with ordering %s',
  async (ordering) => {
    startWorker(storeOf({ ordering }))
    await until(() => sent.length === PENDING_COUNT, { environment, stepMs: 10 })
    const inOrder = Array.from({ length: PENDING_COUNT }, (_, offset) => offset)
    expect(sent.toSorted((a, b) => a - b)).toEqual(inOrder)
    if (ordering === 'partition') expect(sent).toEqual(inOrder)
    // Reading one record at a time would take 30 s, and ten at a time 3 s.
    expect(environment.monotonicMs()).toBeLessThan(10 * LOOKUP_MS)
  },
)

it("waits only for the retry delay if the previous leader's clock was an hour ahead", async () => {
  const retry = { schedule_ms: [2_000, 5_000], jitter: 0 }
  startWorker(storeOf({ retry }, 2, environment.wallMs() + 3_600_000))
  await until(() => sent.length > 0, { environment, stepMs: 100 })
  expect(environment.monotonicMs()).toBeGreaterThanOrEqual(5_000)
  expect(environment.monotonicMs()).toBeLessThan(6_000)
})

it('waits only for the retry delay if the clock is set back while the record key is being read', async () => {
  const retry = { schedule_ms: [2_000, 5_000], jitter: 0 }
  const store = storeOf({ retry, ordering: 'key' }, 2, environment.wallMs())
  startWorker(store)
  const backMs = environment.wallMs() - 3_600_000
  environment.advance(LOOKUP_MS / 2)
  environment.wallMs = () => backMs + Math.floor(environment.monotonicMs())
  await until(() => sent.length > 0, { environment, stepMs: 100 })
  expect(environment.monotonicMs()).toBeLessThan(6_000)
})

it.each([
  { retry: { profile: 'later' } },
  { rate_limit: { limit: 1, window: '1s', algorithm: 'later' } },
  { filter: [{ header: 'region', not_in: ['eu'], later: 1 }] },
])('does not deliver for a webhook with settings from a newer release: %j', async (settings) => {
  startWorker(storeOf(settings as unknown as Partial<WebhookDefinition>))
  await until(() => environment.monotonicMs() > 2_000, { environment, stepMs: 100 })
  expect(sent).toEqual([])
})

it("aborts in-flight requests on losing leadership, so that they do not arrive after the new leader's", async () => {
  const requests: string[] = []
  const worker = startWorker(storeOf({ ordering: 'partition' }), {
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

it('resends a throttled record without using up its attempts', async () => {
  const store = storeOf({ ordering: 'partition', retry: { schedule_ms: [] } })
  startWorker(store, { send: async () => ({ status: 429, headers: {}, body: '' }) })
  await until(() => environment.monotonicMs() > 6_000, { environment, stepMs: 100 })
  expect(store.counts).toMatchObject({ throttled: 3, failed: 0, dead: 0 })
})

it.each([
  ['dead_letter', PENDING_COUNT / 3],
  ['wait', 0],
] as const)(
  'with when_parked_full=%s, dead-letters %i records of three failing keys',
  async (policy, dead) => {
    const definition = { ordering: 'key', max_parked: PENDING_COUNT, when_parked_full: policy } as const
    const store = storeOf(definition, 5, environment.wallMs() + 10_000)
    startWorker(store)
    await until(() => environment.monotonicMs() > 2_000, { environment, stepMs: 100 })
    expect(store.counts.dead).toBe(dead)
  },
)

it('starts many webhooks in time slices, and lets none deliver before all can', async () => {
  const store = storeOf({})
  const { webhook } = store.get('hook')!
  for (const id of ['second', 'last']) store.apply({ kind: 'webhook', webhook: { ...webhook, id } })
  let nowMs = 0
  const slowClock = vi.spyOn(environment, 'monotonicMs').mockImplementation(() => (nowMs += 10))
  startWorker(store)
  slowClock.mockRestore()
  expect([store.statusOf('hook')?.waiting, store.statusOf('last')]).toEqual([0, null])
  await until(() => sent.length > 0, { environment })
  expect(store.statusOf('last')).not.toBeNull()
})

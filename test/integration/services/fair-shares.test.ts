import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../../src/base/environment.ts'
import { MemoryPool } from '../../../src/base/memory-pool.ts'
import { validateQuotaOps } from '../../../src/broker/api/admin/client-quota-validation.ts'
import { FetchSessions } from '../../../src/broker/api/data/fetch-sessions.ts'
import { groupCodec } from '../../../src/broker/coordinator/groups/group-codec.ts'
import { transactionCodec } from '../../../src/broker/coordinator/transactions/transaction-codec.ts'
import { TRANSACTION_CONFIG_DEFAULTS } from '../../../src/broker/coordinator/transactions/transaction-config.ts'
import { TransactionMachine } from '../../../src/broker/coordinator/transactions/transaction-machine.ts'
import { parseNumbersByName } from '../../../src/broker/options/service-options.ts'
import { type Waiter, WaitingWorkers } from '../../../src/extensions/jobs/state/leases/waiting-workers.ts'
import { HubPool } from '../../../src/extensions/keyspace/pubsub/hub-pool.ts'
import { LockMachine } from '../../../src/extensions/locks/state/lock-machine.ts'
import type { Webhook } from '../../../src/extensions/webhooks/state/commands.ts'
import {
  UNFINISHED_DELIVERY_BYTES,
  WebhookStore,
} from '../../../src/extensions/webhooks/state/webhook-store.ts'
import { defaultFetchRequest } from '../../../src/protocol/generated/produce-fetch.ts'
import { PendingRequests } from '../../../src/state-machine/pending-requests.ts'
import { MemoryBudget, ONE_REPLICA } from '../../../src/state-machine/service/memory-budget.ts'
import { ServicePort } from '../../../src/state-machine/service/service-port.ts'
import type { EventCodec } from '../../../src/state-machine/state-machine.ts'
import { fakeServiceContext } from '../../support/fakes/service-context.ts'
import { limitedMemory } from '../../support/fakes/service-memory-budget.ts'
import { commitOf, GroupMachineFixture, offsetOf } from '../../support/fixtures/group-machine-fixture.ts'
import { ReceiptsFixture } from '../../support/fixtures/receipts-fixture.ts'
import { SchedulerFixture } from '../../support/fixtures/scheduler-fixture.ts'
import { STORES } from '../../support/fixtures/service-item-stores.ts'

const BYTES = 2_000_000
const TIMERS = { add() {} }
const half = () => 50

/** Takes one more unit of a shared capacity for a user's resource. Returns false if that is rejected. */
type Take = (user: string, resource: string, index: number) => boolean

function createMemory(bytes = BYTES) {
  const config = {
    totalBytes: () => bytes,
    storageBytes: () => bytes,
    fraction: () => 1,
    userPercent: half,
    resourcePercent: () => 80,
  }
  return new MemoryBudget('test', ONE_REPLICA, config).open()
}

function queues(take: (fixture: SchedulerFixture, queue: string) => boolean): () => Take {
  return () => {
    const fixture = new SchedulerFixture(0, { jobs: createMemory() })
    return (name, queue) => {
      // The default retention would give way to new jobs.
      const settings = { retention_jobs: 10_000 }
      fixture.execute({ kind: 'put-queue', queue, settings, owner: { name, clientHost: '' } })
      return take(fixture, queue)
    }
  }
}

function enqueue(fixture: SchedulerFixture, queue: string, payloadBytes: number, length = 1): boolean {
  const jobs = Array.from({ length }, () => ({ payload: '1'.repeat(payloadBytes) }))
  return fixture.execute({ kind: 'enqueue', queue, jobs }).kind === 'enqueued'
}

/** Returns a function with which a user's worker requests up to 1,000 jobs of a queue, and gets its reply index. */
function workersOf(fixture: SchedulerFixture) {
  fixture.execute({ kind: 'put-queue', queue: 'q', settings: {} })
  return (principal: string, index: number, waitMs = 0) => {
    fixture.context = { principal }
    const take = { id: `${principal} ${index}`, owner: '', leaseMs: 30_000, countMax: 1_000, waitMs }
    return fixture.submit({ kind: 'poll', queue: 'q', reports: [], take })
  }
}

/** The capacities that are divided between users, and also between the resources of one user. */
const PER_RESOURCE: Record<string, () => Take> = {
  'job rows': queues((fixture, queue) => enqueue(fixture, queue, 1, 20)),
  'job payloads': queues((fixture, queue) => enqueue(fixture, queue, 5_000)),
  'job results': queues((fixture, queue) => {
    if (!enqueue(fixture, queue, 1)) return false
    const reports = [{ ...fixture.take(queue)!, action: 'complete', result: '1'.repeat(5_000) } as const]
    return JSON.stringify(fixture.execute({ kind: 'poll', queue, reports })).includes('"ok"')
  }),
  'webhook retries'() {
    const store = new WebhookStore(createMemory())
    return (name, id, index) => {
      const webhook = { id, owner: { name }, definition: {} } as Webhook
      const fits = store.canGrow(webhook, index)
      if (fits) store.memoryOf(webhook).add(UNFINISHED_DELIVERY_BYTES)
      return fits
    }
  },
  'growth of existing state'() {
    const { state } = createMemory()
    return (user, resource, index) => {
      const account = state.of(user).resource(resource)
      const fits = index === 0 ? account.fits(100) : account.canGrow(100)
      if (fits) account.add(100)
      return fits
    }
  },
}

const PER_USER: Record<string, () => Take> = {
  ...PER_RESOURCE,
  subscriptions() {
    const hubs = new HubPool(new ServicePort())
    return (user, _resource, index) => hubs.hubOf(user).add(user, [`p${user}:${index}*`]) === null
  },
  'receipts of outbox rows'() {
    const fixture = new ReceiptsFixture(limitedMemory(BYTES / 4, 50))
    const ids = Array.from({ length: 500 }, (_, index) => `${index}`.padEnd(32, '.'))
    return (user, _resource, index) => 'applied' in Object(fixture.send(`${user}${index}`, 1, ids, user))
  },
  'waiting workers'() {
    const waiting = new WaitingWorkers(half)
    return (user, _resource, index) =>
      waiting.add({ queue: 'q', user, request: `${user} ${index}` } as Waiter) === null
  },
  'running jobs of a queue'() {
    const fixture = new SchedulerFixture(0, { jobs: createMemory(1_000 * BYTES) })
    const take = workersOf(fixture)
    return (user, _resource, index) => {
      enqueue(fixture, 'q', 1, 1_000)
      const reply = fixture.replies[take(user, index)]
      return reply?.kind === 'polled' && reply.jobs.length > 0
    }
  },
  'pending requests of a service'() {
    const requests = new PendingRequests({
      environment: new ManualEnvironment(),
      log: { endOffset: 0, highWatermark: 0, confirmLeadership: () => null },
      commitTimeoutMs: 1,
      pendingMax: 1_000,
      userPercent: half,
      overloads: { queue: 0, share: 0 },
    })
    return (user) => requests.register(() => {}, null, user) !== null
  },
  'waiters of a lock'() {
    const machine = new LockMachine(0, limitedMemory(100 * BYTES, 50).state)
    return (principal, _resource, index) => {
      const request = {
        name: 'l',
        id: `${principal} ${index}`,
        owner: '',
        data: '',
        limit: 1,
        ttlMs: 1,
        delayMs: 0,
      }
      const { events, replies = [] } = machine.decide({ kind: 'acquire', request, waitMs: 1 }, 0, {
        ...fakeServiceContext(),
        principal,
      })
      for (const event of events) machine.apply(event)
      return replies[0]?.reply.kind !== 'too-many'
    }
  },
  'fetch sessions'() {
    const sessions = new FetchSessions(new ManualEnvironment(), 100, { userPercent: half })
    return (user) => {
      const { count } = sessions
      sessions.plan({ ...defaultFetchRequest(), sessionEpoch: 0 }, 12, user)
      return sessions.count > count
    }
  },
  'committed offsets'() {
    const fixture = new GroupMachineFixture({ memoryBytesMax: BYTES, userMemoryPercent: half })
    return (user, _resource, index) => {
      const commit = commitOf({ groupId: `${user} ${index >> 8}`, user, offsets: [offsetOf(index, 1)] })
      return fixture.request<'commit'>(commit).errors[0] === 'NONE'
    }
  },
}

for (const [name, open] of Object.entries(STORES))
  PER_USER[name] = () => {
    // The fifth user gets a 32nd of the pool. Its first jobs also need a queue of 14 KB.
    const store = open(limitedMemory(name.includes('job') ? 700_000 : BYTES / 4, 50), TIMERS)
    return (user, _resource, index) => !store.add(user, index).includes('service.memory')
  }

function fill(take: Take, user: string, resource = user): number {
  let count = 0
  while (take(user, resource, count)) if (++count === 100_000) throw new Error('nothing was rejected')
  return count
}

it.each(Object.entries(PER_USER))('four users cannot exhaust the capacity for %s', (_name, open) => {
  const take = open()
  for (const user of ['a', 'b', 'c', 'd']) fill(take, user)
  expect(take('ann', 'ann', 0)).toBe(true)
})

it.each(Object.entries(PER_RESOURCE))(
  "one resource cannot exhaust its owner's share of %s",
  (_name, open) => {
    const take = open()
    expect(fill(take, 'ann', 'first')).toBeLessThan(10 * fill(take, 'ann', 'second'))
  },
)

it('offers a job to a worker that waits behind a user with no share of the running jobs left', () => {
  const fixture = new SchedulerFixture(0, { jobs: createMemory(1_000 * BYTES) })
  const take = workersOf(fixture)
  for (let index = 0; index < 5; index++) {
    enqueue(fixture, 'q', 1, 1_000)
    take('bob', index)
  }
  const waiting = ['bob', 'ann'].map((user) => take(user, 5, 1_000))
  enqueue(fixture, 'q', 1)
  expect(waiting.map((index) => fixture.replies[index])).toMatchObject([
    undefined,
    { jobs: [{ attempt: 1 }] },
  ])
})

/** Returns the last event, as a new coordinator reads it after compaction. */
function lastStored<Event>(events: readonly Event[], codec: EventCodec<Event>): Event {
  const { key, value, headers } = codec.encode(events.at(-1)!)
  return codec.decode(key, value, headers)!
}

it("keeps a group charged to its first user after another user's commit and a coordinator change", () => {
  const first = new GroupMachineFixture()
  const next = new GroupMachineFixture()
  for (const user of ['ann', 'bob']) first.request(commitOf({ user, offsets: [offsetOf(0, 1)] }))
  next.machine.apply(
    lastStored(
      first.events.map(({ event }) => event),
      groupCodec,
    ),
  )
  next.request(commitOf({ user: 'bob', offsets: [offsetOf(0, 2)] }))
  expect(next.memory.total.of('ann').usedBytes).toBe(first.memory.total.usedBytes)
})

it('keeps a transactional ID charged to its first user across coordinator changes', () => {
  let machine = new TransactionMachine(TRANSACTION_CONFIG_DEFAULTS)
  for (const user of ['ann', 'bob']) {
    const init = {
      kind: 'init',
      transactionalId: 't',
      freshProducerId: 1,
      timeoutMs: 1,
      expected: null,
      user,
    } as const
    const { events } = machine.decide(init, 0, fakeServiceContext())
    const memory = new MemoryPool()
    machine = new TransactionMachine(TRANSACTION_CONFIG_DEFAULTS, memory)
    machine.apply(lastStored(events, transactionCodec))
    expect([...memory.users.keys()]).toEqual(['ann'])
  }
})

it('rejects a quota for a name with the prefix of an ACL principal, but can remove one', () => {
  const errorOf = (remove: boolean) =>
    validateQuotaOps(new Map([['user', 'User:ann']]), [{ key: 'producer_byte_rate', value: 1, remove }])
  expect(JSON.stringify(errorOf(false))).toContain('omit the User: prefix')
  expect(errorOf(true)).toBeNull()
})

it('applies a memory override with or without that prefix', () => {
  expect(Object.fromEntries(parseNumbersByName(['User:ann:80', 'bob:10', 'User:5']))).toEqual({
    ann: 80,
    bob: 10,
    User: 5,
  })
})

import { markOf } from '../../src/base/sketch/element-mark.ts'
import type { Uuid } from '../../src/base/uuid.ts'
import type { Change } from '../../src/extensions/counters/changes.ts'
import { counterCodec } from '../../src/extensions/counters/counter-event.ts'
import { CounterMachine } from '../../src/extensions/counters/machine.ts'
import { delayedCodec } from '../../src/extensions/delayed/delayed-event.ts'
import { DelayedMachine } from '../../src/extensions/delayed/machine.ts'
import { LockMachine } from '../../src/extensions/locks/machine.ts'
import { LimiterMachine } from '../../src/extensions/rate-limiter/machine.ts'
import { SchedulerMachine } from '../../src/extensions/scheduler/machine.ts'
import { WebhookMachine } from '../../src/extensions/webhooks/machine.ts'
import type { EventCodec } from '../../src/machine/machine.ts'
import type { Agenda } from '../../src/machine/moments/agenda.ts'
import type { PartitionMemory } from '../../src/machine/system/memory-budget.ts'
import { packedEvents } from '../../src/machine/system/packed-events.ts'
import type { SystemMachine, SystemNow } from '../../src/machine/system/system-machine.ts'
import { systemNow } from './system-now.ts'

const NOW_MS = 1_766_000_000_000
const TOPIC = { topicId: 'a topic with 16b' as Uuid, partition: 0 }

/** A machine that holds numbered items of several users. */
export interface Store {
  /** Returns the reply as JSON. */
  add(user: string, index: number): string
  remove(user: string, index: number): void
  /** The machine's state as encoded events. */
  checkpoint(): Iterable<Buffer>
  load(events: Iterable<Buffer>): void
}

type OpenStore = (memory: PartitionMemory, agenda: Agenda) => Store

let idCount = 0

function nowOf(principal: string): SystemNow {
  return { ...systemNow(NOW_MS, TOPIC), principal, uniqueId: () => String(idCount++).padStart(22, '0') }
}

function ownerOf(name: string) {
  return { name, clientHost: '10.0.0.1' }
}

/** Applies events as a replay does, so that their strings are not shared with the command. */
function driverOf<Command, Event extends object>(
  machine: SystemMachine<Command, Event, unknown, never>,
  codec: EventCodec<Event> = packedEvents(),
) {
  const load = (values: Iterable<Buffer>) => {
    for (const value of values) machine.apply(codec.decode(null, value)!)
  }
  const apply = (events: readonly Event[]) => load(events.map((event) => codec.encode(event).value!))
  return {
    load,
    apply,
    *checkpoint() {
      const events = machine.checkpoint()
      for (let next = events.next(); next.done !== true; next = events.next())
        if (next.value !== null) yield Buffer.from(codec.encode(next.value).value!)
    },
    run(user: string, ...commands: readonly Command[]): string {
      const replies = commands.map((command) => {
        const decision = machine.decide(command, 0, nowOf(user))
        apply(decision.events)
        return decision.replies
      })
      return JSON.stringify(replies)
    },
  }
}

function counters(
  changesOf: (name: string, index: number) => readonly Change[],
  namespaceOf = (user: string, index: number) => `${user}${index % 8}`,
  isTimed = false,
): OpenStore {
  return (memory, agenda) => {
    const driver = driverOf(new CounterMachine(agenda, memory), counterCodec)
    const change = (user: string, index: number, changes: readonly Change[]) =>
      driver.run(user, { kind: 'change', namespace: namespaceOf(user, index), changes }, { kind: 'settle' })
    return {
      ...driver,
      add(user, index) {
        const [namespace, name] = [namespaceOf(user, index), `visitor-${index}`]
        const reply = change(user, index, changesOf(name, index))
        if (!isTimed) return reply
        return (
          reply +
          driver.run(user, { kind: 'time', namespace, name }) +
          change(user, index, changesOf(name, index))
        )
      },
      remove: (user, index) => void change(user, index, [{ kind: 'delete', name: `visitor-${index}` }]),
    }
  }
}

let visitCount = 0
const increment = (name: string): Change[] => [{ kind: 'add', name, by: 1 }]
const visit = (name: string, index: number): Change[] => [
  { kind: 'note', name, sketch: 'uniques', key: markOf(Buffer.from(String(index))), by: 1 },
]

const limits: OpenStore = (memory) => {
  const driver = driverOf(new LimiterMachine(memory.state))
  const placeOf = (user: string, index: number) => ({ domain: `${user}${index % 8}`, name: `limit-${index}` })
  return {
    ...driver,
    add(user, index) {
      const { domain, name } = placeOf(user, index)
      return driver.run(user, {
        kind: 'set',
        domain,
        rule: { name, limit: 5, window: '1h' },
        owner: ownerOf(user),
      })
    },
    remove: (user, index) => void driver.run(user, { kind: 'delete', ...placeOf(user, index) }),
  }
}

function schedules(target: { topic: string } | { worker: string }, runCount: number): OpenStore {
  return (memory, agenda) => {
    const driver = driverOf(new SchedulerMachine(agenda, 0, memory.state))
    const definition = { pattern: '0 * * * *', target, overlap: 'allow_all' } as const
    return {
      ...driver,
      add(user, index) {
        const id = `${user}-${index}`
        const reply = driver.run(user, {
          kind: 'put',
          schedules: [{ id, definition, endMs: null, owner: ownerOf(user) }],
        })
        for (let run = 0; run < runCount; run++) driver.run(user, { kind: 'trigger', id })
        return reply
      },
      remove: (user, index) => void driver.run(user, { kind: 'delete', id: `${user}-${index}` }),
    }
  }
}

const webhooks: OpenStore = (memory) => {
  const driver = driverOf(new WebhookMachine(memory))
  const definition = { url: 'https://example.com/hooks/orders', topics: ['orders'] }
  const starts = [{ source: TOPIC, offset: 0, isAtEnd: true }]
  return {
    ...driver,
    add: (user, index) =>
      driver.run(user, {
        kind: 'put',
        id: `${user}-${index}`,
        definition,
        secret: null,
        starts,
        owner: ownerOf(user),
      }),
    remove: (user, index) => void driver.run(user, { kind: 'delete', id: `${user}-${index}` }),
  }
}

const locks: OpenStore = (memory) => {
  const driver = driverOf(new LockMachine(0, memory.state))
  // Every second request waits for the lock of the one before it.
  const placeOf = (user: string, index: number) => ({ name: `${user}-${index >> 1}`, id: `${user}-${index}` })
  const ask = { owner: 'worker-1', data: '', limit: 1, ttlMs: 1_000, delayMs: 0 }
  return {
    ...driver,
    add: (user, index) =>
      driver.run(user, { kind: 'acquire', ask: { ...ask, ...placeOf(user, index) }, waitMs: 1_000 }),
    remove: (user, index) => void driver.run(user, { kind: 'leave', ...placeOf(user, index) }),
  }
}

function delayedRecords(isNamed: boolean): OpenStore {
  return (memory, agenda) => {
    const machine = new DelayedMachine(agenda, memory.state)
    const driver = driverOf(machine, delayedCodec)
    const topicOf = (user: string, index: number) => `${user}${index % 8}`
    const roomOf = (user: string, index: number) => ({
      topicId: topicOf(user, index).padEnd(16) as Uuid,
      partition: 0,
    })
    return {
      ...driver,
      add(user, index) {
        const [room, topic] = [roomOf(user, index), topicOf(user, index)]
        const ids = isNamed ? [index, `order-${index}`] : []
        const digest = [{ kind: 'waiting', room, topic, rows: [index, NOW_MS + index], ids }]
        if (machine.isFull(digest, user))
          return `${memory.state.of(user).rejection(10_000) ?? 'service.memory'}`
        driver.apply(machine.takeDigest(digest, nowOf(user)))
        return ''
      },
      remove: (user, index) => driver.apply(machine.topicGone(roomOf(user, index).topicId)),
    }
  }
}

/** One store for each kind of state that a client can create. */
export const STORES: Readonly<Record<string, OpenStore>> = {
  counters: counters(increment),
  'counter namespaces': counters(increment, (user, index) => `${user}.10.77.${index}`),
  'counters with a TTL': counters((name) => [...increment(name), { kind: 'expire', name, seconds: 60 }]),
  'counter sketches': counters(visit),
  'counter windows': counters((name) => [...increment(name), ...visit(name, visitCount++)], undefined, true),
  'rate limits': limits,
  schedules: schedules({ topic: 'runs' }, 10),
  'schedules with workers': schedules({ worker: 'reports' }, 3),
  webhooks,
  'locks and waiters': locks,
  'delayed records': delayedRecords(false),
  'delayed records with a schedule-id': delayedRecords(true),
}

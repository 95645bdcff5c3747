import { unpack } from 'msgpackr'
import { describe, expect, it } from 'vitest'
import { fakeServiceContext } from '../../../../test/support/fakes/service-context.ts'
import { silentLogger } from '../../../base/logger.ts'
import type { ClientCommand } from '../adapter/adapter-command.ts'
import { type AdapterEvent, adapterCodec } from '../adapter/adapter-event.ts'
import { PoisonPills } from '../adapter/poison-pills.ts'
import { ServiceAdapter } from '../adapter/service-adapter.ts'
import { unlimitedMemory } from '../memory-budget.ts'
import { messagePackCodec } from '../message-pack-codec.ts'
import type { ServiceMachine, Session } from '../service-machine.ts'
import { REPLIES_LOST } from './idempotency-store.ts'
import type { SessionEvent } from './session.ts'
import { ITEM_RETENTION_MS, ITEMS_MAX, SessionTable } from './session-table.ts'

type Command = { readonly kind: string; readonly reply?: string; readonly session?: Session }

const CODEC = adapterCodec(messagePackCodec<object>())
/** Replies with the command's `reply`, except to 'wait'. */
const MACHINE: ServiceMachine<Command, object, unknown> = {
  decide: ({ kind, reply }, requestId) => ({
    events: [],
    replies: kind === 'wait' ? [] : [{ requestId, reply, isRepeatable: kind === 'read' }],
  }),
  sessionOf: ({ session }) => session,
  apply() {},
  checkpoint: () => [].values(),
}

function load(events: Iterable<AdapterEvent<object> | null> = [], timeline = 0) {
  const pills = new PoisonPills(silentLogger, 0)
  const adapter = new ServiceAdapter(
    MACHINE,
    () => 'no-topic',
    pills,
    1e6,
    undefined,
    undefined,
    undefined,
    null,
    null,
    timeline,
  )
  const log: AdapterEvent<object>[] = []
  const append = (event: AdapterEvent<object>) => {
    const { key, value, headers } = CODEC.encode(event)
    log.push(CODEC.decode(key, value, headers)!)
    adapter.apply(log.at(-1)!)
  }
  for (const event of events) if (event !== null) append(event)
  let requestId = 0
  const submit = (command: Command, origin: Partial<ClientCommand<Command>> = {}, featureLevel = 2) => {
    const context = { ...fakeServiceContext(), featureLevel }
    const { events, replies } = adapter.decide({ kind: 'command', command, ...origin }, requestId++, context)
    events.forEach(append)
    return replies[0]?.reply
  }
  const send = (sequence: number, reply: string, kind = 'write', sender = 'a', followsFailure = false) =>
    submit({ kind, reply, session: { sender, sequence, followsFailure } })
  return { adapter, log, submit, send }
}

describe("a broker's session", () => {
  it('returns the first reply to a retry after a failover, and does not run an older command', () => {
    const first = load()
    first.send(2, 'first')
    const { send } = load(first.adapter.checkpoint())
    expect([send(2, 'again'), send(1, 'late'), send(3, 'next')]).toEqual(['first', REPLIES_LOST, 'next'])
  })

  it('logs a command without an effect only after a failure', () => {
    const { send, log } = load()
    expect([send(1, 'first', 'read'), send(1, 'again', 'read'), log.length]).toEqual(['first', 'again', 0])
    send(2, 'first', 'read', 'a', true)
    expect(send(1, 'late')).toEqual(REPLIES_LOST)
  })

  it('does not run the retry of a command that is waiting', () => {
    const { send } = load()
    send(1, '', 'wait')
    expect(send(1, 'again')).toEqual({ rejected: 'unavailable' })
  })

  it('loses its reply in an erasure or on another timeline, but not its sequence number', () => {
    const { send, submit, log, adapter } = load()
    send(1, 'secret')
    expect(load(log, 1).send(1, 'again')).toEqual(REPLIES_LOST)
    submit({ kind: 'discard-replies' })
    expect([...adapter.checkpoint()]).toMatchObject([
      { internal: { sequence: 1, replies: [['', '', null]] } },
    ])
    expect(load(log).send(1, 'again')).toEqual(REPLIES_LOST)
  })

  it('is dropped after 256 more recent senders', () => {
    const { send } = load()
    for (let sender = 0; sender < 256; sender++) send(1, 'first', 'write', `${sender}`)
    send(2, 'first', 'write', '0')
    send(1, 'first', 'write', 'new')
    expect([send(2, 'again', 'write', '0'), send(1, 'again', 'write', '1')]).toEqual(['first', 'again'])
  })
})

describe('a slot', () => {
  const key = 'millrace-slot:a:007\nqueue'
  const requestHash = 'a hash of the request'
  const origin = { principal: 'ann', idempotency: { key, requestHash } }
  const fieldsOf = (events: Iterable<AdapterEvent<object> | null>) =>
    Array.from(events, (event) => unpack(CODEC.encode(event!).value!))

  it("has the previous release's format in the log and in checkpoints below level 2", () => {
    const { submit, log, adapter } = load()
    submit({ kind: 'write', reply: 'x' }, origin, 1)
    const record = [6, key, requestHash, 0, Buffer.from('a178', 'hex'), 'ann']
    expect(fieldsOf([...log, ...adapter.checkpoint()])).toEqual([record, record])
    expect(load(log).submit({ kind: 'write', reply: 'again' }, origin)).toBe('x')
  })

  it('keeps the format of level 2 on a leader that has yet to see that level', () => {
    const first = load()
    first.submit({ kind: 'write', reply: 'x' }, origin)
    const { submit } = load(load(first.log).adapter.checkpoint())
    expect(submit({ kind: 'write', reply: 'again' }, origin, 1)).toBe('x')
    const other = { ...origin, idempotency: { key, requestHash: 'another request' } }
    expect(submit({ kind: 'write' }, other)).toEqual({ idempotencyError: 'reused' })
    expect(fieldsOf(load(first.log).adapter.checkpoint())).toEqual(fieldsOf(first.log))
  })
})

it("keeps a user's newest items, restarts their retention on a new leader, and then frees their memory", () => {
  const { responses } = unlimitedMemory()
  const table = new SessionTable(responses)
  const replies = Array.from({ length: ITEMS_MAX + 1 }, (_, item) => [`${item}`, '', 'ok'] as const)
  const session = { type: 'items', user: 'ann', sender: 'q', sequence: 0 } as const
  table.apply({
    kind: 'session',
    ...session,
    atMs: 0,
    timeline: 0,
    isLegacy: false,
    replies,
  } satisfies SessionEvent)
  table.resume(ITEM_RETENTION_MS)
  const has = (user: string, item: number) =>
    table.itemReplyOf(user, 'q', `${item}`, ITEM_RETENTION_MS) === 'ok'
  expect([has('ann', 0), has('ann', 1), has('bob', 1)]).toEqual([false, true, false])
  table.removeExpired(ITEM_RETENTION_MS)
  table.removeExpired(2 * ITEM_RETENTION_MS)
  expect(responses.usedBytes).toBe(0)
})

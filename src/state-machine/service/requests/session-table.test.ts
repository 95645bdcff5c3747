import { unpack } from 'msgpackr'
import { describe, expect, it } from 'vitest'
import { fakeServiceContext } from '../../../../test/support/fakes/service-context.ts'
import { silentLogger } from '../../../base/logger.ts'
import type { AdapterCommand, ClientCommand } from '../adapter/adapter-command.ts'
import { type AdapterEvent, adapterCodec } from '../adapter/adapter-event.ts'
import { PoisonPills } from '../adapter/poison-pills.ts'
import { ServiceAdapter } from '../adapter/service-adapter.ts'
import { messagePackCodec } from '../message-pack-codec.ts'
import type { ServiceMachine, Session } from '../service-machine.ts'
import { REPLIES_LOST } from './idempotency-store.ts'
import { ITEM_RETENTION_MS, ITEMS_MAX } from './session-table.ts'

type Command = { readonly kind: string; readonly reply?: string; readonly session?: Session }

const CODEC = adapterCodec(messagePackCodec<object>())
/** Replies with the command's `reply`, except to 'wait'. 'items' stores the comma-separated items in `reply`. */
const MACHINE: ServiceMachine<Command, object, unknown> = {
  decide({ kind, reply }, requestId, { itemReplyOf }) {
    if (kind === 'items') {
      const replies = new Map(reply!.split(',').map((item) => [item, 'ok']))
      return { events: [], itemReplies: { user: 'ann', sender: 'q', replies } }
    }
    const sent = kind === 'find-item' ? itemReplyOf('ann', 'q', reply!) : reply
    return {
      events: [],
      replies: kind === 'wait' ? [] : [{ requestId, reply: sent, isRepeatable: kind === 'read' }],
    }
  },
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
  const decide = (command: AdapterCommand<Command>, featureLevel = 2, wallMs = 0) => {
    const decision = adapter.decide(command, requestId++, { ...fakeServiceContext(wallMs), featureLevel })
    decision.events.forEach(append)
    return decision
  }
  const submit = (command: Command, origin: Partial<ClientCommand<Command>> = {}, featureLevel = 2) =>
    decide({ kind: 'command', command, ...origin }, featureLevel).replies[0]?.reply
  const send = (sequence: number, reply: string, kind = 'write', sender = 'a', followsFailure = false) =>
    submit({ kind, reply, session: { sender, sequence, followsFailure } })
  return { adapter, log, decide, submit, send }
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

describe('the items of a user and sender', () => {
  const store = (reply: string) => ({ kind: 'command', command: { kind: 'items', reply } }) as const
  const has = ({ decide }: ReturnType<typeof load>, reply: string, wallMs = 0) =>
    decide({ kind: 'command', command: { kind: 'find-item', reply } }, 2, wallMs).replies[0]!.reply === 'ok'

  it('are limited to the newest, and hidden from other users', () => {
    const leader = load()
    leader.decide(store(Array.from({ length: ITEMS_MAX + 1 }, (_, item) => item).join()))
    expect([has(leader, '0'), has(leader, '1')]).toEqual([false, true])
    expect(
      leader.adapter.contextFactory.create(fakeServiceContext()).itemReplyOf('bob', 'q', '1'),
    ).toBeUndefined()
  })

  it('outlast a step of the wall clock', () => {
    const leader = load()
    leader.decide(store('a'))
    leader.adapter.expireReplies(2 * ITEM_RETENTION_MS)
    expect(has(leader, 'a', 2 * ITEM_RETENTION_MS)).toBe(true)
  })

  it('restart their retention with each addition and on a new leader, and stay expired after a replay', () => {
    const first = load()
    const timers = ['a', 'b'].flatMap((item) => first.decide(store(item)).timers)
    const second = load(first.log)
    timers.push(...second.adapter.resume(fakeServiceContext()).timers)
    expect(timers).toMatchObject(Array(3).fill({ key: timers[0]?.key, delayMs: ITEM_RETENTION_MS }))
    expect(has(second, 'a')).toBe(true)
    second.decide((timers[2] as { command: AdapterCommand<Command> }).command)
    for (const leader of [second, load(second.log)])
      expect([has(leader, 'a'), leader.adapter.memory.responses.usedBytes]).toEqual([false, 0])
  })
})

import { describe, expect, it } from 'vitest'
import { expectCheckpointLaw } from '../../../test/support/checkpoint-law.ts'
import { systemNow } from '../../../test/support/system-now.ts'
import { ManualEnvironment, type Timer } from '../../base/environment.ts'
import type { LockEvent } from './held-locks.ts'
import type { Ask, LockCommand, LockReply } from './lock-command.ts'
import { LockMachine, UNANSWERED_MS_MAX, WAITERS_MAX } from './machine.ts'

type Kind<Name extends LockReply['kind']> = Extract<LockReply, { kind: Name }>

/** The machine of locks on a clock, and what it has answered. */
class Rig {
  readonly environment = new ManualEnvironment()
  readonly events: LockEvent[] = []
  readonly answers: LockReply[] = []
  machine = new LockMachine()
  readonly #timers = new Map<string, Timer>()

  /** The number of the command, which is that of its answer. */
  #ticket = 0

  /** Has another leader go on from the log. */
  replaceLeader(): void {
    for (const timer of this.#timers.values()) timer.cancel()
    this.machine = new LockMachine()
    for (const event of this.events) this.machine.apply(event)
    this.#carryOut(this.machine.resume(this.#now()))
  }

  #now() {
    return { ...systemNow(), monotonicMs: this.environment.monotonicMs() }
  }

  /** Returns the number under which its answer will be. */
  do(command: LockCommand): number {
    const ticket = this.#ticket++
    this.#decide(command, ticket)
    return ticket
  }

  #decide(command: LockCommand, ticket: number): void {
    this.#carryOut(this.machine.decide(command, ticket, this.#now()))
  }

  #carryOut({ events, replies = [], timers = [] }: ReturnType<LockMachine['decide']>): void {
    for (const event of events) this.machine.apply(event)
    this.events.push(...events)
    for (const { ticket, reply } of replies) {
      expect(this.answers[ticket], 'a pending request must get only one response').toBeUndefined()
      this.answers[ticket] = reply
    }
    for (const change of timers) {
      this.#timers.get(change.key)?.cancel()
      if (change.delayMs === null) continue
      const { command, delayMs } = change
      this.#timers.set(
        change.key,
        this.environment.setTimer(delayMs, () => this.#decide(command, -1)),
      )
    }
  }

  acquire(owner: string, more: Partial<Ask> & { readonly waitMs?: number } = {}): number {
    const { waitMs = 0, ...own } = more
    const ask = { name: 'a', id: owner, owner, data: '', limit: 1, ttlMs: 1_000, delayMs: 0, ...own }
    return this.do({ kind: 'acquire', ask, waitMs })
  }

  /** The answer to a command; its token where that is a lock. */
  told(ticket: number): number | LockReply['kind'] | undefined {
    const answer = this.answers[ticket]
    return answer?.kind === 'held' ? answer.held.token : answer?.kind
  }

  release(token: number): LockReply['kind'] {
    return this.answers[this.do({ kind: 'release', name: 'a', token })]!.kind
  }

  renew(token: number): LockReply['kind'] {
    return this.answers[this.do({ kind: 'renew', name: 'a', token })]!.kind
  }

  owners(name = 'a'): readonly string[] {
    const { lock } = this.machine.answer({ kind: 'show', name }, this.#now()) as Kind<'lock'>
    return lock.holders.map(({ owner }) => owner)
  }
}

const wait = { waitMs: 60_000 }

describe('a lock', () => {
  it('has one holder at a time, and each a larger token', () => {
    const rig = new Rig()
    expect(rig.told(rig.acquire('ann'))).toBe(1)
    const refused = rig.acquire('bob')
    expect(rig.answers[refused]).toMatchObject({
      kind: 'busy',
      lock: { holders: [{ owner: 'ann', token: 1, expiresInMs: 1_000 }] },
    })
    expect(rig.release(2)).toBe('lost')
    expect(rig.release(1)).toBe('released')
    expect(rig.release(1)).toBe('lost')
    expect(rig.told(rig.acquire('bob'))).toBe(2)
  })

  it('goes to those who wait in the order in which they came', () => {
    const rig = new Rig()
    rig.acquire('ann')
    const [bob, cid, dan] = ['bob', 'cid', 'dan'].map((owner) => rig.acquire(owner, wait))
    rig.release(1)
    expect([bob, cid, dan].map((one) => rig.told(one!))).toEqual([2, undefined, undefined])
    rig.do({ kind: 'leave', name: 'a', id: 'cid' })
    rig.release(2)
    expect([cid, dan].map((one) => rig.told(one!))).toEqual(['released', 3])
  })

  it('is lost when it was not renewed, not a moment before, and never when it was', () => {
    const rig = new Rig()
    rig.acquire('ann')
    const bob = rig.acquire('bob', wait)
    rig.environment.advance(900)
    expect(rig.renew(1)).toBe('held')
    rig.environment.advance(999)
    expect(rig.told(bob)).toBeUndefined()
    rig.environment.advance(1)
    expect(rig.told(bob)).toBe(2)
    expect(rig.renew(1)).toBe('lost')
  })

  it('lasts as long again when another leads, and its tokens go on', () => {
    const rig = new Rig()
    rig.acquire('ann')
    rig.environment.advance(900)
    rig.replaceLeader()
    rig.environment.advance(999)
    expect(rig.owners()).toEqual(['ann'])
    rig.environment.advance(1)
    expect(rig.owners()).toEqual([])
    rig.replaceLeader()
    expect(rig.told(rig.acquire('bob'))).toBe(2)
  })

  it('stays unused for its delay when it was lost, and not when it was released', () => {
    const rig = new Rig()
    rig.acquire('ann', { delayMs: 500 })
    const bob = rig.acquire('bob', { ...wait, delayMs: 500 })
    const cid = rig.acquire('cid', wait)
    rig.environment.advance(1_499)
    expect(rig.told(bob)).toBeUndefined()
    rig.environment.advance(1)
    expect(rig.told(bob)).toBe(2)
    rig.release(2)
    expect(rig.told(cid)).toBe(3)
  })

  it('is held by as many as all of them allow, and nobody overtakes who waits', () => {
    const rig = new Rig()
    const readers = ['r1', 'r2'].map((owner) => rig.acquire(owner, { limit: 1_000 }))
    const writer = rig.acquire('w', wait)
    const late = rig.acquire('r3', { ...wait, limit: 1_000 })
    expect([...readers, writer, late].map((one) => rig.told(one))).toEqual([1, 2, undefined, undefined])
    rig.release(1)
    expect(rig.told(writer)).toBeUndefined()
    rig.release(2)
    expect([writer, late].map((one) => rig.told(one))).toEqual([3, undefined])
    rig.release(3)
    expect(rig.told(late)).toBe(4)
    expect(rig.told(rig.acquire('two', { limit: 2 }))).toBe(5)
    expect(rig.told(rig.acquire('three', { limit: 3 }))).toBe('busy')
    expect(rig.owners()).toEqual(['r3', 'two'])
  })

  it('lets those through who waited behind a request that is taken back', () => {
    const rig = new Rig()
    rig.acquire('r1', { limit: 9 })
    rig.acquire('w', wait)
    const late = rig.acquire('r2', { ...wait, limit: 9 })
    rig.do({ kind: 'leave', name: 'a', id: 'w' })
    expect(rig.told(late)).toBe(2)
  })
})

describe('a request for a lock', () => {
  it('waits as long as it likes, keeps its place when it is told to ask again, and is forgotten when it does not', () => {
    const rig = new Rig()
    rig.acquire('ann', { ttlMs: 60_000 })
    const first = ['bob', 'cid'].map((owner) => rig.acquire(owner, wait))
    rig.environment.advance(UNANSWERED_MS_MAX)
    expect(first.map((one) => rig.told(one))).toEqual(['waiting', 'waiting'])
    const dan = rig.acquire('dan', wait)
    const cid = rig.acquire('cid', wait)
    rig.environment.advance(UNANSWERED_MS_MAX / 2)
    rig.release(1)
    expect([cid, dan].map((one) => rig.told(one))).toEqual([2, undefined])
  })

  it('hears that it has nothing when that is in the log: whoever has been replaced as the leader may not know better', () => {
    const rig = new Rig()
    rig.acquire('ann')
    const commands: readonly LockCommand[] = [
      { kind: 'renew', name: 'a', token: 9 },
      { kind: 'release', name: 'a', token: 9 },
      { kind: 'leave', name: 'a', id: 'bob' },
    ]
    for (const command of commands) {
      const { length } = rig.events
      expect(rig.told(rig.do(command))).toBeOneOf(['lost', 'released'])
      expect(rig.events).toHaveLength(length + 1)
    }
  })

  it('leaves no timer behind, whether it is given the lock or taken back', () => {
    const rig = new Rig()
    rig.acquire('ann')
    rig.acquire('bob', wait)
    rig.acquire('cid', wait)
    expect(rig.environment.pendingTimers).toBe(3)
    rig.release(1)
    rig.do({ kind: 'leave', name: 'a', id: 'cid' })
    expect(rig.environment.pendingTimers).toBe(1)
  })

  it('hears who holds the lock when its time is over', () => {
    const rig = new Rig()
    rig.acquire('ann', { ttlMs: 60_000 })
    const bob = rig.acquire('bob', { waitMs: 300 })
    rig.environment.advance(299)
    expect(rig.told(bob)).toBeUndefined()
    rig.environment.advance(1)
    expect(rig.told(bob)).toBe('busy')
    rig.release(1)
    expect(rig.owners()).toEqual([])
  })

  it('that comes again has what it has, and releases it when it is taken back', () => {
    const rig = new Rig()
    rig.acquire('ann')
    expect(rig.told(rig.acquire('ann'))).toBe(1)
    rig.replaceLeader()
    expect(rig.told(rig.acquire('ann'))).toBe(1)
    rig.do({ kind: 'leave', name: 'a', id: 'ann' })
    expect(rig.owners()).toEqual([])
  })

  it('is not taken back with the connection of an earlier attempt, in whatever order they come', () => {
    const rig = new Rig()
    const lost = (id: string, attempt: number) => rig.do({ kind: 'leave', name: 'a', id, attempt })
    rig.acquire('ann')
    rig.acquire('ann', { attempt: 1 })
    rig.replaceLeader()
    rig.acquire('ann')
    lost('ann', 0)
    expect(rig.owners()).toEqual(['ann'])
    rig.acquire('bob', { ...wait, attempt: 1 })
    rig.acquire('bob', wait)
    lost('bob', 0)
    lost('ann', 1)
    expect(rig.owners()).toEqual(['bob'])
  })

  it('is refused where too many wait', () => {
    const rig = new Rig()
    rig.acquire('ann', { name: 'n1' })
    for (let index = 0; index < WAITERS_MAX; index++)
      rig.acquire('cid', { ...wait, name: 'n1', id: `w${index}` })
    const other = rig.acquire('bob', { ...wait, name: 'n1' })
    expect(rig.answers[other]).toEqual({ kind: 'too-many', detail: expect.stringContaining('1000 requests') })
  })
})

it('who watches a lock hears when others hold it, and now and then that nothing has changed', () => {
  const rig = new Rig()
  const watch = (known: string) => rig.do({ kind: 'watch', name: 'a', known })
  const holders = (ticket: number) => (rig.answers[ticket] as Kind<'lock'> | undefined)?.lock.holders.length
  const first = watch('')
  expect(holders(first)).toBeUndefined()
  rig.acquire('ann', { ttlMs: 60_000 })
  expect(holders(first)).toBe(1)
  expect(holders(watch(''))).toBe(1)
  const second = watch('1')
  rig.renew(1)
  expect(holders(second)).toBeUndefined()
  rig.environment.advance(UNANSWERED_MS_MAX)
  expect(holders(second)).toBe(1)
  const third = watch('1')
  rig.release(1)
  expect(holders(third)).toBe(0)
})

it('locks are the same wherever their log begins anew', () => {
  const rig = new Rig()
  rig.acquire('r1', { limit: 9 })
  rig.acquire('r2', { limit: 9 })
  rig.acquire('x', { name: 'b' })
  rig.release(1)
  rig.renew(2)
  rig.acquire('r3', { limit: 9 })
  rig.do({ kind: 'release', name: 'b', token: 3 })
  const look = (machine: LockMachine) => {
    machine.resume(systemNow())
    const { events } = machine.decide(
      {
        kind: 'acquire',
        ask: { name: 'c', id: 'c', owner: '', data: '', limit: 1, ttlMs: 1, delayMs: 0 },
        waitMs: 0,
      },
      0,
      systemNow(),
    )
    return [
      events,
      ['a', 'b', 'c'].map((name) => machine.answer({ kind: 'show', name }, systemNow())),
      machine.answer({ kind: 'list', page: { prefix: '', after: '', limit: 9 } }, systemNow()),
    ]
  }
  expectCheckpointLaw<LockEvent, LockMachine>(() => new LockMachine(), rig.events, look)
})

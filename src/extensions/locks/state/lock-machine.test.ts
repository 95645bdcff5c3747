import { describe, expect, it } from 'vitest'
import { expectCheckpointEquivalence } from '../../../../test/support/checkers/checkpoint-equivalence.ts'
import { fakeServiceContext } from '../../../../test/support/fakes/service-context.ts'
import { ManualEnvironment, type Timer } from '../../../base/environment.ts'
import type { AcquireRequest, LockCommand, LockReply } from './lock-command.ts'
import type { LockEvent } from './lock-holder-store.ts'
import { LOCK_POLL_TIMEOUT_MS, LOCK_WAITERS_MAX, LockMachine } from './lock-machine.ts'

type ReplyOfKind<Name extends LockReply['kind']> = Extract<LockReply, { kind: Name }>

/** A lock state machine with a manual clock. Records its events and replies. */
class LockFixture {
  readonly environment = new ManualEnvironment()
  readonly events: LockEvent[] = []
  readonly replies: LockReply[] = []
  machine = new LockMachine()
  readonly #timers = new Map<string, Timer>()

  /** A request's ID is also its index in `replies`. */
  #nextRequestId = 0

  /** Simulates a failover by rebuilding the state machine from its log. */
  replaceLeader(): void {
    for (const timer of this.#timers.values()) timer.cancel()
    this.machine = new LockMachine()
    for (const event of this.events) this.machine.apply(event)
    this.#applyDecision(this.machine.resume(this.#context()))
  }

  #context() {
    return { ...fakeServiceContext(), monotonicMs: this.environment.monotonicMs() }
  }

  /** Submits a command and returns its request ID. */
  submit(command: LockCommand): number {
    const requestId = this.#nextRequestId++
    this.#decide(command, requestId)
    return requestId
  }

  #decide(command: LockCommand, requestId: number): void {
    this.#applyDecision(this.machine.decide(command, requestId, this.#context()))
  }

  #applyDecision({ events, replies = [], timers = [] }: ReturnType<LockMachine['decide']>): void {
    for (const event of events) this.machine.apply(event)
    this.events.push(...events)
    for (const { requestId, reply } of replies) {
      expect(this.replies[requestId], 'a pending request must get only one response').toBeUndefined()
      this.replies[requestId] = reply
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

  acquire(owner: string, options: Partial<AcquireRequest> & { readonly waitMs?: number } = {}): number {
    const { waitMs = 0, ...overrides } = options
    const request = {
      name: 'a',
      id: owner,
      owner,
      data: '',
      limit: 1,
      ttlMs: 1_000,
      delayMs: 0,
      ...overrides,
    }
    return this.submit({ kind: 'acquire', request, waitMs })
  }

  /**
   * Returns the fencing token if the lock was granted, otherwise the reply kind, or undefined if the request
   * is pending.
   */
  resultOf(requestId: number): number | LockReply['kind'] | undefined {
    const reply = this.replies[requestId]
    return reply?.kind === 'held' ? reply.grant.token : reply?.kind
  }

  release(token: number): LockReply['kind'] {
    return this.replies[this.submit({ kind: 'release', name: 'a', token })]!.kind
  }

  renew(token: number): LockReply['kind'] {
    return this.replies[this.submit({ kind: 'renew', name: 'a', token })]!.kind
  }

  owners(name = 'a'): readonly string[] {
    const { lock } = this.machine.query({ kind: 'get', name }, this.#context()) as ReplyOfKind<'lock'>
    return lock.holders.map(({ owner }) => owner)
  }
}

const wait = { waitMs: 60_000 }

describe('a lock', () => {
  it('has one holder at a time, with increasing fencing tokens', () => {
    const fixture = new LockFixture()
    expect(fixture.resultOf(fixture.acquire('ann'))).toBe(1)
    const rejected = fixture.acquire('bob')
    expect(fixture.replies[rejected]).toMatchObject({
      kind: 'busy',
      lock: { holders: [{ owner: 'ann', token: 1, expiresInMs: 1_000 }] },
    })
    expect(fixture.release(2)).toBe('lost')
    expect(fixture.release(1)).toBe('released')
    expect(fixture.release(1)).toBe('lost')
    expect(fixture.resultOf(fixture.acquire('bob'))).toBe(2)
  })

  it('is granted to waiters in FIFO order', () => {
    const fixture = new LockFixture()
    fixture.acquire('ann')
    const [bob, cid, dan] = ['bob', 'cid', 'dan'].map((owner) => fixture.acquire(owner, wait))
    fixture.release(1)
    expect([bob, cid, dan].map((id) => fixture.resultOf(id!))).toEqual([2, undefined, undefined])
    fixture.submit({ kind: 'withdraw', name: 'a', id: 'cid' })
    fixture.release(2)
    expect([cid, dan].map((id) => fixture.resultOf(id!))).toEqual(['released', 3])
  })

  it('expires exactly one TTL after the last renewal', () => {
    const fixture = new LockFixture()
    fixture.acquire('ann')
    const bob = fixture.acquire('bob', wait)
    fixture.environment.advance(900)
    expect(fixture.renew(1)).toBe('held')
    fixture.environment.advance(999)
    expect(fixture.resultOf(bob)).toBeUndefined()
    fixture.environment.advance(1)
    expect(fixture.resultOf(bob)).toBe(2)
    expect(fixture.renew(1)).toBe('lost')
  })

  it('gets a full TTL after a failover, and its tokens keep increasing', () => {
    const fixture = new LockFixture()
    fixture.acquire('ann')
    fixture.environment.advance(900)
    fixture.replaceLeader()
    fixture.environment.advance(999)
    expect(fixture.owners()).toEqual(['ann'])
    fixture.environment.advance(1)
    expect(fixture.owners()).toEqual([])
    fixture.replaceLeader()
    expect(fixture.resultOf(fixture.acquire('bob'))).toBe(2)
  })

  it('applies the lock delay after expiry but not after release', () => {
    const fixture = new LockFixture()
    fixture.acquire('ann', { delayMs: 500 })
    const bob = fixture.acquire('bob', { ...wait, delayMs: 500 })
    const cid = fixture.acquire('cid', wait)
    fixture.environment.advance(1_499)
    expect(fixture.resultOf(bob)).toBeUndefined()
    fixture.environment.advance(1)
    expect(fixture.resultOf(bob)).toBe(2)
    fixture.release(2)
    expect(fixture.resultOf(cid)).toBe(3)
  })

  it("is shared up to the lowest of its holders' limits, and does not let requests overtake waiters", () => {
    const fixture = new LockFixture()
    const readers = ['r1', 'r2'].map((owner) => fixture.acquire(owner, { limit: 1_000 }))
    const writer = fixture.acquire('w', wait)
    const late = fixture.acquire('r3', { ...wait, limit: 1_000 })
    expect([...readers, writer, late].map((id) => fixture.resultOf(id))).toEqual([1, 2, undefined, undefined])
    fixture.release(1)
    expect(fixture.resultOf(writer)).toBeUndefined()
    fixture.release(2)
    expect([writer, late].map((id) => fixture.resultOf(id))).toEqual([3, undefined])
    fixture.release(3)
    expect(fixture.resultOf(late)).toBe(4)
    expect(fixture.resultOf(fixture.acquire('two', { limit: 2 }))).toBe(5)
    expect(fixture.resultOf(fixture.acquire('three', { limit: 3 }))).toBe('busy')
    expect(fixture.owners()).toEqual(['r3', 'two'])
  })

  it('unblocks the waiters queued behind a withdrawn request', () => {
    const fixture = new LockFixture()
    fixture.acquire('r1', { limit: 9 })
    fixture.acquire('w', wait)
    const late = fixture.acquire('r2', { ...wait, limit: 9 })
    fixture.submit({ kind: 'withdraw', name: 'a', id: 'w' })
    expect(fixture.resultOf(late)).toBe(2)
  })
})

describe('a lock request', () => {
  it('keeps its queue position if the client polls again, and is dropped otherwise', () => {
    const fixture = new LockFixture()
    fixture.acquire('ann', { ttlMs: 60_000 })
    const first = ['bob', 'cid'].map((owner) => fixture.acquire(owner, wait))
    fixture.environment.advance(LOCK_POLL_TIMEOUT_MS)
    expect(first.map((id) => fixture.resultOf(id))).toEqual(['waiting', 'waiting'])
    const dan = fixture.acquire('dan', wait)
    const cid = fixture.acquire('cid', wait)
    fixture.environment.advance(LOCK_POLL_TIMEOUT_MS / 2)
    fixture.release(1)
    expect([cid, dan].map((id) => fixture.resultOf(id))).toEqual([2, undefined])
  })

  it('writes an event before a negative reply, so that a deposed leader cannot reply from stale state', () => {
    const fixture = new LockFixture()
    fixture.acquire('ann')
    const commands: readonly LockCommand[] = [
      { kind: 'renew', name: 'a', token: 9 },
      { kind: 'release', name: 'a', token: 9 },
      { kind: 'withdraw', name: 'a', id: 'bob' },
    ]
    for (const command of commands) {
      const { length } = fixture.events
      expect(fixture.resultOf(fixture.submit(command))).toBeOneOf(['lost', 'released'])
      expect(fixture.events).toHaveLength(length + 1)
    }
  })

  it('cancels its timer when it is granted or withdrawn', () => {
    const fixture = new LockFixture()
    fixture.acquire('ann')
    fixture.acquire('bob', wait)
    fixture.acquire('cid', wait)
    expect(fixture.environment.pendingTimers).toBe(3)
    fixture.release(1)
    fixture.submit({ kind: 'withdraw', name: 'a', id: 'cid' })
    expect(fixture.environment.pendingTimers).toBe(1)
  })

  it('returns busy when its wait times out', () => {
    const fixture = new LockFixture()
    fixture.acquire('ann', { ttlMs: 60_000 })
    const bob = fixture.acquire('bob', { waitMs: 300 })
    fixture.environment.advance(299)
    expect(fixture.resultOf(bob)).toBeUndefined()
    fixture.environment.advance(1)
    expect(fixture.resultOf(bob)).toBe('busy')
    fixture.release(1)
    expect(fixture.owners()).toEqual([])
  })

  it('returns the same token on retry, and releases the lock when withdrawn', () => {
    const fixture = new LockFixture()
    fixture.acquire('ann')
    expect(fixture.resultOf(fixture.acquire('ann'))).toBe(1)
    fixture.replaceLeader()
    expect(fixture.resultOf(fixture.acquire('ann'))).toBe(1)
    fixture.submit({ kind: 'withdraw', name: 'a', id: 'ann' })
    expect(fixture.owners()).toEqual([])
  })

  it('is not withdrawn when an earlier attempt disconnects, regardless of arrival order', () => {
    const fixture = new LockFixture()
    const lost = (id: string, attempt: number) => fixture.submit({ kind: 'withdraw', name: 'a', id, attempt })
    fixture.acquire('ann')
    fixture.acquire('ann', { attempt: 1 })
    fixture.replaceLeader()
    fixture.acquire('ann')
    lost('ann', 0)
    expect(fixture.owners()).toEqual(['ann'])
    fixture.acquire('bob', { ...wait, attempt: 1 })
    fixture.acquire('bob', wait)
    lost('bob', 0)
    lost('ann', 1)
    expect(fixture.owners()).toEqual(['bob'])
  })

  it('is rejected if the lock has too many waiters', () => {
    const fixture = new LockFixture()
    fixture.acquire('ann', { name: 'n1' })
    for (let index = 0; index < LOCK_WAITERS_MAX; index++)
      fixture.acquire('cid', { ...wait, name: 'n1', id: `w${index}` })
    const other = fixture.acquire('bob', { ...wait, name: 'n1' })
    expect(fixture.replies[other]).toEqual({
      kind: 'too-many',
      detail: expect.stringContaining('1000 requests'),
    })
  })
})

it('a watch returns when the holders change or the poll times out', () => {
  const fixture = new LockFixture()
  const watch = (known: string) => fixture.submit({ kind: 'watch', name: 'a', lastHoldersKey: known })
  const holders = (requestId: number) =>
    (fixture.replies[requestId] as ReplyOfKind<'lock'> | undefined)?.lock.holders.length
  const first = watch('')
  expect(holders(first)).toBeUndefined()
  fixture.acquire('ann', { ttlMs: 60_000 })
  expect(holders(first)).toBe(1)
  expect(holders(watch(''))).toBe(1)
  const second = watch('1')
  fixture.renew(1)
  expect(holders(second)).toBeUndefined()
  fixture.environment.advance(LOCK_POLL_TIMEOUT_MS)
  expect(holders(second)).toBe(1)
  const third = watch('1')
  fixture.release(1)
  expect(holders(third)).toBe(0)
})

it('restores the same locks from a checkpoint taken at any point', () => {
  const fixture = new LockFixture()
  fixture.acquire('r1', { limit: 9 })
  fixture.acquire('r2', { limit: 9 })
  fixture.acquire('x', { name: 'b' })
  fixture.release(1)
  fixture.renew(2)
  fixture.acquire('r3', { limit: 9 })
  fixture.submit({ kind: 'release', name: 'b', token: 3 })
  const observe = (machine: LockMachine) => {
    machine.resume(fakeServiceContext())
    const { events } = machine.decide(
      {
        kind: 'acquire',
        request: { name: 'c', id: 'c', owner: '', data: '', limit: 1, ttlMs: 1, delayMs: 0 },
        waitMs: 0,
      },
      0,
      fakeServiceContext(),
    )
    return [
      events,
      ['a', 'b', 'c'].map((name) => machine.query({ kind: 'get', name }, fakeServiceContext())),
      machine.query({ kind: 'list', page: { prefix: '', after: '', limit: 9 } }, fakeServiceContext()),
    ]
  }
  expectCheckpointEquivalence<LockEvent, LockMachine>(() => new LockMachine(), fixture.events, observe)
})

describe('requests with the same request_id', () => {
  const bob = { ...wait, clientRequestId: 'b' }

  it('get one grant, which neither of them can withdraw', () => {
    const fixture = new LockFixture()
    fixture.acquire('bob', bob)
    fixture.replaceLeader()
    expect(fixture.resultOf(fixture.acquire('bob', { ...bob, id: 'again' }))).toBe(1)
    for (const id of ['bob', 'again']) fixture.submit({ kind: 'withdraw', name: 'a', id })
    expect(fixture.owners()).toEqual(['bob'])
  })

  it('are unrelated if their users differ', () => {
    const fixture = new LockFixture()
    fixture.acquire('bob', { ...bob, user: 'bob' })
    expect(fixture.resultOf(fixture.acquire('eve', { ...bob, user: 'eve', waitMs: 0 }))).toBe('busy')
  })

  it('share a position, which only the latest can withdraw', () => {
    const fixture = new LockFixture()
    fixture.acquire('ann')
    const first = fixture.acquire('bob', bob)
    fixture.acquire('cid', wait)
    const second = fixture.acquire('bob', { ...bob, id: 'again' })
    fixture.submit({ kind: 'withdraw', name: 'a', id: 'bob' })
    fixture.release(1)
    expect([fixture.resultOf(first), fixture.resultOf(second)]).toEqual(['busy', 2])
  })

  it.each([
    { waitMs: 60_000, absentMs: 4_999, holder: 'bob' },
    { waitMs: 60_000, absentMs: 5_000, holder: 'cid' },
    { waitMs: 10_001, absentMs: 1, holder: 'cid' },
  ])('keep their position between polls for a limited time: %o', ({ waitMs, absentMs, holder }) => {
    const fixture = new LockFixture()
    fixture.acquire('ann', { ttlMs: 60_000 })
    const first = fixture.acquire('bob', { ...bob, waitMs })
    fixture.environment.advance(LOCK_POLL_TIMEOUT_MS)
    expect(fixture.resultOf(first)).toBe('busy')
    fixture.acquire('cid', wait)
    fixture.release(1)
    expect(fixture.owners()).toEqual([])
    fixture.environment.advance(absentMs)
    fixture.acquire('bob', { ...bob, id: 'again' })
    expect(fixture.owners()).toEqual([holder])
  })
})

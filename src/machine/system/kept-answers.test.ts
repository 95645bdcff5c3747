import { expect, test } from 'vitest'
import { expectCheckpointLaw } from '../../../test/support/checkpoint-law.ts'
import { limitedMemory } from '../../../test/support/memory-limits.ts'
import { systemNow } from '../../../test/support/system-now.ts'
import { silentLogger } from '../../base/logger.ts'
import { KeptAnswers } from './kept-answers.ts'
import { MachineShell } from './machine-shell.ts'
import type { ShellEvent } from './own-event.ts'
import { PoisonPills } from './poison-pills.ts'
import type { SystemMachine } from './system-machine.ts'
import { SYSTEM_SIZES } from './system-sizes.ts'

const DAY_MS = 86_400_000

/** Counts its commands, and answers `later` when the moment 0 comes, `noted` too, but notes that one at once. */
class Counter implements SystemMachine<string, string, number> {
  count = 0
  #parked = -1

  decide(command: string, ticket: number) {
    if (command === 'now') return { events: [command], replies: [{ ticket, reply: this.count + 1 }] }
    this.#parked = ticket
    return { events: command === 'noted' ? [command] : [] }
  }

  due() {
    return { events: ['due'], replies: [{ ticket: this.#parked, reply: this.count + 1, isVolatile: true }] }
  }

  apply() {
    this.count++
  }

  checkpoint() {
    return [].values()
  }
}

function rig(events: readonly ShellEvent<string>[] = [], memory = limitedMemory(1_000_000)) {
  const machine = new Counter()
  const pills = new PoisonPills(silentLogger, 0)
  const shell = new MachineShell(machine, () => 'no-topic', pills, 1_000_000, SYSTEM_SIZES, memory)
  for (const event of events) shell.apply(event)
  const log = [...events]
  let ticket = 0
  const decided = (decision: ReturnType<typeof shell.decide>) => {
    for (const event of decision.events) shell.apply(event)
    log.push(...decision.events)
    return decision.replies
  }
  /** The reply to a command with a key; undefined: it is parked. */
  const ask = (key: string, command = 'now', wallMs = 0, principal = 'ann') => {
    const asked = { key, requestHash: command }
    return decided(
      shell.decide({ kind: 'command', command, asked, principal }, ticket++, systemNow(wallMs)),
    )[0]?.reply
  }
  const due = () => decided(shell.decide({ kind: 'due', ids: [0] }, -1, systemNow()))
  return { machine, shell, log, ask, due }
}

test('an answer that says the same a thousand times is kept as if it did once', () => {
  const rule = { name: 'api', match: 'x'.repeat(10_000) }
  const reply = { results: Array.from({ length: 1_000 }, (_, remaining) => ({ remaining, rule })) }
  const answers = new KeptAnswers<typeof reply>(limitedMemory(1_000_000).responses)
  const asked = { user: 'ann', key: 'a', requestHash: 'b' }
  answers.begin(asked, 1, 0)
  const event = answers.answered(1, reply, 0)!
  answers.apply(event)
  expect('reply' in event && event.reply!.length).toBeLessThan(50_000)
  expect(answers.begin(asked, 2, 0)).toEqual(reply)
})

test('a command that comes again under its key is answered as before, and decided once, also by another leader', () => {
  const first = rig()
  expect([first.ask('a'), first.ask('b'), first.ask('a')]).toEqual([1, 2, 1])
  const next = rig(first.log)
  expect([next.ask('b'), next.ask('a'), next.ask('c')]).toEqual([2, 1, 3])
})

test('another command under the same key is refused', () => {
  const { ask, machine } = rig()
  ask('a')
  expect(ask('a', 'later')).toEqual({ keyFault: 'reused' })
  ask('b', 'later')
  expect(ask('b')).toEqual({ keyFault: 'reused' })
  expect(machine.count).toBe(1)
})

test('a command that is answered later is under way until then, and its answer is no longer volatile', () => {
  const { ask, due, log } = rig()
  expect(ask('a', 'later')).toBeUndefined()
  expect(ask('a', 'later')).toEqual({ keyFault: 'under-way' })
  expect(due()).toEqual([{ ticket: 0, reply: 1 }])
  expect(ask('a', 'later')).toBe(1)
  expect(rig(log).ask('a', 'later')).toBe(1)
})

test('a command whose leader fails before the answer is decided anew, unless something has come of it', () => {
  const { ask, log, machine } = rig()
  ask('a', 'later')
  ask('b', 'noted')
  expect(machine.count).toBe(1)
  const next = rig(log)
  expect(next.ask('a', 'later')).toBeUndefined()
  expect(next.ask('b', 'noted')).toEqual({ keyFault: 'answer-lost' })
})

test('answers are kept for a day, and no more of them than there is room for', () => {
  const { ask } = rig([], limitedMemory(1_000))
  expect([ask('a'), ask('b'), ask('c')]).toEqual([1, 2, 3])
  expect(ask('d')).toEqual({
    keyFault: 'too-many',
    limit: expect.stringContaining('service.memory.bytes=1000'),
  })
  expect(ask('a', 'now', DAY_MS - 1)).toBe(1)
  expect(ask('a', 'now', DAY_MS)).toBe(4)
  // The clock was put back.
  expect(ask('d', 'now', 0)).toBe(5)
})

test('each user has its own keys, also after a failover', () => {
  const first = rig()
  expect([first.ask('a', 'now', 0, 'ann'), first.ask('a', 'now', 0, 'bob')]).toEqual([1, 2])
  const next = rig(first.log)
  expect([next.ask('a', 'now', 0, 'bob'), next.ask('a', 'now', 0, 'ann')]).toEqual([2, 1])
  expect(next.ask('a', 'later', 0, 'cy')).toBeUndefined()
})

test('a user who fills its share of the stored responses leaves memory for others, also after a failover', () => {
  const first = rig([], limitedMemory(10_000, 50))
  for (let key = 0; key < 100; key++) first.ask(String(key), 'now', 0, 'mallory')
  const { ask } = rig(first.log, limitedMemory(10_000, 50))
  expect(ask('more', 'now', 0, 'mallory')).toEqual({
    keyFault: 'too-many',
    limit: expect.stringMatching(/^user mallory .*service.memory.per.user.percent=50/),
  })
  expect(ask('first', 'now', 0, 'ann')).toBe(first.machine.count + 1)
})

test('answers are the same wherever their log begins anew', () => {
  const { ask, log } = rig()
  for (const key of ['a', 'b', 'c']) ask(key)
  type Shell = ReturnType<typeof rig>['shell']
  const look = (shell: Shell) =>
    ['a', 'b', 'c'].map(
      (key, ticket) =>
        shell.decide(
          { kind: 'command', command: 'now', principal: 'ann', asked: { key, requestHash: 'now' } },
          ticket,
          systemNow(),
        ).replies,
    )
  expectCheckpointLaw<ShellEvent<string>, Shell>(() => rig().shell, log, look)
})

import { expect, test } from 'vitest'
import { systemNow } from '../../../test/support/system-now.ts'
import { silentLogger } from '../../base/logger.ts'
import type { Uuid } from '../../base/uuid.ts'
import { MachineShell } from './machine-shell.ts'
import { PoisonPills } from './poison-pills.ts'
import type { SystemMachine } from './system-machine.ts'

/** Answers the command that waits for a moment when that has come: its ticket is the moment's id. */
const patient: SystemMachine<string, string, string> = {
  decide: () => ({ events: [] }),
  due: (id) => ({ events: [], replies: [{ ticket: id, reply: 'now' }] }),
  apply: () => {},
  checkpoint: () => [].values(),
}

test('a command that waits for a moment is answered when that comes', () => {
  const shell = new MachineShell(patient, () => 'no-topic', new PoisonPills(silentLogger, 0), 1_000_000)
  const { replies } = shell.decide({ kind: 'due', ids: [3] }, 4, systemNow())
  expect(replies).toEqual([
    { ticket: 3, reply: 'now' },
    { ticket: 4, reply: { position: null } },
  ])
})

test('a digest is taken whole or not at all, in one batch with how far it goes', () => {
  const takeDigest = (digest: unknown) => (digest === 'coarse' ? null : [`took ${digest}`])
  const shell = new MachineShell(
    { ...patient, takeDigest },
    () => 'no-topic',
    new PoisonPills(silentLogger, 0),
    1_000_000,
  )
  const source = { topicId: 'source-topic-id!' as Uuid, partition: 0 }
  const take = (fromOffset: number, endOffset: number, digest: string) => {
    const slice = { source, fromOffset, endOffset, startOffset: 0, records: [], digest }
    let step = shell.decide({ kind: 'take', slice }, 4, systemNow())
    const events = [...step.events]
    while (step.next !== undefined) {
      expect(step.isWhole).toBeUndefined()
      step = step.next(0)
      events.push(...step.events)
    }
    for (const event of events) shell.apply(event)
    return { said: events.map(({ own, event }) => own?.kind ?? event), reply: step.replies[0]!.reply }
  }
  const at = (offset: number) => ({ position: { source, offset, missed: 0 } })
  expect(take(0, 10, 'a')).toEqual({ said: ['took a', 'position'], reply: at(10) })
  expect(take(5, 20, 'b')).toEqual({ said: [], reply: at(10) })
  expect(take(10, 20, 'coarse')).toEqual({ said: [], reply: { ...at(10), isTooCoarse: true } })
  expect(take(10, 20, 'fine')).toEqual({ said: ['took fine', 'position'], reply: at(20) })
})

test('a machine that is full takes nothing more of its sources, and is asked all else', () => {
  const full = { ...patient, isFull: () => true }
  const shell = new MachineShell(full, () => 'no-topic', new PoisonPills(silentLogger, 0), 1_000_000)
  const source = { topicId: 'source-topic-id!' as Uuid, partition: 0 }
  const slice = { source, fromOffset: 0, endOffset: 1, startOffset: 0, records: [] }
  expect(shell.refuses({ kind: 'take', slice })).toBe(true)
  expect(shell.refuses({ kind: 'due', ids: [1] })).toBe(false)
})

test('a machine sees the principal of a command, and none for a timer', () => {
  const echo: SystemMachine<string, string, string> = {
    ...patient,
    decide: (_command, _ticket, now) => ({ events: [String(now.principal)] }),
  }
  const shell = new MachineShell(echo, () => 'no-topic', new PoisonPills(silentLogger, 0), 1_000_000)
  const command = shell.decide({ kind: 'command', command: 'x', principal: 'ann' }, 1, systemNow())
  const timer = shell.decide({ kind: 'timer', key: 'k', command: 'x', isOfTurn: false }, -1, systemNow())
  expect([command, timer].map(({ events }) => events[0]!.event)).toEqual(['ann', 'null'])
})

test('a machine cannot write to a topic that was not authorized in the same decision', () => {
  const target = { topicId: 'target-topic-id!' as Uuid, partition: 0 }
  const record = { key: null, value: null }
  const writer: SystemMachine<string, string, string> = {
    ...patient,
    decide(command, _ticket, now) {
      if (command === 'routed') now.routeOf('target', record, undefined)
      return { events: [], effects: [{ target, records: [record] }] }
    },
  }
  const shell = new MachineShell(writer, () => target, new PoisonPills(silentLogger, 0), 1_000_000)
  const decide = (command: string) => shell.decide({ kind: 'command', command }, 1, systemNow())
  expect(decide('routed').effects).toHaveLength(1)
  expect(() => decide('reused')).toThrow('without authorization')
})

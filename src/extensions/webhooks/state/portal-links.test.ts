import { expect, it } from 'vitest'
import { fakeServiceContext } from '../../../../test/support/fakes/service-context.ts'
import { fixedLimits, MemoryPool } from '../../../base/memory-pool.ts'
import type { Uuid } from '../../../base/uuid.ts'
import { unlimitedMemory } from '../../../state-machine/service/memory-budget.ts'
import type { ServiceContext } from '../../../state-machine/service/service-machine.ts'
import { WebhookMachine } from './webhook-machine.ts'

const NOW_MS = 1_766_000_000_000
const TTL_MS = 600_000
const at = (ms: number) => fakeServiceContext(ms, { topicId: 'a topic with 16b' as Uuid, partition: 0 })

function createLink(machine: WebhookMachine, id: string, nowMs: number): void {
  const link = { id, template: { tenant: 'ann', topics: ['events'] }, eventTypes: [] }
  const decision = machine.decide({ kind: 'create-link', link, ttlMs: TTL_MS }, 1, at(nowMs))
  for (const event of decision.events) machine.apply(event)
  for (const event of decision.next!().events) machine.apply(event)
}

function isValid(machine: WebhookMachine, linkId: string, context: ServiceContext): boolean {
  const reply = machine.query({ kind: 'links', tenant: 'ann', linkId }, context)
  return reply.kind === 'links' && reply.links.length === 1
}

it('a link is valid until it expires, and only while its owner has the permissions', () => {
  const machine = new WebhookMachine()
  createLink(machine, 'a', NOW_MS)
  const contexts = [at(NOW_MS + TTL_MS - 1), at(NOW_MS + TTL_MS), { ...at(NOW_MS), denialOf: () => 'denied' }]
  expect(contexts.map((context) => isValid(machine, 'a', context))).toEqual([true, false, false])
})

it('a link from a clock that was ahead does not live longer', () => {
  const machine = new WebhookMachine()
  createLink(machine, 'a', NOW_MS + 100 * TTL_MS)
  expect(isValid(machine, 'a', at(NOW_MS + TTL_MS))).toBe(false)
})

it('a new link removes expired links', () => {
  const machine = new WebhookMachine()
  for (const [index, id] of ['a', 'b', 'c'].entries()) createLink(machine, id, NOW_MS + (index * TTL_MS) / 2)
  expect([...machine.store.checkpoint()]).toMatchObject([{ link: { id: 'b' } }, { link: { id: 'c' } }])
})

it("one tenant's links leave most of the memory to others", () => {
  const state = new MemoryPool(fixedLimits(20_000))
  const machine = new WebhookMachine({ ...unlimitedMemory(), state })
  for (let count = 0; count < 50; count++) createLink(machine, String(count), NOW_MS + count)
  expect(state.usedBytes).toBeLessThan(10_000)
  expect(isValid(machine, '49', at(NOW_MS))).toBe(true)
})

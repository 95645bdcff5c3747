import { expect, it } from 'vitest'
import { fakeServiceContext } from '../../../../test/support/fakes/service-context.ts'
import { ruleVersion } from '../rules/rule-version.ts'
import { LimiterMachine } from './limiter-machine.ts'

it('the field replaces is stored as instead_of, and is read back with the same ETag', () => {
  const rule = { name: 'vip', match: { user: 'vip' }, replaces: ['all'], limit: 5, window: '1m' }
  const machine = new LimiterMachine()
  const { events } = machine.decide({ kind: 'set', domain: 'default', rule }, 1, fakeServiceContext())
  const stored = { name: 'vip', match: { user: 'vip' }, instead_of: ['all'], limit: 5, window: '1m' }
  expect(events).toEqual([expect.objectContaining({ kind: 'rule', rule: stored })])
  machine.apply(events[0]!)
  expect([...machine.checkpoint()]).toEqual(events)
  const { reply } = machine.decide({ kind: 'list', domain: 'default', name: 'vip' }, 2, fakeServiceContext())
    .replies![0]!
  expect('limits' in reply && ruleVersion(reply.limits[0]!.rule)).toBe(ruleVersion(rule))
})

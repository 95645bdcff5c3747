import { afterAll, beforeAll, expect, it } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { jsonOf, runCli } from '../../../test/support/clients/run-cli.ts'
import { describeFeatureState } from '../../kafka-client/admin/feature-admin.ts'
import { describeUpgrade } from './features-command.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.start()
})
afterAll(() => broker.stop())
const cli = (args: string) => runCli(broker.port, args)

it('shows the feature levels of a new cluster as finalized', async () => {
  expect((await cli('cluster features')).lines).toEqual([
    'FEATURE              LEVEL  STATE',
    'group.version            1  finalized',
    'metadata.version        25  finalized',
    'millrace.version         2  finalized',
    'share.version            2  finalized',
    'streams.version          1  finalized',
    'transaction.version      2  finalized',
  ])
  expect((await cli('cluster features --upgrade')).exitCode).toBe(0)
  expect((await cli('cluster describe')).lines).toContain(
    'group.version 1, metadata.version 25, millrace.version 2, share.version 2, streams.version 1, transaction.version 2',
  )
  expect(jsonOf(await cli('cluster health --json'))).toMatchObject([{ healthy: true, pending_features: [] }])
})

it('accepts --hold, but not together with --upgrade', async () => {
  expect((await cli('cluster features --hold')).exitCode).toBe(0)
  expect((await cli('cluster features --hold --upgrade')).exitCode).toBe(2)
})

it('explains why a feature level is not finalized', () => {
  const feature = { feature: 'millrace.version', level: 1, supportedLevel: 1 }
  const brokers = [
    { broker: 1, max: 2 },
    { broker: 2, max: 1 },
  ]
  expect(describeFeatureState({ ...feature, brokers })).toBe(
    'broker 2 runs an older release that does not support level 2',
  )
  expect(describeFeatureState({ ...feature, brokers: [...brokers, { broker: 3, max: 1 }] })).toMatch(
    /^brokers 2 and 3 run /,
  )
  expect(describeFeatureState({ ...feature, supportedLevel: 2, brokers: brokers.slice(0, 1) })).toMatch(
    /you can roll back/,
  )
})

it('reports only the levels that an upgrade raised', () => {
  const at = (feature: string, level: number) => ({ feature, level, supportedLevel: 2, brokers: [] })
  const before = [at('millrace.version', 1), at('share.version', 2)]
  const after = [at('millrace.version', 2), at('share.version', 2)]
  expect(describeUpgrade(before, after)).toBe('finalized millrace.version at level 2')
})

it('fails an upgrade that an older broker holds back', () => {
  const brokers = [
    { broker: 1, max: 2 },
    { broker: 2, max: 1 },
  ]
  const features = [{ feature: 'millrace.version', level: 1, supportedLevel: 1, brokers }]
  expect(() => describeUpgrade(features, features)).toThrow(/nothing was finalized.*broker 2 runs an older/)
})

import { afterAll, beforeAll, expect, it } from 'vitest'
import { MemoryBroker } from '../../test/support/memory-broker.ts'
import { jsonOf, sayTo } from '../../test/support/say.ts'
import { levelState } from './cluster-features.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.start()
})
afterAll(() => broker.stop())
const say = (words: string) => sayTo(broker.port, words)

it('the levels that are in force are shown, and those of a new cluster are finalised', async () => {
  expect((await say('cluster features')).lines).toEqual([
    'FEATURE              LEVEL  STATE',
    'metadata.version        25  finalized',
    'millrace.version         1  finalized',
    'transaction.version      2  finalized',
  ])
  expect((await say('cluster features --upgrade')).exitCode).toBe(0)
  expect((await say('cluster describe')).lines).toContain(
    'metadata.version 25, millrace.version 1, transaction.version 2',
  )
  expect(jsonOf(await say('cluster health --json'))).toMatchObject([{ healthy: true, pendingFeatures: [] }])
})

it('the finalisation of new levels is held back, and let go on', async () => {
  const isAutomatic = async () => (await say('config get broker 1 features.auto.activation')).lines.join()
  expect((await say('cluster features --hold')).notes).toEqual([
    "automatic finalization is off: after a rolling upgrade, finalize new feature levels with 'millrace cluster features --upgrade'",
  ])
  expect(await isAutomatic()).toMatch(/false/)
  expect((await say('cluster features --hold --json')).notes).toEqual([])
  expect((await say('cluster features --upgrade')).notes.join()).toContain('turn it back on with --no-hold')
  await say('cluster features --no-hold')
  expect((await say('cluster features')).notes).toEqual([])
  expect(await isAutomatic()).toMatch(/true/)
})

it('a level that is not finalised says what is left to do', () => {
  const feature = { feature: 'millrace.version', level: 1, reach: 1 }
  const brokers = [
    { broker: 1, max: 2 },
    { broker: 2, max: 1 },
  ]
  expect(levelState({ ...feature, brokers })).toBe(
    'broker 2 runs an older release that does not support level 2',
  )
  expect(levelState({ ...feature, brokers: [...brokers, { broker: 3, max: 1 }] })).toMatch(
    /^brokers 2 and 3 run /,
  )
  expect(levelState({ ...feature, reach: 2, brokers: brokers.slice(0, 1) })).toMatch(/you can roll back/)
})

import { expect, it } from 'vitest'
import fc from '../../../../test/support/data/seeded-fast-check.ts'
import { FakeKeyspaceCluster } from '../../../../test/support/fakes/fake-keyspace-cluster.ts'
import { HubPool } from './hub-pool.ts'
import { BoundedMatcher, PatternIndex } from './patterns.ts'

it('finds every matching pattern through its prefix', () => {
  const text = fc.string({ unit: fc.constantFrom(...'aab*?[]\\'), maxLength: 3 })
  fc.assert(
    fc.property(fc.array(text, { minLength: 10 }), text, (patterns, channel) => {
      const matchesOf = (candidates: string[] = []) =>
        new BoundedMatcher(1_000).match(candidates, channel)!.sort()
      expect(matchesOf(new PatternIndex(patterns).groupOf(channel)?.patterns)).toEqual(matchesOf(patterns))
    }),
  )
})

it('leaves expensive patterns to their hub, and neither fails the publisher nor loses the message', async () => {
  const cluster = new FakeKeyspaceCluster()
  const hubs = new HubPool(cluster.port)
  const seen: string[] = []
  const slow = Array.from({ length: 100 }, (_, index) => `p*aaaa${index}`)
  const subscriptions = { mallory: [...slow, `p*${'a'.repeat(500)}b`, 'p*a'], ann: ['pa*'] }
  const polls: (() => void)[] = []
  for (const [user, selectors] of Object.entries(subscriptions)) {
    const hub = hubs.hubOf(user)
    hub.add(user, selectors)
    // Holds the poll after the subscription until the message is in the mailbox.
    cluster.faults.push(
      (command) => cluster.deliver(command),
      (command) => new Promise((resolve) => polls.push(() => resolve(cluster.deliver(command)))),
    )
    await cluster.until(new Promise((resolve) => hub.sync(resolve)))
    for (const selector of selectors)
      hub.setReceiving(
        selector,
        { receive: () => seen.push(selector), onLoss: () => seen.push('dropped') },
        true,
      )
  }
  expect(await cluster.until(cluster.connect().send('PUBLISH', 'a'.repeat(4_000), 'x'))).toBe(':1')
  const nextPolls = polls.map(
    () => new Promise<void>((resolve) => cluster.faults.push(() => new Promise(() => resolve()))),
  )
  for (const release of polls) release()
  await cluster.until(Promise.all(nextPolls))
  expect(seen.sort()).toEqual(['dropped', 'p*a', 'pa*'])
})

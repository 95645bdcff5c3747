import { expect, it } from 'vitest'
import { FakeKeyspaceCluster } from '../../../../test/support/fakes/fake-keyspace-cluster.ts'
import { HubPool } from './hub-pool.ts'

it('frees the hub of a user who has unsubscribed, so that active users need not share one', async () => {
  const cluster = new FakeKeyspaceCluster()
  const hubs = new HubPool(cluster.port)
  const busy = hubs.hubOf('busy')
  busy.add('busy', ['cflood'])
  for (let user = 0; user < 10; user++) {
    const hub = hubs.hubOf(`${user}`)
    expect(hub).not.toBe(busy)
    hub.add(`${user}`, ['cnews'])
    hub.remove(`${user}`, 'cnews')
    await cluster.until(new Promise((resolve) => hub.sync(resolve)))
  }
})

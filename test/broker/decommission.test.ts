import { expect, onTestFinished, test } from 'vitest'
import { createTopics } from '../support/data-requests.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'
import { jsonOf, sayTo } from '../support/say.ts'

test.each([
  [1, 2],
  [1, 3],
  [2, 3],
  [2, 4],
])(
  '%i of %i brokers can be stopped as soon as they are told to have nothing left',
  async (leaving, count) => {
    const cluster = await MemoryCluster.start({ 'broker.session.timeout.ms': '2000' }, count)
    onTestFinished(() => cluster.stop())
    const { broker } = cluster.members.at(-1)!
    const say = (words: string) => cluster.done(sayTo(broker.port, words))
    await say('topic create t --replication-factor 1')
    await cluster.pass(3000)
    for (let id = 1; id <= leaving; id++)
      expect(await say(`broker decommission ${id} --wait 1m`)).toMatchObject({ exitCode: 0 })
    await cluster.done(Promise.all(cluster.members.slice(0, leaving).map((member) => member.broker.stop())))
    await cluster.pass(10_000)
    expect(
      await cluster.done(createTopics(await broker.connect(), ['u'], {}, { replicationFactor: 1 })),
    ).toBe(0)
    expect(jsonOf(await say('broker list --json'))).toHaveLength(count - leaving)
  },
  60_000,
)

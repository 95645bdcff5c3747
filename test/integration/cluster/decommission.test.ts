import { expect, onTestFinished, test } from 'vitest'
import { MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { createTopics } from '../../support/clients/kafka-request-helpers.ts'
import { jsonOf, runCliOnClock } from '../../support/clients/run-cli.ts'

test.each([
  [1, 2],
  [1, 3],
  [2, 3],
  [2, 4],
])(
  '%i of %i brokers can be stopped as soon as decommissioning completes',
  async (leaving, count) => {
    const cluster = await MemoryCluster.start({ 'broker.session.timeout.ms': '2000' }, count)
    onTestFinished(() => cluster.stop())
    const { broker } = cluster.members.at(-1)!
    const cli = (command: string) => runCliOnClock(cluster, broker.port, command)
    await cli('topic create t --replication-factor 1')
    await cluster.pass(3000)
    for (let id = 1; id <= leaving; id++)
      expect(await cli(`broker decommission ${id} --wait 1m`)).toMatchObject({ exitCode: 0 })
    await cluster.done(Promise.all(cluster.members.slice(0, leaving).map((member) => member.broker.stop())))
    await cluster.pass(10_000)
    expect(
      await cluster.done(createTopics(await broker.connect(), ['u'], {}, { replicationFactor: 1 })),
    ).toBe(0)
    expect(jsonOf(await cli('broker list --json'))).toHaveLength(count - leaving)
  },
  60_000,
)

import { afterEach, expect, test } from 'vitest'
import { MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { createTopics } from '../../support/clients/kafka-request-helpers.ts'

let cluster: MemoryCluster
afterEach(() => cluster.stop())

const METADATA_LOG = '/data/__millrace_metadata-0'

test.each([
  ['a voter in a three-broker cluster', 3],
  ['an observer in a two-broker cluster', 2],
])(
  '%s finds its peers after its metadata log was emptied',
  async (_which, count) => {
    cluster = await MemoryCluster.start({}, count)
    const created = createTopics(cluster.members[0]!.client, ['t'], {}, { replicationFactor: count })
    expect(await cluster.done(created)).toBe(0)
    const last = cluster.members.at(-1)!
    await cluster.done(last.broker.stop())
    const { fileSystem } = last.broker
    for (const name of await fileSystem.list(METADATA_LOG))
      if (name.endsWith('.log')) {
        const file = await fileSystem.open(`${METADATA_LOG}/${name}`, 'update')
        await file.truncate(0)
        await file.sync()
        await file.close()
      }
    await cluster.done(last.broker.restartInPlace())
    const client = await last.broker.connect()
    const leader = await cluster.leaderOf('t', { ...last, client })
    expect(cluster.members).toContain(leader)
  },
  30_000,
)

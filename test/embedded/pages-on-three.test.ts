import { afterAll, beforeAll, expect, it } from 'vitest'
import { Cluster } from '../../src/index.ts'
import { freePorts } from '../support/free-ports.ts'
import { expectShownAnswers } from '../support/shown-commands.ts'

let cluster: Cluster

beforeAll(async () => {
  cluster = await Cluster.start({
    settings: { 'http.listener': '127.0.0.1:0', 'egress.allowed.networks': '127.0.0.0/8' },
  })
})
afterAll(() => cluster.close())

const PAGES = [
  'guides/rate-limiting.md',
  'guides/counters.md',
  'guides/locks.md',
  'guides/dead-letters.md',
  'guides/webhooks.md',
]
it.each(PAGES)('three brokers answer what docs/%s shows', async (page) => {
  expect(cluster.brokers).toHaveLength(3)
  const { port, httpUrl } = cluster.brokers[1]!
  const [receiverPort = 0] = await freePorts(1)
  await expectShownAnswers(page, { port, httpUrl: httpUrl!, receiverPort })
})

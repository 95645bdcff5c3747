import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { Cluster } from '../../../src/index.ts'
import { expectDocumentedOutput } from '../../support/checkers/doc-examples.ts'
import { freePorts } from '../../support/runtime/free-ports.ts'

const PAGES = [
  'guides/rate-limiting.md',
  'guides/rate-limit-algorithms.md',
  'guides/combine-rate-limits.md',
  'guides/envoy.md',
  'guides/counters.md',
  'guides/counter-statistics.md',
  'guides/count-records.md',
  'guides/fencing.md',
  'guides/locks.md',
  'guides/jobs.md',
  'guides/job-flow-control.md',
  'guides/webhooks.md',
  'guides/work-queues.md',
]

describe.each([
  ['a shared cluster', PAGES],
  // This page lists all dead-letter topics.
  ['a cluster of its own', ['guides/dead-letters.md']],
])('%s', (_, pages) => {
  let cluster: Cluster

  beforeAll(async () => {
    cluster = await Cluster.start({
      settings: {
        'http.listener': '127.0.0.1:0',
        'egress.allowed.networks': '127.0.0.0/8',
        'auto.create.topics.enable': 'false',
        'min.insync.replicas': '2',
      },
    })
  })
  afterAll(() => cluster.close())

  it.each(pages)(
    'the commands in docs/%s produce the output shown on a three-broker cluster',
    async (page) => {
      expect(cluster.brokers).toHaveLength(3)
      const { port, httpUrl } = cluster.brokers[1]!
      const [receiverPort = 0] = await freePorts(1)
      await expectDocumentedOutput(page, { port, httpUrl: httpUrl!, receiverPort })
    },
  )
})

import { expect, it, onTestFinished } from 'vitest'
import type { Topic } from '../../../sdk/javascript/src/generated/paths.ts'
import { Millrace } from '../../../sdk/javascript/src/node-client.ts'
import { jobService } from '../../../src/extensions/jobs/service.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'

const PAYLOAD = 'é'.repeat(100_000)

it('a delayed job does not hold back the log, and its payload survives a failover', async () => {
  const api = await AdminApi.start({ brokerCount: 3, services: [jobService] })
  const millrace = new Millrace({ url: api.brokers.map(({ httpUrl }) => httpUrl) })
  onTestFinished(() => millrace.close().then(() => api.stop()))
  const { queues, jobs } = millrace
  await queues.set('kept')
  await queues.set('deleted')
  const { id } = await jobs.enqueue('kept', PAYLOAD, { delayMs: 86_400_000 })
  for (let count = 0; count < 25; count++) await jobs.enqueue('deleted', PAYLOAD)
  await queues.delete('deleted')

  const partition = async () =>
    (await api.call<Topic>('GET', '/v1/topics/__millrace_jobs')).body.partitions[0]!
  await expect.poll(async () => (await partition()).start_offset, { timeout: 10_000 }).toBeGreaterThan(50)
  await api.brokers[(await partition()).leader! - 1]!.stop()
  expect((await jobs.get('kept', id)).payload).toBe(PAYLOAD)
})

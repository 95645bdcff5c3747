import { expect, it, onTestFinished, vi } from 'vitest'
import type { LeasedJobs } from '../../../sdk/javascript/src/generated/paths.ts'
import { ServiceAdapter } from '../../../src/state-machine/service/adapter/service-adapter.ts'
import { startServiceCluster } from '../../support/fixtures/service-erasure.ts'
import { delayRecords } from '../relay/rows.ts'

const TARGETS = ['due', 'ticks', 'dead']

/** Starts three brokers whose services have buffered one record for each of `TARGETS`, until `resume` is called. */
async function startWithBufferedOutput() {
  const { fixture, call, createTopic, produce } = await startServiceCluster(3)
  const { cluster } = fixture
  for (const topic of TARGETS) await createTopic(topic)
  await createTopic('later', { 'delayed.target': 'due' })
  await call('PUT', 'queues/q', { dead_letter: 'dead' })
  await call('PUT', 'schedules/tick', { pattern: '@yearly', target: { topic: 'ticks' } })
  const resume = delayRecords()
  await produce('later', 'k', 'before the fence', { 'deliver-after': '1' })
  await call('POST', 'schedules/tick/trigger', {})
  await call('POST', 'queues/q/jobs', { payload: 1 })
  const { jobs } = await call<LeasedJobs>('POST', 'queues/q/take', { owner: 'ann' })
  const reports = jobs.map(({ id, token }) => ({ id, token, action: 'fail', error: 'no', retryable: false }))
  await call('POST', 'queues/q/reports', { reports })
  await cluster.pass(3_000)
  const fence = async (index = 0) => {
    const init = { method: 'PUT', headers: { 'content-type': 'application/json' }, body: '{"reason":"mine"}' }
    const response = await cluster.done(
      fetch(`${fixture.running[index]!.broker.httpUrl}/v1/cluster/fence`, init),
    )
    return `${response.status} ${await cluster.done(response.text())}`
  }
  const counts = async () => {
    const result: number[] = []
    for (const topic of TARGETS)
      result.push((await call<{ records: unknown[] }>('GET', `topics/${topic}/records`)).records.length)
    return result
  }
  return { fixture, cluster, call, createTopic, produce, resume, fence, counts }
}

it('succeeds only when the buffered output of all services is written, and creates no more', async () => {
  const { cluster, call, produce, resume, fence, counts } = await startWithBufferedOutput()
  await produce('later', 'k', 'during the fence', { 'deliver-after': '8000' })
  expect(await fence()).toMatch(/^503 .*delayed service has records for due:0.*dead:0.*ticks:0/)
  resume()
  for (const index of [1, 2, 0]) {
    expect(await fence(index)).toMatch(/^200/)
    expect(await counts()).toEqual([1, 1, 1])
  }
  await call('DELETE', 'cluster/fence')
  await cluster.pass(2_000)
  expect(await counts()).toEqual([2, 1, 1])
})

it.each([false, true])(
  'holds the output during a switch to a standby (already fenced: %s)',
  async (isFenced) => {
    const { fixture, cluster, resume, fence, counts } = await startWithBufferedOutput()
    const { writeFence, clusterId } = fixture.running[0]!.broker.broker
    const run = (step: 'fence' | 'cancel') =>
      cluster.done(writeFence.runSwitchStep({ step, clusterId, reason: 'standby' }))
    if (isFenced) expect(await fence()).toMatch(/^503/)
    const earlierId = writeFence.fence?.id
    expect(await run('fence')).toMatchObject({ obstacle: null, fence: { isConfirmed: true } })
    expect(writeFence.fence!.id).not.toBe(earlierId)
    resume()
    await cluster.pass(2_000)
    expect(await counts()).toEqual([0, 0, 0])
    await run('cancel')
    expect(writeFence.fence?.reason).toBe(isFenced ? 'mine' : undefined)
    expect(await fence()).toMatch(/^200/)
    expect(await counts()).toEqual([1, 1, 1])
  },
)

it('reports output for a deleted topic, which is redirected when the cluster is unfenced', async () => {
  const { cluster, call, createTopic, resume, fence, counts } = await startWithBufferedOutput()
  await call('DELETE', 'topics/dead')
  expect(await fence()).toMatch(/^503 .*jobs service has records for a missing or denied topic/)
  resume()
  expect(await fence()).toMatch(/^503 .*topics: the jobs service has records for a missing or denied topic\./)
  await call('DELETE', 'cluster/fence')
  await createTopic('dead')
  await cluster.pass(2_000)
  expect(await fence()).toMatch(/^200/)
  expect(await counts()).toEqual([1, 1, 1])
})

it('fails while a leader does not report its output, and succeeds after a failover', async () => {
  const { fixture, cluster, resume, fence, counts } = await startWithBufferedOutput()
  const olderBroker = vi.spyOn(ServiceAdapter.prototype, 'isStoppedByFence').mockReturnValue(true)
  onTestFinished(() => olderBroker.mockRestore())
  expect(await fence()).toMatch(/^503 .*delayed service is unavailable/)
  olderBroker.mockRestore()
  await fixture.stop(await cluster.leaderOf('__millrace_delayed'))
  resume()
  await cluster.pass(3_000)
  expect(await fence()).toMatch(/^200/)
  expect(await counts()).toEqual([1, 1, 1])
})

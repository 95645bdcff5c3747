import { expect, it, onTestFinished } from 'vitest'
import type { RunPage, Schedule } from '../../../sdk/javascript/src/generated/paths.ts'
import { HEALTH_CONFIG, type HealthReport } from '../../../src/model/broker/health-report.ts'
import { WebhookReceiver } from '../../support/fakes/webhook-receiver.ts'
import { startServiceCluster } from '../../support/fixtures/service-erasure.ts'

const BROKER_RESOURCE = 4

it('blocks and reports the schedules whose targets are deleted, until these exist again', async () => {
  const { fixture, call, createTopic } = await startServiceCluster(1)
  const receiver = await WebhookReceiver.open()
  onTestFinished(() => receiver.close())
  async function warnings(): Promise<string[]> {
    const { client, broker } = fixture.running[0]!
    const resource = {
      resourceType: BROKER_RESOURCE,
      resourceName: String(broker.broker.nodeId),
      configurationKeys: [HEALTH_CONFIG],
    }
    const { results } = await fixture.cluster.done(
      client.call('DescribeConfigs', 4, {
        resources: [resource],
        includeSynonyms: false,
        includeDocumentation: false,
      }),
    )
    const { brokerWarnings }: HealthReport = JSON.parse(results[0]!.configs[0]!.value!)
    return brokerWarnings
      .filter(({ kind }) => kind === 'schedule-target-missing')
      .map(({ message }) => message)
  }
  const stateOf = async (id: string) => (await call<Schedule>('GET', `schedules/${id}`)).state
  const kinds = ['queue', 'topic', 'webhook']
  async function createTargets(): Promise<void> {
    await createTopic('x')
    await call('PUT', 'queues/x', {})
    await call('PUT', 'webhooks/x', { url: `${receiver.url}/x`, topics: ['in'] })
  }
  await createTopic('in')
  await createTargets()
  const pattern = `@at ${new Date(fixture.cluster.environment.wallMs() + 25_000).toISOString().slice(0, 19)}Z`
  for (const kind of kinds)
    await call('PUT', `schedules/${kind}`, {
      pattern,
      target: { [kind]: 'x', [kind === 'queue' ? 'payload' : 'value']: '1' },
    })
  for (const kind of kinds) await call('DELETE', `${kind}s/x`)

  for (const kind of kinds) {
    const reason = `target ${kind} x does not exist`
    expect((await stateOf(kind)).blocked_reason).toContain(reason)
    await expect(call('POST', `schedules/${kind}/trigger`)).rejects.toThrow(reason)
  }
  await fixture.cluster.pass(30_000)
  expect(await warnings()).toEqual([expect.stringMatching(/: queue, topic, webhook$/)])
  const { runs } = await call<RunPage>('GET', 'runs')
  expect(runs).toMatchObject([{ schedule_id: 'queue', state: 'blocked' }])

  await createTargets()
  await fixture.cluster.pass(12_000)
  await fixture.cluster.done(receiver.waitForRequests('/x', 1))
  expect(await warnings()).toEqual([])
  for (const kind of kinds) expect(await stateOf(kind)).toMatchObject({ runs: 1, blocked_reason: null })

  for (let count = 1; count <= 10; count++) {
    expect((await call<RunPage>('GET', 'runs?schedule=topic')).truncated).toBe(false)
    await call('POST', 'schedules/topic/trigger')
  }
  expect((await call<RunPage>('GET', 'runs?schedule=topic')).truncated).toBe(true)
})

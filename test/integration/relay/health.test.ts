import { writeFileSync } from 'node:fs'
import { expect, it, onTestFinished, vi } from 'vitest'
import type { ClusterHealth } from '../../../sdk/javascript/src/client.ts'
import { relayManifest } from '../../../src/extensions/relay/manifest.ts'
import { relayService } from '../../../src/extensions/relay/service.ts'
import { lazyService } from '../../../src/state-machine/service/define-service.ts'
import { ServicePort } from '../../../src/state-machine/service/service-port.ts'
import { passwordOf } from '../../support/brokers/multi-auth-broker.ts'
import { jsonOf, runCli, runCliOnClock } from '../../support/clients/run-cli.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'
import { ArchiveFixture } from '../../support/fixtures/archive-fixture.ts'
import { fakeRelay } from '../../support/fixtures/outbox-reports.ts'
import { startServiceCluster } from '../../support/fixtures/service-erasure.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'

const INVALID = {
  invalid: 2,
  oldest_row_age_ms: 400_000,
  rejections: [{ error: 'body is not JSON', rows: 2 }],
}

async function start(count = 1) {
  const { fixture, call } = await startServiceCluster(count)
  const { cluster } = fixture
  const broker = () => fixture.running[0]!.broker
  const cli = (line: string) => runCliOnClock(cluster, broker().port, line)
  const outbox = (line: string) => cli(`outbox ${line} --http ${broker().httpUrl}`)
  // The clock runs while the first requests load their code, which could make an outbox silent.
  await call('GET', 'cluster/health')
  await outbox('list')
  return {
    fixture,
    cluster,
    call,
    cli,
    relay: fakeRelay(call),
    outbox,
    /** Expects that the CLI and the admin API agree on a healthy cluster, and returns its findings' kinds. */
    async warnings(): Promise<string[]> {
      const result = await cli('cluster health --json --wait 1m')
      const [health] = jsonOf(result) as [ClusterHealth]
      expect([result.exitCode, health.healthy], result.out).toEqual([0, true])
      const findings = health.findings.map(({ kind }) => ({ kind, severity: 'warning', blocking: false }))
      expect(health).toMatchObject({ findings })
      expect(await call('GET', 'cluster/health')).toMatchObject({
        healthy: true,
        findings,
        ...(health.outboxes && { outboxes: health.outboxes.map(({ id }) => ({ id })) }),
      })
      return findings.map(({ kind }) => kind)
    },
  }
}

it('warns about rows that need an operator', async () => {
  const { relay, warnings } = await start()
  for (const [backlog, expected] of [
    [{}, []],
    [{ waiting: 9, oldest_row_age_ms: 280_000 }, []],
    [{ waiting: 9, oldest_row_age_ms: 301_000 }, ['outbox-row-old']],
    [{ retrying: 1, oldest_row_age_ms: 40_000 }, []],
    [{ retrying: 1, oldest_row_age_ms: 61_000 }, ['outbox-rows-retrying']],
    [{ invalid: 1, in_doubt: 1, oldest_row_age_ms: 1 }, ['outbox-rows-in-doubt', 'outbox-rows-invalid']],
  ] as const) {
    await relay.contact()
    await relay.report(backlog)
    expect(await warnings(), JSON.stringify(backlog)).toEqual(expected)
  }
})

it('distinguishes a stopped copy, a stopped relay and a silent one', async () => {
  const { cluster, relay, warnings, cli } = await start()
  await relay.contact()
  await relay.fail('the database was restored', 'staging:5432/shop')
  expect(await warnings()).toEqual(['outbox-relay-problem'])
  expect((await cli('cluster health')).out).toMatch(
    /^warning: .*staging:5432\/shop.*restored\n {2}.*stop its relay/m,
  )
  await cluster.pass(16_000)
  await relay.fail('connection refused')
  expect(await warnings()).toEqual(['outbox-relay-stopped'])
  await cluster.pass(31_000)
  expect(await warnings()).toEqual(['outbox-no-contact'])
})

it('lists, describes and deletes outboxes, and shows unknown values as unknown', async () => {
  const { fixture, cluster, call, relay, outbox, cli, warnings } = await start()
  expect(await outbox('list')).toMatchObject({
    exitCode: 0,
    out: '',
    notes: [expect.stringMatching(/no outboxes/)],
  })
  await relay.contact()
  await relay.report(INVALID)
  await fakeRelay(call, 'outbox-b').contact()
  const table = [
    expect.stringMatching(/^OUTBOX +STATE +DATABASE +LAST-CONTACT +OLDEST-ROW +REJECTED$/),
    expect.stringMatching(/^outbox-a +active +db:5432\/shop +\S+ ago +6m4\ds +body is not JSON \(2\)$/),
    expect.stringMatching(/^outbox-b +active +unknown +\S+ ago +unknown +unknown$/),
  ]
  expect((await outbox('list')).lines).toEqual(table)
  expect((await cli('cluster health')).lines.slice(-3)).toEqual(table)
  expect(jsonOf(await outbox('list --json --count 1'))).toMatchObject([
    { id: 'outbox-a', backlog: { invalid: 2 } },
  ])
  expect((await outbox('describe outbox-a')).out).toMatch(
    /2 invalid, 0 in doubt\n {2}rejected: body is not JSON \(2\)\nwarning: outbox-a has 2 rows rejected/,
  )
  expect((await outbox('describe outbox-b')).lines).toContain('  rows: unknown')

  await relay.contact()
  await expect(call('DELETE', 'outboxes/outbox-a')).rejects.toThrow('stop the relay')
  // The command waits, on the cluster's clock, until a relay that has just stopped counts as gone.
  const { port, httpUrl } = fixture.running[0]!.broker
  for (const id of ['outbox-a', 'outbox-b']) {
    const deleting = runCli(port, `outbox delete ${id} --http ${httpUrl}`, {
      environment: cluster.environment,
    })
    expect((await cluster.done(deleting)).exitCode).toBe(0)
  }
  expect((await outbox('describe outbox-a')).exitCode).toBe(3)
  expect(await warnings()).toEqual([])
})

it('stays healthy with more outboxes and errors than fit into a report', async () => {
  const { cluster, call, cli } = await start()
  const rejections = ['a', 'b', 'c'].map((name) => ({ error: name.padEnd(400, '"'), rows: 1 }))
  for (let index = 0; index < 12; index++) {
    const relay = fakeRelay(call, `outbox-${index}`)
    await relay.contact()
    await relay.report({ ...INVALID, retrying: 1, rejections })
  }
  await cluster.pass(16_000)
  const result = await cli('cluster health')
  expect([result.exitCode, result.out]).toEqual([
    0,
    expect.stringMatching(/further outboxes with warnings: \d/),
  ])
})

it('warnings do not block a rolling restart or a drain', async () => {
  const { fixture, cluster, relay, warnings, cli } = await start(3)
  await relay.contact()
  await relay.report(INVALID)
  await cluster.pass(16_000)
  const expected = ['outbox-no-contact', 'outbox-rows-invalid', 'outbox-row-old']
  for (const member of [...fixture.running]) {
    const { broker } = member
    const settings = { 'node.id': `${broker.broker.nodeId}`, 'peer.listener': `127.0.0.1:${broker.peerPort}` }
    await broker.holdPorts()
    await fixture.stop(member)
    const { httpUrl } = (await fixture.join(settings, broker.fileSystem)).broker
    expect((await cli('cluster health --brokers 3 --wait 5m')).exitCode).toBe(0)
    await fixture.eventually(
      async () => (await cluster.done(fetch(`${httpUrl}/health/caught-up`))).status,
      200,
    )
    expect(await warnings()).toEqual(expected)
  }
  await fixture.join()
  const { broker } = await cluster.leaderOf('__millrace_relay')
  expect(await cli(`broker drain ${broker.broker.nodeId}`)).toMatchObject({ exitCode: 0 })
})

it('reports outboxes as unknown, without a long wait, if their service does not respond', async () => {
  const { cluster, call, relay, warnings, cli } = await start()
  await relay.contact()
  const query = vi.spyOn(ServicePort.prototype, 'query').mockReturnValue(new Promise(() => {}))
  onTestFinished(() => query.mockRestore())
  const startMs = cluster.environment.monotonicMs()
  expect(jsonOf(await cli('cluster health --json'))).toMatchObject([{ healthy: true, outboxes: null }])
  expect(cluster.environment.monotonicMs() - startMs).toBeLessThan(5_000)
  expect(await warnings()).toEqual(['outboxes-unknown'])
  expect(await call('GET', 'cluster/health')).not.toHaveProperty('outboxes')
})

it('reports outboxes as unknown if their partition has no leader', async () => {
  const { fixture, cluster, relay, cli } = await start(3)
  await relay.contact()
  const leader = await cluster.leaderOf('__millrace_relay')
  await fixture.stop(fixture.running.find((member) => member !== leader)!)
  await fixture.stop(leader)
  const [health] = jsonOf(await cli('cluster health --json'))
  expect(health).toMatchObject({ outboxes: null, warnings: [{ kind: 'outboxes-unknown' }] })
})

it('shows only the outboxes that the user may describe, and warns about the others', async () => {
  const api = await AdminApi.start({ isSecured: true, services: [relayService] })
  onTestFinished(() => api.stop())
  const call = (method: string, path: string, body: object) => api.call(method, `/v1/${path}`, body)
  for (const id of ['outbox-a', 'outbox-secret']) await fakeRelay(call, id).contact()
  const allow = (operation: string, type: string, name: string) =>
    call('POST', 'access/rules', { rules: [{ principal: 'User:alice', operation, type, name }] })
  const config = `${testDirectory()}/alice.properties`
  const login = `org.apache.kafka.common.security.plain.PlainLoginModule required username="alice" password="${passwordOf('alice')}";`
  writeFileSync(config, `security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=${login}`)
  async function expectHealth(expected: object, ids: string[] | undefined): Promise<void> {
    const result = await runCli(api.brokers[0]!.port, `cluster health --json --command-config ${config}`)
    const { body } = await api.call<ClusterHealth>('GET', '/v1/cluster/health', undefined, 'alice')
    for (const health of [jsonOf(result)[0] as ClusterHealth, body]) {
      expect(health).toMatchObject(expected)
      expect(health.outboxes?.map(({ id }) => id)).toEqual(ids)
      expect(JSON.stringify(health)).not.toContain('secret')
    }
  }
  await allow('describe', 'cluster', 'kafka-cluster')
  await expectHealth({ findings: [{ kind: 'unchecked' }] }, undefined)
  await allow('describe-configs', 'cluster', 'kafka-cluster')
  const warned = { healthy: true, findings: [{ kind: 'outboxes-unknown' }] }
  await expectHealth(warned, undefined)
  await allow('describe', 'transactional-id', 'outbox-a')
  await expectHealth(warned, ['outbox-a'])
})

it('neither loads the relay service nor creates its topic in a cluster without outboxes', async () => {
  const load = vi.fn(async () => relayService)
  const { cluster, running } = await ArchiveFixture.start(1, {}, undefined, [
    lazyService(relayManifest, load),
  ])
  const result = await runCliOnClock(cluster, running[0]!.broker.port, 'cluster health --json')
  expect(jsonOf(result)).toMatchObject([{ healthy: true, topics: 0, findings: [], outboxes: [] }])
  expect(load).not.toHaveBeenCalled()
})

import { readFileSync } from 'node:fs'
import { expect, it, onTestFinished } from 'vitest'
import { scheduler } from '../../../src/extensions/scheduler/service.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, createTopics, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import { runCli } from '../../support/clients/run-cli.ts'

const GUIDE = readFileSync(new URL('../../../docs/operations/link-failover.md', import.meta.url), 'utf8')
const FAILBACK = GUIDE.slice(GUIDE.indexOf('## Fail back'))
const WAIT = { timeout: 20_000, interval: 50 }

async function startRegion() {
  const settings = { 'http.listener': '127.0.0.1:0', 'offsets.topic.num.partitions': '1' }
  const broker = await MemoryBroker.start(settings, { services: [scheduler.clone()] })
  onTestFinished(() => broker.stop())
  const wire = await broker.connect()
  return {
    wire,
    bootstrap: `127.0.0.1:${broker.port}`,
    httpUrl: broker.httpUrl,
    cli: (line: string) => runCli(broker.port, line),
    async admin(line: string) {
      const result = await runCli(broker.port, `${line} --http ${broker.httpUrl}`)
      expect(result.exitCode, `${line}: ${JSON.stringify(result)}`).toBe(0)
    },
    write: async (value: string) => (await produce(wire, 'orders', batchOf([value]))).errorCode,
    end: async () => (await fetchOne(wire, 'orders', { fetchOffset: 0 })).highWatermark,
  }
}

it("a failback by the guide attaches a topic to which the old cluster's schedule writes", async () => {
  const east = await startRegion()
  const west = await startRegion()
  const fromGuide = (start: string) =>
    new RegExp(`^millrace (${start}.*)$`, 'm').exec(FAILBACK)![1]!.replaceAll("'", '')
  await createTopics(east.wire, ['orders'])
  const body = JSON.stringify({ pattern: '* * * * * *', target: { topic: 'orders' } })
  const headers = { 'content-type': 'application/json' }
  await fetch(`${east.httpUrl}/v1/schedules/tick`, { method: 'PUT', headers, body })
  await expect.poll(east.end, WAIT).toBeGreaterThan(0)
  await west.admin(`link create us --from ${east.bootstrap} --topics orders`)
  await east.admin('cluster fence --reason switch')
  await west.admin('link promote us')
  expect(await west.write('written in the west')).toBe(0)
  expect((await west.cli('consume orders --group readers --from earliest --exit-at-end')).out).toContain(
    'west',
  )

  await east.admin(fromGuide('cluster fence'))
  expect(await east.write('a forgotten producer')).not.toBe(0)
  await east.admin(fromGuide('link create').replace('eu.example:9092', west.bootstrap))
  await west.admin('cluster fence --reason failback')
  await east.admin(fromGuide('link promote'))
  const end = await west.end()
  expect(await east.end()).toBe(end)
  await east.admin(fromGuide('cluster unfence'))
  await expect.poll(east.end, WAIT).toBeGreaterThan(end)
  expect((await east.cli('consume orders --exit-at-end --from earliest')).out).toContain(
    'written in the west',
  )
  expect((await east.cli('consume orders --group readers --from earliest --exit-at-end')).out).not.toContain(
    'written in the west',
  )
}, 60_000)

import { describe, expect, it } from 'vitest'
import { counterService } from '../../../src/extensions/counters/service.ts'
import { deleteTopic } from '../../../src/kafka-client/admin/topic-admin.ts'
import { Producer } from '../../../src/kafka-client/produce/producer.ts'
import { eventually, LinkedCluster } from '../../support/fixtures/linked-cluster.ts'

const PROMOTE = 'promote l --quiet-period 0s'
const COUNTED = { 'counter.enable': 'true' }
const START_MS = Date.now() - 60_000

function startPair() {
  const start = () => LinkedCluster.start({ services: [counterService] })
  return Promise.all([start(), start()])
}

/** Writes one record per amount, with the timestamp of second `atS` of the test. */
async function use({ kafka }: LinkedCluster, atS: number, ...amounts: number[]): Promise<void> {
  const producer = new Producer(kafka, {})
  const record = { key: Buffer.from('acme'), timestampMs: START_MS + atS * 1000 }
  for (const amount of amounts) await producer.send('usage', { ...record, value: Buffer.from(`${amount}`) })
  await producer.close()
}

/** Waits until the counter has read the topic up to `endOffset`, and returns its value. */
function valueAt({ api }: LinkedCluster, endOffset: number) {
  return eventually(async () => {
    const { body } = await api.call('GET', '/v1/counters/usage/acme?mode=exact')
    expect(body['as_of_offset']).toEqual([endOffset])
    return body['value']
  })
}

describe('a counter', () => {
  it('counts the records of a topic that was migrated before counting was enabled', async () => {
    const [a, b] = await startPair()
    await a.create('usage')
    await use(a, 1, 1, 10)
    await b.mirror(a)
    await b.link(PROMOTE)
    await b.api.call('POST', '/v1/configs/topic/usage', { set: COUNTED })
    await use(b, 2, 100)
    expect(await valueAt(b, 3)).toBe('111')
  })

  it('counts each record once, however often the link copies it', async () => {
    const [a, b] = await startPair()
    await a.create('usage', 0, COUNTED)
    await use(a, 1, 1, 10)
    await b.mirror(a)
    expect(await valueAt(b, 2)).toBe('11')
    expect(await b.link('repair l --topics usage --partitions 0 --copy-again')).toMatchObject({ exitCode: 0 })
    await use(a, 2, 100)
    expect(await valueAt(b, 3)).toBe('111')
    await b.link('pause l')
    await deleteTopic(b.kafka, 'usage')
    await use(a, 3, 1000)
    await b.link('resume l')
    expect(await valueAt(b, 4)).toBe('1111')
    expect(await b.link(PROMOTE)).toMatchObject({ exitCode: 0 })
    await use(b, 4, 10_000)
    expect(await valueAt(b, 5)).toBe('11111')
  })

  it('counts only the new records when a diverged topic is copied back after a failover', async () => {
    const [a, b] = await startPair()
    await a.create('usage', 0, COUNTED)
    await use(a, 1, 1)
    await b.mirror(a)
    await b.link('failover l')
    await use(a, 2, 10)
    expect(await valueAt(a, 2)).toBe('11')
    await use(b, 3, 100, 1000)
    await deleteTopic(a.kafka, 'usage')
    await a.mirror(b)
    expect(await valueAt(a, 3)).toBe('1111')
  })

  it('counts a new copy again after the counters were deleted', async () => {
    const [a, b] = await startPair()
    await a.create('usage', 0, COUNTED)
    await use(a, 1, 1, 10)
    await b.mirror(a)
    expect(await valueAt(b, 2)).toBe('11')
    await b.api.call('PUT', '/v1/counter-namespaces/usage', { ttl: '90d' })
    await b.api.call('DELETE', '/v1/counters/usage/acme')
    await deleteTopic(b.kafka, 'usage')
    expect(await valueAt(b, 2)).toBe('11')
  })

  it("skips the mirrored records if the link merges the source's counters", async () => {
    const [a, b] = await startPair()
    await a.create('usage', 0, COUNTED)
    await use(a, 1, 1, 10)
    await b.mirror(a, `--topics usage --counters usage --source-http ${a.api.httpUrl}`)
    await b.link(PROMOTE)
    await use(b, 2, 100)
    await eventually(async () => expect(await valueAt(b, 3)).toBe('111'))
  })

  it('is not merged with a source whose records it counts', async () => {
    const [a, b] = await startPair()
    await a.create('usage', 0, COUNTED)
    await use(a, 1, 1)
    await b.mirror(a)
    expect(await valueAt(b, 1)).toBe('1')
    expect(await b.link(`alter l --counters usage --source-http ${a.api.httpUrl}`)).toMatchObject({
      exitCode: 1,
      text: expect.stringContaining('would count them twice'),
    })
    await a.link(`add l --from ${b.address} --counters usage --source-http ${b.api.httpUrl}`)
    await a.expectStatus({ services_status: [{ error: expect.stringContaining('counts a mirror topic') }] })
    expect(await valueAt(a, 1)).toBe('1')
  })
})

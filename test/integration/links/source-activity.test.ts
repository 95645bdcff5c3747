import { describe, expect, it } from 'vitest'
import { GroupConsumer } from '../../../src/kafka-client/consume/group-consumer.ts'
import { Producer } from '../../../src/kafka-client/produce/producer.ts'
import { eventually, FAST_SYNC, LinkedCluster } from '../../support/fixtures/linked-cluster.ts'

const ATTEMPT = 'promote l --quiet-period 50ms --timeout 0s'
const PROMOTE = 'promote l --quiet-period 0s'
const failure = (message: RegExp) => ({ exitCode: 1, text: expect.stringMatching(message) })
const success = (message: RegExp) => ({ exitCode: 0, text: expect.stringMatching(message) })

async function startPair(brokerCount = 1, environment = FAST_SYNC) {
  const [a, b] = await Promise.all([
    LinkedCluster.start(),
    LinkedCluster.start({ brokerCount, dependencies: { environment } }),
  ])
  await a.create('orders')
  await b.mirror(a)
  return [a, b] as const
}

/** Writes one batch per age, as one producer. */
async function writeAgo({ kafka }: LinkedCluster, ...agesS: number[]): Promise<void> {
  const producer = new Producer(kafka, { idempotent: true })
  const nowMs = Date.now()
  for (const ageS of agesS)
    await producer.send('orders', { value: Buffer.from('x'), timestampMs: nowMs - ageS * 1000 })
  await producer.close()
}

async function joinWithoutCommit({ kafka }: LinkedCluster): Promise<GroupConsumer> {
  const consumer = new GroupConsumer(kafka, { groupId: 'g', topics: ['orders'], start: { kind: 'earliest' } })
  await eventually(async () => expect(await consumer.poll(20)).not.toEqual([]))
  return consumer
}

describe('link promote', () => {
  it('waits for a slow producer, even behind a busy one, unless the quiet period is 0', async () => {
    const [a, b] = await startPair()
    await writeAgo(a, 50, 30, 10)
    await writeAgo(a, ...Array.from({ length: 45 }, (_, index) => 50 - index))
    await eventually(async () =>
      expect(await b.link(ATTEMPT)).toEqual(failure(/topic orders: a producer .* pauses of 20 s.* for 40 s/)),
    )
    expect(await b.link(PROMOTE)).toEqual(success(/promoted/))
  })

  it.each([
    [[81, 61, 41], /^promoted/],
    [[300, 2, 1], /^promoted/],
    [[500, 300, 100], /^warning: topic orders: a producer .* pauses of 200 s/],
  ])('does not wait for a producer that wrote %j s ago', async (agesS, output) => {
    const [a, b] = await startPair()
    await writeAgo(a, ...agesS.map((ageS) => ageS + 1))
    const { exitCode, text } = await b.link('promote l --quiet-period 50ms --timeout 10s')
    expect({ exitCode, text: text.replace(/^waiting.*\n/gm, '') }).toEqual(success(output))
  })

  it('waits for a consumer that commits without joining its group', async () => {
    let skippedMs = 0
    const [a, b] = await startPair(1, {
      ...FAST_SYNC,
      monotonicMs: () => FAST_SYNC.monotonicMs() + skippedMs,
    })
    await a.produce('orders', 5)
    for (const offset of [1, 2, 3]) {
      skippedMs += 5_000
      await a.commit('g', 'orders', offset)
      await b.expectOffsets('g', { orders: offset })
    }
    await eventually(async () => expect(await b.link(ATTEMPT)).toEqual(failure(/group g: .* with pauses of/)))
    skippedMs += 30_000
    expect(await b.link('promote l --quiet-period 50ms --timeout 10s')).toEqual(success(/promoted/))
  })

  it('waits for a member that has never committed', async () => {
    const [a, b] = await startPair()
    await a.produce('orders')
    const consumer = await joinWithoutCommit(a)
    expect(await a.offsets('g')).toEqual({})
    expect(await b.link(`${PROMOTE} --timeout 0s`)).toEqual(failure(/group g: .* members .* read orders/))
    await consumer.close()
    expect(await b.link(PROMOTE)).toEqual(success(/promoted/))
  })
})

describe('link verify after a promotion', () => {
  it('fails for each kind of client that was left behind', async () => {
    const [a, b] = await startPair()
    await a.produce('orders', 5)
    await a.commit('billing', 'orders', 2)
    expect(await b.link(PROMOTE)).toEqual(success(/promoted/))
    const consumer = await joinWithoutCommit(a)
    await a.commit('billing', 'orders', 4)
    await a.produce('orders')
    const { exitCode, text } = await b.link('verify l')
    await consumer.close()
    expect(exitCode).toBe(1)
    expect(text).toMatch(/^error: topic orders: .* switch was at offset 5, but the source ends at 6/m)
    expect(text).toMatch(/^error: group billing: its offset in orders \[0\] is 2, and 4 at the source/m)
    expect(text).toMatch(/^error: group g: it still has members at the source/m)
  })

  it.each([1, 3])('ignores a topic that was created here, on %i brokers', async (brokerCount) => {
    const [a, b] = await startPair(brokerCount)
    await a.produce('orders')
    expect(await b.link(PROMOTE)).toEqual(success(/promoted/))
    for (const name of ['one.dlq', 'two.dlq', 'three.dlq']) await b.create(name, 1)
    expect(await b.link('verify l')).toEqual(success(/^verified link l: compared 1 partition/))
  })
})

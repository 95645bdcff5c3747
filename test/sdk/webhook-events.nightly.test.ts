import { expect, it, onTestFinished } from 'vitest'
import { Millrace } from '../../sdk/javascript/src/node-client.ts'
import { runCli } from '../support/clients/run-cli.ts'
import { SharedCluster } from './brokers.ts'
import { eventually } from './scenarios/scenario.ts'

const SENDER_COUNT = 16
const EVENTS_PER_STEP = 500

interface Page {
  readonly records: { partition: number; offset: number; timestamp: number; value: string }[]
  readonly next: string
}

it('stores each event once while leaders are killed and partitions are added', async () => {
  const shared = new SharedCluster()
  onTestFinished(() => shared.kill())
  const { cluster, urls, send } = await shared.restore()
  const cli = async (line: string) =>
    expect(await runCli(Number(cluster.bootstrap.split(/[:,]/)[1]), line)).toMatchObject({ exitCode: 0 })
  await eventually(() => cli('topic create webhook-events -p 3 -r 3'))
  const client = new Millrace({ url: urls, retryTimeoutMs: 120_000 })
  onTestFinished(() => client.close())
  const sendEvent = (id: number) =>
    client.webhooks.send({
      tenant: `tenant-${id % 11}`,
      type: 'counted',
      payload: id,
      idempotencyKey: id % 2 === 0 ? `event-${id}` : undefined,
    })

  const receipts: object[] = []
  let count = 0
  let isSending = true
  const senders = Array.from({ length: SENDER_COUNT }, async () => {
    while (isSending) {
      const id = count++
      receipts[id] = await sendEvent(id)
    }
  })
  const untilProgress = () => {
    const target = count + EVENTS_PER_STEP
    return Promise.race([...senders, eventually(() => expect(count).toBeGreaterThan(target))])
  }
  for (const [round, victims] of [[1], [2], [3], [1, 2, 3], [3], [2], [1]].entries()) {
    await untilProgress()
    if (round % 3 === 2) await eventually(() => cli(`topic add-partitions webhook-events --to ${round + 3}`))
    await Promise.all(victims.map((id) => cluster.kill(id)))
    if (victims.length === 1) await untilProgress()
    await Promise.all(victims.map((id) => cluster.start(id)))
    await eventually(async () =>
      expect(await send('GET /v1/cluster/health')).toMatchObject({ healthy: true }),
    )
  }
  isSending = false
  await Promise.all(senders)

  const repeated = receipts.map((_, id) => id).filter((id) => id % 10 === 0)
  expect(await Promise.all(repeated.map(sendEvent))).toEqual(repeated.map((id) => receipts[id]))
  const stored: Page['records'] = []
  for (let page: Page | undefined; page?.records.length !== 0; stored.push(...page.records))
    page = await send<Page>(
      `GET /v1/topics/webhook-events/records?limit=1000&cursor=${page?.next ?? 'earliest'}`,
    )
  console.log(`sent ${count} events, repeated ${repeated.length}, stored ${stored.length}`)
  stored.sort((a, b) => Number(a.value) - Number(b.value))
  expect(
    stored.map(({ partition, offset, timestamp }) => ({
      id: expect.any(String),
      partition,
      offset,
      timestamp,
    })),
  ).toEqual(receipts)
}, 300_000)

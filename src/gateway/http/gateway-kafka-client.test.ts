import { expect, it, onTestFinished } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { systemEnvironment } from '../../base/environment.ts'

/** Starts a broker with the topic `t`, which has one partition. */
async function start() {
  let skippedMs = 0
  const environment = { ...systemEnvironment, monotonicMs: () => systemEnvironment.monotonicMs() + skippedMs }
  const broker = await MemoryBroker.start({ 'http.listener': '127.0.0.1:0' }, { environment })
  onTestFinished(() => broker.stop())
  const client = await broker.connect()
  await broker.createTopic(client, 't')
  const url = `${broker.httpUrl}/v1/topics/t/records`
  return {
    url,
    write: (partition: number, value: string) =>
      fetch(url, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ partition, value }),
      }),
    /** Adds a partition, and then reads the topic once per simulated second for six seconds. */
    async addPartition(): Promise<void> {
      const topics = [{ name: 't', count: 2, assignments: null }]
      await client.call('CreatePartitions', 2, { topics, timeoutMs: 30_000, validateOnly: false })
      for (; skippedMs <= 6_000; skippedMs += 1_000) await (await fetch(url)).text()
    },
  }
}

it('finds a new partition of a topic that is in constant use over HTTP', async () => {
  const { url, write, addPartition } = await start()
  await write(0, 'old')
  await addPartition()
  expect((await write(1, 'new')).status).toBe(200)
  const page = await fetch(`${url}?cursor=1`)
  expect(await page.json()).toMatchObject({ records: [{ value: 'new' }], next: '1.1' })
})

it('sends the records of a new partition to an open stream', async () => {
  const { url, write, addPartition } = await start()
  const stream = await fetch(`${url}/watch`)
  await addPartition()
  await write(1, 'new')
  // This record ends the stream's pending fetch.
  await write(0, 'old')
  let text = ''
  for await (const chunk of stream.body!.pipeThrough(new TextDecoderStream())) {
    text += chunk
    if (text.includes('"new"') && text.includes('"old"')) break
  }
  expect(text).toContain('id: 1.1')
})

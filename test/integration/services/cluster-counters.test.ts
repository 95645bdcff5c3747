import { expect, it } from 'vitest'
import { counterService } from '../../../src/extensions/counters/service.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { type Member, MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { produce } from '../../support/clients/kafka-request-helpers.ts'

it('counters are consistent across brokers and survive a failover', async () => {
  const cluster = await MemoryCluster.start({ 'http.listener': '127.0.0.1:0' }, 3, [counterService])
  const request = async ({ broker }: Member, path: string, body?: object) => {
    const init = {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    }
    const url = `${broker.httpUrl}/v1/counters/${path}`
    const pending = fetch(url, body === undefined ? {} : init).then(async (response) => response.json())
    return (await cluster.done(pending)) as { value?: string; lag_ms?: number }
  }
  const produceVote = async (value: string) => {
    const { client } = await cluster.leaderOf('votes', cluster.members.at(-1))
    const batch = encodeBatch({ records: [{ key: Buffer.from('lunch'), value: Buffer.from(value) }] })
    return (await cluster.done(produce(client, 'votes', batch))).errorCode
  }
  await cluster.createTopic('votes', { 'counter.enable': 'true' })
  expect(await produceVote('3')).toBe(0)
  for (const member of cluster.members)
    expect(await request(member, 'votes/lunch?mode=exact')).toMatchObject({ value: '3', lag_ms: 0 })
  // Above 2^53, so a JavaScript number would lose precision between brokers.
  for (const member of cluster.members) await request(member, 'big', { name: 'a', by: '2000000000000000001' })
  for (const member of cluster.members)
    expect(await request(member, 'big/a')).toEqual({ name: 'a', value: '6000000000000000003' })
  const lost = await cluster.leaderOf('votes')
  cluster.members.splice(cluster.members.indexOf(lost), 1)
  await cluster.done(lost.broker.stop())
  while ((await produceVote('4')) !== 0) await cluster.pass(50)
  for (const member of cluster.members) {
    let counted = await request(member, 'votes/lunch?mode=exact')
    while (counted.value === undefined) counted = await request(member, 'votes/lunch?mode=exact')
    expect(counted).toMatchObject({ value: '7' })
  }
  await cluster.stop()
})

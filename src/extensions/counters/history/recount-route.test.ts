import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { produce } from '../../../../test/support/data-requests.ts'
import { describedFetch } from '../../../../test/support/described-fetch.ts'
import { MemoryBroker } from '../../../../test/support/memory-broker.ts'
import { seededRandom } from '../../../../test/support/seeded-random.ts'
import type { WireClient } from '../../../../test/support/wire-client.ts'
import { encodeBatch } from '../../../protocol/records.ts'
import { counters } from '../system.ts'

let broker: MemoryBroker
let client: WireClient
beforeAll(async () => {
  broker = await MemoryBroker.hosting(counters.another())
  client = await broker.connect()
})
afterAll(() => broker.stop())

const asked = describedFetch()

function ask(method: string, path: string, body?: object) {
  return asked(`${broker.httpUrl}/v1/${path}`, {
    method,
    headers: body === undefined ? {} : { 'content-type': 'application/json' },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  })
}

async function recounted(path: string): Promise<readonly unknown[]> {
  const response = await ask('GET', `counter-namespaces/${path}`)
  expect(response.status).toBe(200)
  return [...(await response.text()).matchAll(/^data: (.*)$/gm)].map(([, data]) => JSON.parse(data!))
}

const say = (topic: string, name: string, by: number, index: number) =>
  produce(
    client,
    topic,
    encodeBatch({ records: [{ key: Buffer.from(name), value: Buffer.from(`${by}`) }] }),
    {
      index,
    },
  )

describe('a recount', () => {
  it('comes to the same, whatever requests and records have done in between', async () => {
    await broker.createTopic(client, 'votes', { 'counter.enable': 'true' }, 2)
    await say('votes', 'a', 100, 0)
    await ask('POST', 'counters/votes', { name: 'b', by: 7 })
    await ask('PUT', 'counter-namespaces/votes', { history_retention: '30d' })
    const random = seededRandom(3)
    for (let step = 0; step < 150; step++) {
      const name = 'abcdef'[Math.floor(random() * 6)]!
      const by = Math.floor(random() * 20) - 5
      const deed = random()
      if (deed < 0.5) await say('votes', name, by, step % 2)
      else if (deed < 0.85) await ask('POST', 'counters/votes', { name, by })
      else if (deed < 0.95) await ask('POST', `counters/votes/${name}/reset`)
      else await ask('DELETE', `counters/votes/${name}`)
      if (step === 75) {
        await broker.restart()
        client = await broker.connect()
      }
    }
    expect(await recounted('votes/recount')).toEqual([{ equal: 6, different: 0, unverified: 0 }])
  })

  it('tells of one counter what it came to, and of all others only what is wrong with them', async () => {
    await ask('POST', 'counters/told', { name: 'old' })
    await ask('PUT', 'counter-namespaces/told', { history_retention: '1h' })
    await ask('POST', 'counters/told', { name: 'new', by: 4 })
    const reason = expect.stringContaining('no history')
    expect(await recounted('told/recount')).toEqual([
      { name: 'old', outcome: 'unverified', value: '1', reason },
      { equal: 1, different: 0, unverified: 1 },
    ])
    expect(await recounted('told/recount?name=new')).toEqual([
      { name: 'new', outcome: 'equal', value: '4', recounted: '4', since_ms: expect.any(Number) },
      { equal: 1, different: 0, unverified: 0 },
    ])
    expect(await recounted('told/recount?prefix=n')).toEqual([{ equal: 1, different: 0, unverified: 0 }])
    expect((await ask('GET', 'counter-namespaces/told/recount?name=nowhere')).status).toBe(404)
    expect(await recounted('nothing/recount')).toEqual([{ equal: 0, different: 0, unverified: 0 }])
  })
})

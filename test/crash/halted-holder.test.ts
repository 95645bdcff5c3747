import { afterAll, beforeAll, expect, it } from 'vitest'
import type { Cluster } from '../../src/client/cluster.ts'
import { Producer } from '../../src/client/producer.ts'
import { type BrokerProcess, startBroker } from '../support/broker-process.ts'
import { Child } from '../support/child.ts'
import { freePorts } from '../support/free-ports.ts'
import { openCluster } from '../support/open-cluster.ts'
import { builtFile } from '../support/package-root.ts'
import { createTopic } from '../support/topics.ts'
import { FENCED, LOCK, WAYS, write } from './fenced-writes.ts'

let broker: BrokerProcess
let cluster: Cluster
let url: string
beforeAll(async () => {
  const [port] = await freePorts(1)
  broker = await startBroker({ settings: { 'http.listener': `127.0.0.1:${port}` } })
  url = `http://127.0.0.1:${port}`
  cluster = await openCluster(broker.bootstrap)
  await createTopic(broker.bootstrap, FENCED, 1, { 'fence.enable': 'true' })
  await createTopic(broker.bootstrap, 'jobs', 1)
  const target = { topic: 'jobs', value: 'hello' }
  await ask('PUT', 'schedules/report', { pattern: '0 9 1 1 *', zone: 'UTC', target })
})
afterAll(async () => {
  cluster?.close()
  await broker?.stop()
})

async function ask(method: string, path: string, body?: object) {
  const json = body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
  const answer = await fetch(`${url}/v1/${path}`, { method, ...json })
  expect(answer.status).toBeLessThan(300)
  return (await answer.json()) as Record<string, unknown>
}

/** All that was changed under the lock by now. */
async function state(): Promise<unknown> {
  const { records } = await ask('GET', `topics/${FENCED}/records?cursor=earliest&limit=1000`)
  const { value } = await ask('GET', 'counters/till/sum')
  const { state: schedule } = await ask('GET', 'schedules/report')
  return { records: (records as object[]).length, value, runs: (schedule as { runs: number }).runs }
}

const ROUNDS = 10

it.each([true, false])(
  'a holder that was halted until its lock was lost changes nothing more; the next one has written: %s',
  async (hasWritten) => {
    const holder = new Child(process.execPath, [
      builtFile('test/crash/lock-holder.js'),
      ...[broker.bootstrap, url],
    ])
    try {
      for (let at = 0; at < WAYS.length * ROUNDS; at++)
        expect(await holder.nextLine()).toBe(`${WAYS[at % WAYS.length]} taken`)
      holder.process.kill('SIGSTOP')
      const { token } = await ask('PUT', `locks/${LOCK}`, { wait_ms: 30_000 })
      const next = { producer: new Producer(cluster), url, token: token as number }
      if (hasWritten) for (const way of WAYS) expect(await write(way, next)).toBe('taken')
      const before = await state()
      const heard = holder.stdout.split('\n').length
      holder.process.kill('SIGCONT')
      // The answer to a request from before the halt may come first.
      const lines = () => holder.stdout.split('\n').slice(heard, -1)
      while (lines().length < WAYS.length * ROUNDS) await holder.nextLine()
      expect(new Set(lines())).toEqual(
        new Set([
          ...['kafka POLICY_VIOLATION', 'http record-rejected'],
          ...['counter fence-stale', 'schedule fence-stale'],
        ]),
      )
      expect(await state()).toEqual(before)
      await ask('DELETE', `locks/${LOCK}?token=${token}`)
    } finally {
      await holder.kill('SIGKILL')
    }
  },
)

import { afterAll, beforeAll, expect, it } from 'vitest'
import type { Cluster } from '../../../src/kafka-client/cluster.ts'
import { Producer } from '../../../src/kafka-client/produce/producer.ts'
import { type BrokerProcess, startBroker } from '../../support/brokers/broker-process.ts'
import { openCluster } from '../../support/clients/connect-kafka-client.ts'
import { createTopic } from '../../support/clients/create-topic.ts'
import { Child } from '../../support/runtime/child-process.ts'
import { freePorts } from '../../support/runtime/free-ports.ts'
import { builtFile } from '../../support/runtime/package-root.ts'
import { FENCED_TOPIC, LOCK, WRITE_KINDS, write } from './fenced-writes.ts'

let broker: BrokerProcess
let cluster: Cluster
let url: string
beforeAll(async () => {
  const [port] = await freePorts(1)
  broker = await startBroker({ settings: { 'http.listener': `127.0.0.1:${port}` } })
  url = `http://127.0.0.1:${port}`
  cluster = await openCluster(broker.bootstrap)
  await createTopic(broker.bootstrap, FENCED_TOPIC, 1, { 'fence.enable': 'true' })
  await createTopic(broker.bootstrap, 'jobs', 1)
  const target = { topic: 'jobs', value: 'hello' }
  await request('PUT', 'schedules/report', { pattern: '0 9 1 1 *', zone: 'UTC', target })
})
afterAll(async () => {
  cluster?.close()
  await broker?.stop()
})

async function request(method: string, path: string, body?: object) {
  const json = body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
  const response = await fetch(`${url}/v1/${path}`, { method, ...json })
  expect(response.status).toBeLessThan(300)
  return (await response.json()) as Record<string, unknown>
}

/** Reads the state that the fenced writes change. */
async function state(): Promise<unknown> {
  const { records } = await request('GET', `topics/${FENCED_TOPIC}/records?cursor=earliest&limit=1000`)
  const { value } = await request('GET', 'counters/till/sum')
  const { state: schedule } = await request('GET', 'schedules/report')
  return { records: (records as object[]).length, value, runs: (schedule as { runs: number }).runs }
}

const ROUNDS = 10

it.each([true, false])(
  'fences a lock holder that was paused until its lease expired (new holder has written: %s)',
  async (hasWritten) => {
    const holder = new Child(process.execPath, [
      builtFile('test/process/crash/lock-holder.js'),
      ...[broker.bootstrap, url],
    ])
    try {
      for (let at = 0; at < WRITE_KINDS.length * ROUNDS; at++)
        expect(await holder.nextLine()).toBe(`${WRITE_KINDS[at % WRITE_KINDS.length]} accepted`)
      holder.process.kill('SIGSTOP')
      const { token } = await request('PUT', `locks/${LOCK}`, { wait_ms: 30_000 })
      const next = { producer: new Producer(cluster), url, token: token as number }
      if (hasWritten) for (const kind of WRITE_KINDS) expect(await write(kind, next)).toBe('accepted')
      const before = await state()
      const linesBefore = holder.stdout.split('\n').length
      holder.process.kill('SIGCONT')
      // The first line may be the response to a request from before the pause.
      const lines = () => holder.stdout.split('\n').slice(linesBefore, -1)
      while (lines().length < WRITE_KINDS.length * ROUNDS) await holder.nextLine()
      expect(new Set(lines())).toEqual(
        new Set([
          ...['kafka POLICY_VIOLATION', 'http record-rejected'],
          ...['counter fence-stale', 'schedule fence-stale'],
        ]),
      )
      expect(await state()).toEqual(before)
      await request('DELETE', `locks/${LOCK}?token=${token}`)
    } finally {
      await holder.kill('SIGKILL')
    }
  },
)

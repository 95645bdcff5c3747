import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { startTopology, type Topology } from '../support/brokers/topology.ts'
import { createTopic } from '../support/clients/create-topic.ts'
import { clientProgram, findPythonWith } from '../support/clients/external-clients.ts'
import { runCli } from '../support/clients/run-cli.ts'
import { uniqueName } from '../support/data/unique-names.ts'
import { runJson } from '../support/runtime/child-process.ts'

const python = findPythonWith('confluent_kafka', 'python3-confluent-kafka')

describe.skipIf(python.missing)(`quotas with ${python.title}`, () => {
  let broker: Topology
  beforeAll(async () => {
    broker = await startTopology()
  })
  afterAll(async () => {
    await broker.stop()
  })

  it('throttle a producer without losing records', async () => {
    const topic = uniqueName('quotas')
    const clientId = uniqueName('client')
    await createTopic(broker.bootstrap, topic, 1)
    const port = Number(broker.bootstrap.split(':').at(-1))
    // The burst allowance is eleven seconds of quota. The excess causes a throttle of at least 100 ms.
    const set = await runCli(port, `quota set producer_byte_rate=100000 --name client-id=${clientId}`)
    expect(set.exitCode).toBe(0)
    const produceAs = async (id: string) => {
      const args = [clientProgram('confluent-throttled.py'), broker.bootstrap, topic, id, '1200000']
      const [result] = await runJson<{ throttleMs: number; failures: string[] }>(python.command!, args)
      return result!
    }
    const throttled = await produceAs(clientId)
    expect(throttled.failures).toEqual([])
    expect(throttled.throttleMs).toBeGreaterThan(100)
    expect(await produceAs(uniqueName('other'))).toEqual({ throttleMs: 0, failures: [] })
  })
})

import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { counterService } from '../../src/extensions/counters/service.ts'
import { startTopology, type Topology } from '../support/brokers/topology.ts'
import { clientProgram, findPythonWith } from '../support/clients/external-clients.ts'
import { runJson } from '../support/runtime/child-process.ts'

const python = findPythonWith('redis', 'python3-redis')

describe.skipIf(python.missing)(python.title, () => {
  let broker: Topology
  beforeAll(async () => {
    const settings = { 'resp.listener': '127.0.0.1:0' }
    broker = await startTopology(settings, [counterService.clone()])
  })
  afterAll(() => broker.stop())

  it('updates counters with single and pipelined commands', async () => {
    const args = [clientProgram('redis-py-counters.py'), String(broker.respPort)]
    expect(await runJson<unknown>(python.command ?? 'python3', args)).toEqual([
      1,
      42,
      40,
      ['40', null],
      true,
      '9223372036854775807',
      'increment or decrement would overflow',
      2,
    ])
  })
})

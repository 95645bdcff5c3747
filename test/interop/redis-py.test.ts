import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { counterService } from '../../src/extensions/counters/service.ts'
import { MemoryBroker } from '../support/brokers/memory-broker.ts'
import { clientProgram, findPythonWith } from '../support/clients/external-clients.ts'
import { runJson } from '../support/runtime/child-process.ts'

const python = findPythonWith('redis', 'python3-redis')

describe.skipIf(python.missing)(python.title, () => {
  let broker: MemoryBroker
  beforeAll(async () => {
    const settings = { 'resp.listener': '127.0.0.1:0' }
    broker = await MemoryBroker.start(settings, { services: [counterService.clone()] })
  })
  afterAll(() => broker.stop())

  it('updates counters with single and pipelined commands', async () => {
    const args = [clientProgram('redis-py-counters.py'), String(broker.broker.resp!.port)]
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

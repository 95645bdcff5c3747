import { expect, it, onTestFinished } from 'vitest'
import { MemoryBroker } from '../../../../test/support/brokers/memory-broker.ts'
import { SERVICES } from '../../services.ts'
import { SYNC_BYTES_MAX } from '../checks/link-messages.ts'

it('rejects a large sync request without parsing it', async () => {
  const services = await Promise.all(SERVICES.map(async ({ load }) => (await load()).clone()))
  const broker = await MemoryBroker.start({ 'http.listener': '127.0.0.1:0' }, { services })
  onTestFinished(() => broker.stop())
  const headers = { 'content-type': 'application/json' }
  const statusOf = async (length: number) => {
    const request = { method: 'POST', headers, body: 'x'.repeat(length) }
    return (await fetch(`${broker.httpUrl}/v1/limit-domains/web/sync`, request)).status
  }
  expect([await statusOf(SYNC_BYTES_MAX), await statusOf(SYNC_BYTES_MAX + 1)]).toEqual([400, 413])
})

import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { expect, it, onTestFinished, vi } from 'vitest'
import { GatewayListeners } from '../../../src/broker/startup/gateway-listeners.ts'
import { allListenerSettings, greet, LISTENERS } from '../../support/brokers/all-listeners.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'

/** Returns the statuses of `/health/ready` just before and after a broker opens its last listeners. */
function probeDuringStartup(): number[] {
  const statuses: number[] = []
  const { open } = GatewayListeners.prototype
  const spy = vi.spyOn(GatewayListeners.prototype, 'open')
  onTestFinished(() => spy.mockRestore())
  spy.mockImplementation(async function (this: GatewayListeners, settings, security, http) {
    const probe = async () =>
      statuses.push((await fetch(`http://127.0.0.1:${http!.address.port}/health/ready`)).status)
    await probe()
    await open.call(this, settings, security, http).finally(probe)
  })
  return statuses
}

it('is ready only when every listener serves', async () => {
  const statuses = probeDuringStartup()
  const running = await MemoryBroker.start(allListenerSettings())
  onTestFinished(() => running.stop())
  expect(statuses).toEqual([503, 503])
  expect((await fetch(`${running.httpUrl}/health/ready`)).status).toBe(200)
  for (const [name, { portOf, greeting }] of Object.entries(LISTENERS))
    if (name !== 'PEER')
      expect(await greet(connect(portOf(running.broker), '127.0.0.1'), greeting), name).toBe('served')
})

it.each(['resp', 'rls', 'webhook.portal'])('is never ready if %s.listener cannot bind', async (name) => {
  const occupant = createServer().listen(0, '127.0.0.1')
  onTestFinished(() => void occupant.close())
  await once(occupant, 'listening')
  const address = `127.0.0.1:${(occupant.address() as AddressInfo).port}`
  const statuses = probeDuringStartup()
  const settings = { 'http.listener': '127.0.0.1:0', [`${name}.listener`]: address }
  await expect(MemoryBroker.start(settings)).rejects.toThrow('EADDRINUSE')
  expect(statuses).toEqual([503, 503])
})

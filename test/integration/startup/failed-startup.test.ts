import { expect, it, onTestFinished, vi } from 'vitest'
import type { Environment } from '../../../src/base/environment.ts'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { lockService } from '../../../src/extensions/locks/service.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'

/** Returns an environment, and the stack traces of its pending timers. */
function trackTimers() {
  const pending = new Set<Error>()
  const environment: Environment = {
    ...systemEnvironment,
    setTimer(delayMs, callback) {
      const origin = new Error(`timer of ${delayMs} ms`)
      pending.add(origin)
      const timer = systemEnvironment.setTimer(delayMs, () => {
        pending.delete(origin)
        callback()
      })
      return {
        cancel() {
          pending.delete(origin)
          timer.cancel()
        },
      }
    },
  }
  return { environment, pendingTimers: () => [...pending].map(({ stack }) => stack) }
}

it.each([
  ['listeners', 'PLAINTEXT://'],
  ['resp.listener', ''],
])('leaves no timer running if the port of %s is in use', async (config, prefix) => {
  const other = await MemoryBroker.start()
  onTestFinished(() => other.stop())
  const { environment, pendingTimers } = trackTimers()
  const settings = {
    'peer.listener': '127.0.0.1:0',
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    [config]: `${prefix}127.0.0.1:${other.port}`,
  }
  const services = [lockService.clone()]
  await expect(MemoryBroker.start(settings, { environment, services })).rejects.toThrow('EADDRINUSE')
  await vi.waitFor(() => expect(pendingTimers()).toEqual([]), 3000)
})

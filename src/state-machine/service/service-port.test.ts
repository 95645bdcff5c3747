import { expect, it, vi } from 'vitest'
import { ManualEnvironment } from '../../base/environment.ts'
import { ANONYMOUS } from '../../model/security/access-control.ts'
import type { CompactForm } from './compact-form.ts'
import { ServicePort } from './service-port.ts'

it("looks up the valid tokens of a fenced command's lock after the wait for a leader", async () => {
  let token = 1
  const forward = vi.fn(async (_partition: number, _message: object) => ({ kind: 'written' }))
  const port = new ServicePort<string, object>()
  port.attach(
    {
      environment: new ManualEnvironment(),
      topic: { isLeaderPending: () => true } as never,
      lockTokensOf: async () => ({ oldest: token, newest: token }),
    },
    {
      partitionCount: 1,
      partitionOf: () => 0,
      processorOf: () => null,
      forward,
      // The lock passes on before the leader responds to the ping.
      async query() {
        token = 2
        return { position: null }
      },
    } as never,
  )
  await port.submit('key', 'write', { principal: ANONYMOUS, fence: { lock: 'orders', token: 1 } })
  expect(forward.mock.calls[0]![1]).toMatchObject({ command: { fence: { token: 1, floor: 2 } } })
})

it("forwards a command in the service's compact form for the feature level, and returns the plain reply", async () => {
  const forward = vi.fn(async (_partition: number, _message: object) => ['written'])
  const port = new ServicePort<string, string>()
  const form: CompactForm<string, string, [string, number], [string]> = {
    packCommand: (command, featureLevel) => [command, featureLevel],
    unpackCommand: ([command]) => command as string,
    packReply: (reply) => [reply],
    unpackReply: ([reply]) => reply!,
  }
  port.attach({ topic: {} as never, featureLevel: () => 2, compactForm: () => form }, {
    partitionOf: () => 0,
    processorOf: () => null,
    forward,
  } as never)
  expect(await port.submit('key', 'write')).toBe('written')
  expect(forward.mock.calls[0]![1]).toEqual({ command: { kind: 'command', command: ['write', 2] } })
})

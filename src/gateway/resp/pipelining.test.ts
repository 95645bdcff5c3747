import { connect } from 'node:net'
import { expect, it } from 'vitest'
import { NO_LISTENER_AUTH } from '../../../test/support/fakes/fake-access-control.ts'
import { until } from '../../../test/support/runtime/wait.ts'
import { systemEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import type { RespCommand } from '../../endpoint/resp-command.ts'
import { RespListener } from './resp-listener.ts'

it.each([
  // Each limit covers the rest of one event loop iteration and all of the next.
  { replyBytes: 0, perIterationMax: 2_000 },
  { replyBytes: 4_096, perIterationMax: 120 },
])(
  'runs all pipelined commands, but a limited number per event loop iteration: %j',
  async ({ replyBytes, perIterationMax }) => {
    let iterationCount = 0
    let peakCount = 0
    let handledCount = 0
    const count: RespCommand = {
      name: 'COUNT',
      usage: '',
      summary: 'Counts itself',
      requires: 'nothing',
      handle() {
        handledCount++
        peakCount = Math.max(peakCount, ++iterationCount)
        return 'x'.repeat(replyBytes)
      },
    }
    const dependencies = {
      environment: systemEnvironment,
      logger: silentLogger,
      commands: [count],
      security: NO_LISTENER_AUTH,
    }
    const listener = await RespListener.open({ host: '127.0.0.1', port: 0, ...dependencies })
    const clients = Array.from({ length: 30 }, () => connect(listener.port, '127.0.0.1').resume())
    for (const client of clients) client.write('COUNT\r\n')
    await until(() => handledCount === 30)
    for (const client of clients) client.write('COUNT\r\n'.repeat(500))
    await until(() => {
      iterationCount = 0
      return handledCount === 15_030
    })
    expect(peakCount).toBeLessThanOrEqual(perIterationMax)
    for (const client of clients) client.destroy()
    await listener.close(0)
  },
)

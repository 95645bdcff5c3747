import { connect } from 'node:net'
import { expect, it } from 'vitest'
import { until } from '../../../test/support/turns.ts'
import { systemEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import type { RespCommand } from '../../base/resp-command.ts'
import { OPEN_ENTRY } from '../../base/rights.ts'
import { RespListener } from './resp-listener.ts'

it.each([
  // What is left of one turn, and all of the next.
  { replyBytes: 0, inTurnMax: 2_000 },
  { replyBytes: 4_096, inTurnMax: 120 },
])(
  'clients that send many commands at a time leave something of every turn to others, and are all answered: %j',
  async ({ replyBytes, inTurnMax }) => {
    let inTurn = 0
    let most = 0
    let handledCount = 0
    const count: RespCommand = {
      name: 'COUNT',
      usage: '',
      summary: 'Counts itself',
      needs: 'nothing',
      handle() {
        handledCount++
        most = Math.max(most, ++inTurn)
        return 'x'.repeat(replyBytes)
      },
    }
    const around = {
      environment: systemEnvironment,
      logger: silentLogger,
      commands: [count],
      entry: OPEN_ENTRY,
    }
    const listener = await RespListener.open({ host: '127.0.0.1', port: 0, ...around })
    const clients = Array.from({ length: 30 }, () => connect(listener.port, '127.0.0.1').resume())
    for (const client of clients) client.write('COUNT\r\n')
    await until(() => handledCount === 30)
    for (const client of clients) client.write('COUNT\r\n'.repeat(500))
    await until(() => {
      inTurn = 0
      return handledCount === 15_030
    })
    expect(most).toBeLessThanOrEqual(inTurnMax)
    for (const client of clients) client.destroy()
    await listener.close(0)
  },
)

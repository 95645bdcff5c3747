import { RESP_OK, respError } from '../../extensions/api/resp-command.ts'
import type { RespServerCommand } from './resp-command-table.ts'

const ABORTED = respError('EXECABORT Transaction discarded because of previous errors.')

/**
 * The Redis commands MULTI, EXEC and DISCARD. They exist only to reject transactions safely; see
 * `RespTransaction`.
 */
export const TRANSACTION_COMMANDS: readonly RespServerCommand[] = [
  {
    name: 'MULTI',
    usage: '',
    summary:
      'Starts a transaction, in which every command is rejected because transactions are not supported',
    requires: 'nothing',
    handle(_call, { transaction }) {
      if (transaction.state !== 'none') return respError('ERR MULTI calls can not be nested')
      transaction.state = 'open'
      return RESP_OK
    },
  },
  {
    name: 'EXEC',
    usage: '',
    summary: 'Ends a transaction, and returns EXECABORT unless it is empty',
    requires: 'nothing',
    handle(_call, { transaction }) {
      const { state } = transaction
      transaction.state = 'none'
      if (state === 'none') return respError('ERR EXEC without MULTI')
      return state === 'open' ? [] : ABORTED
    },
  },
  {
    name: 'DISCARD',
    usage: '',
    summary: 'Ends a transaction without running it',
    requires: 'nothing',
    handle(_call, { transaction }) {
      if (transaction.state === 'none') return respError('ERR DISCARD without MULTI')
      transaction.state = 'none'
      return RESP_OK
    },
  },
]

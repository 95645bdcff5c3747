import type { Command } from 'commander'
import { withHttpOption, withLockOptions } from '../broker-http.ts'
import type { Wiring } from '../wiring.ts'
import { webhookAddCommand } from './webhook-add.ts'
import { webhookChangeCommands } from './webhook-change.ts'
import { webhookListCommands } from './webhook-list.ts'
import { webhookListenCommand } from './webhook-listen.ts'
import { webhookPreviewCommand } from './webhook-preview.ts'
import { webhookSendCommands } from './webhook-send.ts'
import { webhookVerifyCommand } from './webhook-verify.ts'

/** The `webhook` group of commands. */
export function webhookCommands(program: Command, wiring: Wiring): void {
  const group = program
    .command('webhook')
    .description('manage webhooks that deliver records to HTTP endpoints')
  const command = (words: string): Command => withHttpOption(group.command(words))
  const change = (words: string): Command => withLockOptions(command(words))
  webhookAddCommand(change('add <name> [url]'), wiring)
  webhookListCommands(command, wiring)
  webhookChangeCommands(change, wiring)
  webhookSendCommands(group, wiring)
  webhookPreviewCommand(group, wiring)
  webhookVerifyCommand(group, wiring)
  webhookListenCommand(group, wiring)
}

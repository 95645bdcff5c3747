import type { CliCommand } from '../common/command-runner.ts'
import { withHttpOption, withLockOptions } from '../common/http/http-options.ts'
import { defineWebhookAddCommand } from './add-command.ts'
import { addWebhookChangeCommands } from './change-commands.ts'
import { addWebhookListCommands } from './list-commands.ts'
import { addWebhookListenCommand } from './listen-command.ts'
import { addWebhookPreviewCommand } from './preview-command.ts'
import { addWebhookSendCommands } from './test-replay-commands.ts'
import { addWebhookVerifyCommand } from './verify-command.ts'

/** Registers the `webhook` command and its subcommands. */
export function addWebhookCommands(program: CliCommand): void {
  const group = program
    .command('webhook')
    .description('manage webhooks that deliver records to HTTP endpoints')
  const command = (usage: string): CliCommand => withHttpOption(group.command(usage))
  const fencedCommand = (usage: string): CliCommand => withLockOptions(command(usage))
  defineWebhookAddCommand(fencedCommand('add <name> [url]'))
  addWebhookListCommands(command)
  addWebhookChangeCommands(fencedCommand)
  addWebhookSendCommands(group)
  addWebhookPreviewCommand(group)
  addWebhookVerifyCommand(group)
  addWebhookListenCommand(group)
}

import type { Command } from 'commander'
import type { CommandRunner } from '../common/command-runner.ts'
import { withHttpOption, withLockOptions } from '../common/http/broker-http-client.ts'
import { defineWebhookAddCommand } from './add-command.ts'
import { addWebhookChangeCommands } from './change-commands.ts'
import { addWebhookListCommands } from './list-commands.ts'
import { addWebhookListenCommand } from './listen-command.ts'
import { addWebhookPreviewCommand } from './preview-command.ts'
import { addWebhookSendCommands } from './test-replay-commands.ts'
import { addWebhookVerifyCommand } from './verify-command.ts'

/** Registers the `webhook` command and its subcommands. */
export function addWebhookCommands(program: Command, runner: CommandRunner): void {
  const group = program
    .command('webhook')
    .description('manage webhooks that deliver records to HTTP endpoints')
  const command = (usage: string): Command => withHttpOption(group.command(usage))
  const fencedCommand = (usage: string): Command => withLockOptions(command(usage))
  defineWebhookAddCommand(fencedCommand('add <name> [url]'), runner)
  addWebhookListCommands(command, runner)
  addWebhookChangeCommands(fencedCommand, runner)
  addWebhookSendCommands(group, runner)
  addWebhookPreviewCommand(group, runner)
  addWebhookVerifyCommand(group, runner)
  addWebhookListenCommand(group, runner)
}

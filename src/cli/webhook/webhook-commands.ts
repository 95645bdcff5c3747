import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { withHttpOption, withLockOptions } from '../common/http/http-options.ts'
import { parseDurationMs } from '../common/option-parsers.ts'
import { addWebhookListCommands } from './list-commands.ts'
import { addWebhookListenCommand } from './listen-command.ts'
import { defineWebhookPortalCommand } from './portal-command.ts'
import { addWebhookPreviewCommand } from './preview-command.ts'
import { defineWebhookSetCommand } from './set-command.ts'
import { addWebhookSendCommands } from './test-replay-commands.ts'
import { addWebhookVerifyCommand } from './verify-command.ts'
import { describeBlockedWebhook, printSigningSecret } from './webhook-api.ts'

async function webhookPause({ output, http }: HttpContext, ids: readonly string[]): Promise<void> {
  for (const id of ids) {
    const { data } = await http.POST('/v1/webhooks/{id}/pause', { params: { path: { id } } })
    await output.status(data, `paused webhook ${id}`)
  }
}

async function webhookResume({ output, http }: HttpContext, ids: readonly string[]): Promise<void> {
  for (const id of ids) {
    const { data } = await http.POST('/v1/webhooks/{id}/resume', { params: { path: { id } } })
    await output.status(data, describeBlockedWebhook(data) ?? `resumed webhook ${id}`)
  }
}

async function webhookDelete({ output, http }: HttpContext, ids: readonly string[]): Promise<void> {
  for (const id of ids) {
    const { data } = await http.DELETE('/v1/webhooks/{id}', { params: { path: { id } } })
    await output.status(data, `deleted webhook ${id}`)
  }
}

interface RotateOptions {
  readonly secret?: string
  readonly grace?: number
}

/** Implements `webhook rotate`: replaces a webhook's signing secret. */
async function webhookRotate(
  { io, json, output, http }: HttpContext,
  id: string,
  { secret, grace }: RotateOptions,
): Promise<void> {
  const body = { secret, grace_ms: grace }
  const { data: webhook } = await http.POST('/v1/webhooks/{id}/rotate', { params: { path: { id } }, body })
  if (json) return output.json(webhook)
  const until = webhook.secrets[1]?.until
  io.log(
    `rotated the secret of webhook ${id}${until ? `; requests are also signed with the previous secret until ${until}` : ''}`,
  )
  // Do not echo a secret that the user supplied.
  if (secret === undefined) await printSigningSecret(io, webhook.secret!)
}

/**
 * Registers `webhook pause`, `resume`, `delete` and `rotate`. `createCommand` creates a subcommand with the
 * group's common options.
 */
function addWebhookChangeCommands(createCommand: (usage: string) => CliCommand): void {
  for (const [name, description, action] of [
    ['pause', 'pause webhook delivery', webhookPause],
    ['resume', 'resume paused, throttled or disabled webhooks from where they stopped', webhookResume],
    ['delete', 'delete webhooks', webhookDelete],
  ] as const)
    createCommand(`${name} <name...>`)
      .description(description)
      .httpAction(action)
      .examples(`millrace webhook ${name} shop`)
  createCommand('rotate <name>')
    .description("rotate a webhook's signing secret")
    .option('--secret <secret>', 'new webhook signing secret (default: generate one)')
    .option(
      '--grace <duration>',
      'how long to keep signing webhook requests with the previous secret as well (default: 1d)',
      parseDurationMs,
    )
    .httpAction(webhookRotate)
    .examples('millrace webhook rotate shop --grace 7d')
}

/** Registers the `webhook` command and its subcommands. */
export function addWebhookCommands(program: CliCommand): void {
  const group = program
    .command('webhook')
    .description('manage webhooks that deliver records to HTTP endpoints')
  const command = (usage: string): CliCommand => withHttpOption(group.command(usage))
  const fencedCommand = (usage: string): CliCommand => withLockOptions(command(usage))
  defineWebhookSetCommand(fencedCommand('set <name> [url]').alias('add'))
  addWebhookListCommands(command)
  addWebhookChangeCommands(fencedCommand)
  addWebhookSendCommands(group)
  defineWebhookPortalCommand(command('portal <tenant>'))
  addWebhookPreviewCommand(group)
  addWebhookVerifyCommand(group)
  addWebhookListenCommand(group)
}

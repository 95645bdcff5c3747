import { EXIT_OK } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { BrokerHttpClient, bodyOrThrow, type FencedHttpOptions } from '../common/http/broker-http-client.ts'
import { parseDurationMs } from '../common/option-parsers.ts'
import { printSigningSecret } from './add-command.ts'
import { describeBlockedWebhook, omitUndefined, type WebhookResponse, webhookPath } from './webhook-api.ts'

/** A subcommand that acts on existing webhooks, with one HTTP request per webhook. */
interface WebhookAction {
  readonly name: string
  readonly description: string
  readonly method: string
  /** The suffix to append to the webhook's HTTP path. */
  readonly path: string
  readonly pastTense: string
}

const ACTIONS: readonly WebhookAction[] = [
  {
    name: 'pause',
    description: 'pause webhook delivery',
    method: 'POST',
    path: '/pause',
    pastTense: 'paused',
  },
  {
    name: 'resume',
    description: 'resume paused or disabled webhooks from where they stopped',
    method: 'POST',
    path: '/resume',
    pastTense: 'resumed',
  },
  { name: 'delete', description: 'delete webhooks', method: 'DELETE', path: '', pastTense: 'deleted' },
]

async function webhookChange(
  { io, json }: CommandContext,
  { name, method, path, pastTense }: WebhookAction,
  ids: readonly string[],
  options: FencedHttpOptions,
): Promise<number> {
  const http = new BrokerHttpClient(io, options)
  for (const id of ids) {
    const response = bodyOrThrow(await http.requestJson(method, webhookPath(id, path)))
    const blocked = name === 'resume' ? describeBlockedWebhook(response as WebhookResponse) : null
    if (json) await io.out(`${JSON.stringify(response)}\n`)
    else io.log(blocked ?? `${pastTense} webhook ${id}`)
  }
  return EXIT_OK
}

interface RotateOptions extends FencedHttpOptions {
  readonly secret?: string
  readonly grace?: number
}

/** Implements `webhook rotate`: replaces a webhook's signing secret. */
async function webhookRotate(
  { io, json }: CommandContext,
  id: string,
  { secret, grace, ...options }: RotateOptions,
): Promise<number> {
  const body = omitUndefined({ secret, grace_ms: grace })
  const webhook = bodyOrThrow(
    await new BrokerHttpClient(io, options).requestJson('POST', webhookPath(id, '/rotate'), body),
  ) as WebhookResponse
  if (json) {
    await io.out(`${JSON.stringify(webhook)}\n`)
    return EXIT_OK
  }
  const until = webhook.secrets[1]?.until
  io.log(
    `rotated the secret of webhook ${id}${until ? `; requests are also signed with the previous secret until ${until}` : ''}`,
  )
  // Do not echo a secret that the user supplied.
  if (secret === undefined) await printSigningSecret(io, webhook.secret!)
  return EXIT_OK
}

/**
 * Registers `webhook pause`, `resume`, `delete` and `rotate`. `createCommand` creates a subcommand with the
 * group's common options.
 */
export function addWebhookChangeCommands(createCommand: (usage: string) => CliCommand): void {
  for (const action of ACTIONS) {
    createCommand(`${action.name} <name...>`)
      .description(action.description)
      .localAction((context, ids: string[], options: FencedHttpOptions) =>
        webhookChange(context, action, ids, options),
      )
      .examples(`millrace webhook ${action.name} shop`)
  }
  createCommand('rotate <name>')
    .description("rotate a webhook's signing secret")
    .option('--secret <secret>', 'new webhook signing secret (default: generate one)')
    .option(
      '--grace <duration>',
      'how long to keep signing webhook requests with the previous secret as well (default: 1d)',
      parseDurationMs,
    )
    .localAction(webhookRotate)
    .examples('millrace webhook rotate shop --grace 7d')
}

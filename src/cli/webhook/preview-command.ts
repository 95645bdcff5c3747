import { uuidFromRandom } from '../../base/uuid.ts'
import { buildWebhookRequest } from '../../extensions/webhooks/message/build-request.ts'
import { messageIdOf } from '../../extensions/webhooks/message/message-id.ts'
import {
  type MessageSettings,
  validateMessageSettings,
  WEBHOOK_MODES,
} from '../../extensions/webhooks/message/settings.ts'
import {
  formatSigningSecret,
  validateSigningSecret,
} from '../../extensions/webhooks/message/signing-secret.ts'
import { usageError } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { collectPairs, collectStrings } from '../common/option-parsers.ts'

/** The options of `webhook preview`. */
interface PreviewOptions {
  readonly mode: NonNullable<MessageSettings['mode']>
  readonly envelope?: boolean
  readonly secret?: readonly string[]
  readonly topic: string
  readonly key?: string
  readonly header?: readonly (readonly [string, string])[]
}

const SECRET_BYTES = 32

/** Implements `webhook preview`: prints the HTTP request that a webhook would send for a record. */
async function webhookPreview(
  { io, json, output }: CommandContext,
  value: string | undefined,
  { mode, envelope = false, secret, topic, key, header = [] }: PreviewOptions,
): Promise<void> {
  const settings: MessageSettings = envelope ? { mode, body: 'envelope' } : { mode }
  const secrets =
    secret ?? (mode === 'raw' ? [] : [formatSigningSecret(io.environment.randomBytes(SECRET_BYTES))])
  const errorMessage =
    validateMessageSettings(settings) ??
    secrets.map((item) => validateSigningSecret(item, mode)).find((item) => item !== null)
  if (errorMessage) throw usageError(errorMessage)
  const headers = header.map(([name, text]) => ({ key: name, value: Buffer.from(text) }))
  const timestampMs = io.environment.wallMs()
  const partition = 0
  const offset = 0
  const source = { topicId: uuidFromRandom(io.environment.randomBytes(16)), partition }
  const message = {
    id: messageIdOf({ source, offset, leaderEpoch: 1, headers }),
    topic,
    partition,
    offset,
    timestampMs,
    key: key === undefined ? null : Buffer.from(key),
    value: value === undefined ? null : Buffer.from(value),
    headers,
  }
  const request = buildWebhookRequest(settings, secrets, message, timestampMs)
  if (secret === undefined && secrets[0] !== undefined)
    io.log(`the sample webhook request is signed with a generated secret: ${secrets[0]}`)
  const body = request.body.toString()
  if (json) await output.json({ headers: request.headers, body })
  else {
    const lines = Object.entries(request.headers).map(([name, text]) => `${name}: ${text}\n`)
    await io.out(`${lines.join('')}\n${body}${body === '' ? '' : '\n'}`)
  }
}

/** Registers the `webhook preview` command. */
export function addWebhookPreviewCommand(group: CliCommand): void {
  group
    .command('preview')
    .argument('[value]', 'record value; omit it to preview a tombstone')
    .description('print the HTTP request that a webhook would send for a record')
    .choiceOption('--mode <mode>', 'webhook request format and signature scheme', WEBHOOK_MODES, 'standard')
    .option('--envelope', 'wrap the record value in a JSON envelope in the webhook request')
    .option('--secret <secret>', 'webhook signing secret; repeatable (default: generate one)', collectStrings)
    .option('--topic <name>', 'topic of the record', 'orders')
    .option('-k, --key <text>', 'record key')
    .option('-H, --header <name=value>', 'record header; repeatable', collectPairs)
    .localAction(webhookPreview)
    .examples(
      `millrace webhook preview '{"type":"order.paid","id":17}'`,
      `millrace webhook preview '{"id":17}' --mode github --secret hush -H event-type=order.paid`,
    )
}

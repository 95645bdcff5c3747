import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { InvalidArgumentError } from 'commander'
import { messageOf } from '../../base/errors.ts'
import { CliError } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { formatCount } from '../common/io/format-quantities.ts'
import { toSnakeCase } from '../common/io/json-output.ts'
import { escapeControlChars } from '../common/io/table.ts'
import { collectStrings, parseDurationMs, parseNonNegative } from '../common/option-parsers.ts'
import { formatTimestamp } from '../common/time-arguments.ts'
import type { HandledDelivery } from './webhook-receiver.ts'

/** The options of `webhook listen`. */
interface ListenOptions {
  readonly port: number
  readonly secret?: readonly string[]
  readonly status: number
  readonly failRate: number
  readonly delay: number
  readonly forward?: string
}

const PORT_DEFAULT = 9700
const HOST = '127.0.0.1'

/** Implements `webhook listen`: runs a local test receiver and prints one line per webhook delivery. */
async function webhookListen(context: CommandContext, options: ListenOptions): Promise<void> {
  const { io, output, interruptSignal } = context
  const { port, secret: secrets = [], status, failRate, delay: delayMs, forward = null } = options
  const counts = { deliveries: 0, duplicates: 0, rejected: 0, failed: 0 }
  const onDelivery = (delivery: HandledDelivery): void => {
    counts.deliveries++
    if (delivery.times > 1) counts.duplicates++
    if (delivery.problem !== null) counts.rejected++
    else if (delivery.status >= 300) counts.failed++
    void output.data(toSnakeCase(delivery), formatDelivery(delivery, secrets.length > 0))
  }
  // Imported lazily, because no other command needs this HTTP server.
  const { WebhookReceiver } = await import('./webhook-receiver.ts')
  const receiver = new WebhookReceiver(
    io.environment,
    { secrets, status, failRate, delayMs, forward },
    onDelivery,
  )
  const server = receiver.createServer()
  const stopped = once(interruptSignal(), 'abort')
  try {
    server.listen(port, HOST)
    await once(server, 'listening').catch((error: unknown) => {
      const reason = messageOf(error)
      throw new CliError(`cannot start the webhook receiver: ${reason}; choose another port with --port`)
    })
    io.log(`listening on http://${HOST}:${(server.address() as AddressInfo).port}`)
    if (secrets.length === 0) io.log('webhook signatures are not verified; pass --secret to verify them')
    await stopped
    io.log(formatSummary(counts))
  } finally {
    server.close()
    server.closeAllConnections()
  }
}

function formatDelivery(delivery: HandledDelivery, hasSecrets: boolean): string {
  const { atMs, status, id, type, bytes, signedBy, problem, times } = delivery
  const details = [
    ...(type === null ? [] : [escapeControlChars(type)]),
    formatCount(bytes, 'byte'),
    ...(times > 1 ? [`duplicate (received ${times} times)`] : []),
    ...(hasSecrets ? [problem === null ? `verified (${signedBy})` : `REJECTED: ${problem}`] : []),
  ]
  return `${formatTimestamp(atMs)}  ${status}  ${id === null ? '-' : escapeControlChars(id)}  ${details.join(', ')}`
}

function formatSummary(counts: Record<'deliveries' | 'duplicates' | 'rejected' | 'failed', number>): string {
  const { deliveries, duplicates, rejected, failed } = counts
  const parts = [
    `${deliveries} ${deliveries === 1 ? 'delivery' : 'deliveries'}`,
    ...(duplicates > 0 ? [`${duplicates} with a duplicate ID`] : []),
    ...(rejected > 0 ? [`${rejected} rejected`] : []),
    ...(failed > 0 ? [`${failed} given an error response`] : []),
  ]
  return parts.join(', ')
}

function parseStatus(text: string): number {
  if (!/^[2-5]\d\d$/.test(text))
    throw new InvalidArgumentError('expected an HTTP status code from 200 to 599.')
  return Number(text)
}

function parseFraction(text: string): number {
  const fraction = /^\d*\.?\d+$/.test(text) ? Number(text) : Number.NaN
  if (!(fraction <= 1)) throw new InvalidArgumentError('expected a fraction from 0 to 1, such as 0.1.')
  return fraction
}

function parseUrl(text: string): string {
  if (!/^https?:\/\//.test(text) || !URL.canParse(text))
    throw new InvalidArgumentError('expected an HTTP or HTTPS URL, such as http://127.0.0.1:3000/hooks.')
  return text
}

/** Registers the `webhook listen` command. */
export function addWebhookListenCommand(group: CliCommand): void {
  group
    .command('listen')
    .description('run a local test receiver that verifies and prints each webhook delivery')
    .option(
      '--port <port>',
      'port to listen on at 127.0.0.1; 0 picks a free port',
      parseNonNegative,
      PORT_DEFAULT,
    )
    .option(
      '--secret <secret>',
      'verify webhook signatures with this secret or public key, and respond 401 if invalid; repeatable',
      collectStrings,
    )
    .option('--status <code>', 'HTTP status code to return for each webhook delivery', parseStatus, 200)
    .option(
      '--fail-rate <fraction>',
      'fraction of webhook deliveries to fail with status 500, such as 0.1',
      parseFraction,
      0,
    )
    .option(
      '--delay <duration>',
      'time to wait before responding to each webhook delivery',
      parseDurationMs,
      0,
    )
    .option(
      '--forward <url>',
      'forward accepted webhook deliveries to this URL and respond with its status code',
      parseUrl,
    )
    .localAction(webhookListen)
    .examples(
      'millrace webhook listen --secret whsec_...',
      'millrace webhook listen --fail-rate 0.1 --forward http://127.0.0.1:3000/hooks',
    )
}

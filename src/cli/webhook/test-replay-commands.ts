import type { WebhookReplay } from '../../../sdk/javascript/src/generated/paths.ts'
import type { RequestInput } from '../../../sdk/javascript/src/http-client.ts'
import type { SendErrorCode } from '../../base/http-sender.ts'
import { CliError, EXIT_FAILED, EXIT_OK, usageError } from '../common/cli-error.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { withHttpOption, withLockOptions } from '../common/http/http-options.ts'
import { formatCount } from '../common/io/format-quantities.ts'
import { escapeControlChars } from '../common/io/table.ts'
import { collectStrings, parseNonNegative, parseOffset } from '../common/option-parsers.ts'
import { formatDuration } from '../common/time-arguments.ts'
import { parseTimeOption } from './webhook-api.ts'

const SEND_ERROR_MESSAGES: Readonly<Record<string, string>> = {
  blocked: 'SSRF protection blocked the webhook URL; see egress.allowed.networks',
  dns_error: "the webhook receiver's host name could not be resolved",
  connection_refused: 'the webhook receiver refused the connection',
  connection_reset: 'the webhook receiver closed the connection without responding',
  network_unreachable: 'there is no network route to the webhook receiver',
  timeout: 'the webhook receiver did not respond in time',
  tls_error:
    "the webhook receiver's certificate is not trusted, or it requires a client certificate; check the webhook's tls settings",
  overloaded: 'the broker has too many open connections and did not send the webhook request; try again',
  network_error: 'the connection to the webhook receiver failed',
} satisfies Record<SendErrorCode, string>

interface TestOptions {
  readonly eventType?: string
  readonly body?: string
}

/**
 * Implements `webhook test`: sends a sample event and prints the response. Returns exit code 1 if the
 * delivery fails.
 */
async function webhookTest(
  { io, json, output, http }: HttpContext,
  id: string,
  { eventType, body }: TestOptions,
): Promise<number> {
  const request = { params: { path: { id } }, body: { event_type: eventType, body } }
  const { data: attempt } = await http.POST('/v1/webhooks/{id}/test', request)
  const { state, status, response = '', error } = attempt
  if (json) await output.json(attempt)
  else {
    const outcome =
      error === undefined
        ? `the webhook receiver responded with HTTP ${status}`
        : `${SEND_ERROR_MESSAGES[error]} (${error})`
    io.log(`${state} in ${formatDuration(attempt.duration_ms)}: ${outcome}`)
    if (response !== '') await io.out(`${escapeControlChars(response)}\n`)
  }
  return state === 'delivered' ? EXIT_OK : EXIT_FAILED
}

interface ReplayOptions {
  readonly since?: string
  readonly until?: string
  readonly topic?: string
  readonly partition?: number
  readonly fromOffset?: number
  readonly untilOffset?: number
  readonly failed?: true
  readonly message?: readonly string[]
}

/** Implements `webhook replay`: delivers past records to a webhook again. */
async function webhookReplay(context: HttpContext, id: string, options: ReplayOptions): Promise<void> {
  const { io, json, output, http } = context
  const { since, until, topic, partition, fromOffset, untilOffset, failed, message } = options
  if (since === undefined && fromOffset === undefined && !failed && message === undefined)
    throw usageError(
      'specify which records to replay to the webhook: pass --since, --from-offset, --failed or --message',
    )
  if ((fromOffset ?? untilOffset) !== undefined && (topic === undefined || partition === undefined))
    throw usageError('--from-offset and --until-offset require --topic and --partition')
  const nowMs = io.environment.wallMs()
  const body: RequestInput<WebhookReplay> = {
    topic,
    partition,
    since: since && parseTimeOption(since, '--since', nowMs),
    until: until && parseTimeOption(until, '--until', nowMs),
    from_offset: fromOffset,
    until_offset: untilOffset,
    status: failed && 'failed',
    messages: message,
  }
  const { data } = await http.POST('/v1/webhooks/{id}/replay', { params: { path: { id } }, body })
  const deletedCount = failed || topic !== undefined ? 0 : new Set(message).size - data.offsets
  if (deletedCount > 0)
    throw new CliError(
      `no longer stored: ${formatCount(deletedCount, 'message')} cannot be sent again; replaying the other ${data.offsets}`,
    )
  const summary = `${formatCount(data.offsets, 'record')} to webhook ${id}`
  if (json) await output.json(data)
  else if (data.offsets === 0) io.log('no records to replay to the webhook')
  else if (failed || message !== undefined) io.log(`replaying ${summary}`)
  else io.log(`replaying up to ${summary}; its filters still apply, so fewer may be delivered`)
}

/** Registers `webhook test` and `webhook replay`. */
export function addWebhookSendCommands(group: CliCommand): void {
  withHttpOption(group.command('test <name>'))
    .description('send a test event to a webhook and show the response; exit with 1 if delivery fails')
    .option('--event-type <type>', 'event type of the test event (default: test)')
    .option('--body <text>', 'record value to send (default: a sample event)')
    .httpAction(webhookTest)
    .examples('millrace webhook test shop')
  withLockOptions(withHttpOption(group.command('replay <name>')))
    .description('deliver records to a webhook again, with their original message IDs')
    .option(
      '--since <time>',
      'replay records to the webhook from this timestamp, or from a duration ago such as 2h',
    )
    .option('--until <time>', 'stop the replay before this time')
    .option('--failed', 'replay only records that were dead-lettered or whose latest delivery attempt failed')
    .option(
      '--message <id>',
      "replay this message ID, as listed by 'webhook attempts'; repeatable",
      collectStrings,
    )
    .option('--topic <name>', 'replay only records from this topic')
    .option(
      '--partition <number>',
      'replay only records from this partition; requires --topic',
      parseNonNegative,
    )
    .option('--from-offset <offset>', 'first offset to replay', parseOffset)
    .option('--until-offset <offset>', 'stop the replay before this offset', parseOffset)
    .httpAction(webhookReplay)
    .examples(
      'millrace webhook replay shop --failed --since 1d',
      'millrace webhook replay shop --since 2026-12-24T18:00:00Z --until 2026-12-24T19:00:00Z',
    )
}

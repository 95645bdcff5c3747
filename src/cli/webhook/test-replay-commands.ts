import type { SendErrorCode } from '../../base/http-sender.ts'
import { CliError, EXIT_FAILED, EXIT_OK, EXIT_USAGE } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import {
  BrokerHttpClient,
  bodyOrThrow,
  type FencedHttpOptions,
  type HttpOption,
} from '../common/http/broker-http-client.ts'
import { withHttpOption, withLockOptions } from '../common/http/http-options.ts'
import { escapeControlChars } from '../common/io/table.ts'
import { collectStrings, parseNonNegative, parseOffset } from '../common/option-parsers.ts'
import { formatDuration } from '../common/time-arguments.ts'
import { omitUndefined, parseTimeOption, webhookPath } from './webhook-api.ts'

const SEND_ERROR_MESSAGES: Readonly<Record<SendErrorCode, string>> = {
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
}

interface TestOptions extends HttpOption {
  readonly eventType?: string
  readonly body?: string
}

/**
 * Implements `webhook test`: sends a sample event and prints the response. Returns exit code 1 if the
 * delivery fails.
 */
async function webhookTest(
  { io, json }: CommandContext,
  id: string,
  { eventType, body, ...options }: TestOptions,
): Promise<number> {
  const request = omitUndefined({ event_type: eventType, body })
  const attempt = bodyOrThrow(
    await new BrokerHttpClient(io, options).requestJson('POST', webhookPath(id, '/test'), request),
  ) as {
    readonly state: string
    readonly status?: number
    readonly response?: string
    readonly error?: SendErrorCode
    readonly duration_ms: number
  }
  const { state, status, response = '', error } = attempt
  if (json) await io.out(`${JSON.stringify(attempt)}\n`)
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

interface ReplayOptions extends FencedHttpOptions {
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
async function webhookReplay(context: CommandContext, id: string, options: ReplayOptions): Promise<number> {
  const { io, json } = context
  const { since, until, topic, partition, fromOffset, untilOffset, failed, message } = options
  if (since === undefined && fromOffset === undefined && !failed && message === undefined)
    throw new CliError(
      'specify which records to replay to the webhook: pass --since, --from-offset, --failed or --message',
      EXIT_USAGE,
    )
  if ((fromOffset ?? untilOffset) !== undefined && (topic === undefined || partition === undefined))
    throw new CliError('--from-offset and --until-offset require --topic and --partition', EXIT_USAGE)
  const nowMs = io.environment.wallMs()
  const request = omitUndefined({
    topic,
    partition,
    since: since && parseTimeOption(since, '--since', nowMs),
    until: until && parseTimeOption(until, '--until', nowMs),
    from_offset: fromOffset,
    until_offset: untilOffset,
    status: failed && 'failed',
    messages: message,
  })
  const response = bodyOrThrow(
    await new BrokerHttpClient(io, options).requestJson('POST', webhookPath(id, '/replay'), request),
  ) as { readonly offsets: number }
  if (json) await io.out(`${JSON.stringify(response)}\n`)
  else if (response.offsets === 0) io.log('no records to replay to the webhook')
  else if (failed || message !== undefined)
    io.log(`replaying ${response.offsets} record${response.offsets === 1 ? '' : 's'} to webhook ${id}`)
  else
    io.log(
      `replaying up to ${response.offsets} record${response.offsets === 1 ? '' : 's'} to webhook ${id}; its filters still apply, so fewer may be delivered`,
    )
  return EXIT_OK
}

/** Registers `webhook test` and `webhook replay`. */
export function addWebhookSendCommands(group: CliCommand): void {
  withHttpOption(group.command('test <name>'))
    .description('send a test event to a webhook and show the response; exit with 1 if delivery fails')
    .option('--event-type <type>', 'event type of the test event (default: test)')
    .option('--body <text>', 'record value to send (default: a sample event)')
    .localAction(webhookTest)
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
    .localAction(webhookReplay)
    .examples(
      'millrace webhook replay shop --failed --since 1d',
      'millrace webhook replay shop --since 2026-12-24T18:00:00Z --until 2026-12-24T19:00:00Z',
    )
}

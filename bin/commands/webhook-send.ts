import type { Command } from 'commander'
import type { SendFault } from '../../src/base/http-sender.ts'
import {
  BrokerHttp,
  type ChangeOptions,
  type HttpOption,
  withHttpOption,
  withLockOptions,
} from '../broker-http.ts'
import { rightOf } from '../counter-http.ts'
import { CliError, EXIT_FAILED, EXIT_OK, EXIT_USAGE } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { collectNames, parseOffset, parseWhole } from '../parse.ts'
import { printable } from '../table.ts'
import { formatDuration } from '../time.ts'
import { given, timeText, webhookPath } from '../webhook-http.ts'
import type { Wiring } from '../wiring.ts'

const FAULT_TEXTS: Readonly<Record<SendFault, string>> = {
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

/** `webhook test`: sends an example, and shows the answer. Fails where the receiver does not take it. */
async function webhookTest(
  io: Io,
  json: boolean,
  id: string,
  { eventType, body, ...options }: TestOptions,
): Promise<number> {
  const asked = given({ event_type: eventType, body })
  const tried = rightOf(
    await new BrokerHttp(io, options).askJson('POST', webhookPath(id, '/test'), asked),
  ) as {
    readonly state: string
    readonly status?: number
    readonly response?: string
    readonly error?: SendFault
    readonly duration_ms: number
  }
  const { state, status, response: answer = '', error } = tried
  if (json) await io.out(`${JSON.stringify(tried)}\n`)
  else {
    const outcome =
      error === undefined
        ? `the webhook receiver responded with HTTP ${status}`
        : `${FAULT_TEXTS[error]} (${error})`
    io.note(`${state} in ${formatDuration(tried.duration_ms)}: ${outcome}`)
    if (answer !== '') await io.out(`${printable(answer)}\n`)
  }
  return state === 'delivered' ? EXIT_OK : EXIT_FAILED
}

interface ReplayOptions extends ChangeOptions {
  readonly since?: string
  readonly until?: string
  readonly topic?: string
  readonly partition?: number
  readonly fromOffset?: number
  readonly untilOffset?: number
  readonly failed?: true
  readonly message?: readonly string[]
}

/** `webhook replay`: sends records again. */
async function webhookReplay(io: Io, json: boolean, id: string, options: ReplayOptions): Promise<number> {
  const { since, until, topic, partition, fromOffset, untilOffset, failed, message } = options
  if (since === undefined && fromOffset === undefined && !failed && message === undefined)
    throw new CliError(
      'specify which records to replay to the webhook: pass --since, --from-offset, --failed or --message',
      EXIT_USAGE,
    )
  if ((fromOffset ?? untilOffset) !== undefined && (topic === undefined || partition === undefined))
    throw new CliError('--from-offset and --until-offset require --topic and --partition', EXIT_USAGE)
  const nowMs = io.environment.wallMs()
  const asked = given({
    topic,
    partition,
    since: since && timeText(since, '--since', nowMs),
    until: until && timeText(until, '--until', nowMs),
    from_offset: fromOffset,
    until_offset: untilOffset,
    status: failed && 'failed',
    messages: message,
  })
  const answer = rightOf(
    await new BrokerHttp(io, options).askJson('POST', webhookPath(id, '/replay'), asked),
  ) as { readonly offsets: number }
  if (json) await io.out(`${JSON.stringify(answer)}\n`)
  else if (answer.offsets === 0) io.note('no records to replay to the webhook')
  else if (failed || message !== undefined)
    io.note(`replaying ${answer.offsets} record${answer.offsets === 1 ? '' : 's'} to webhook ${id}`)
  else
    io.note(
      `replaying up to ${answer.offsets} record${answer.offsets === 1 ? '' : 's'} to webhook ${id}; its filters still apply, so fewer may be delivered`,
    )
  return EXIT_OK
}

/** The commands that have something sent. `group` is that of all about webhooks. */
export function webhookSendCommands(group: Command, wiring: Wiring): void {
  const test = withHttpOption(group.command('test <name>'))
    .description('send a test event to a webhook and show the response; exit with 1 if delivery fails')
    .option('--event-type <type>', 'event type of the test event (default: test)')
    .option('--body <text>', 'record value to send (default: a sample event)')
    .action((id: string, options: TestOptions) =>
      wiring.local(test, (io, json) => webhookTest(io, json, id, options)),
    )
  wiring.example(test, 'millrace webhook test shop')
  const replay = withLockOptions(withHttpOption(group.command('replay <name>')))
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
      collectNames,
    )
    .option('--topic <name>', 'replay only records from this topic')
    .option('--partition <number>', 'replay only records from this partition; requires --topic', parseWhole)
    .option('--from-offset <offset>', 'first offset to replay', parseOffset)
    .option('--until-offset <offset>', 'stop the replay before this offset', parseOffset)
    .action((id: string, options: ReplayOptions) =>
      wiring.local(replay, (io, json) => webhookReplay(io, json, id, options)),
    )
  wiring.example(
    replay,
    'millrace webhook replay shop --failed --since 1d',
    'millrace webhook replay shop --since 2026-12-24T18:00:00Z --until 2026-12-24T19:00:00Z',
  )
}

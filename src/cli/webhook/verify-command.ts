import { buffer } from 'node:stream/consumers'
import { InvalidArgumentError } from 'commander'
import { LINE_END } from '../../base/text.ts'
import { CliError } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { parseJsonFile } from '../common/io/parse-json.ts'
import { readInputFile, readTextFile } from '../common/io/read-file.ts'
import { collectStrings, parseDurationMs } from '../common/option-parsers.ts'
import { verifyDelivery } from './verify-delivery.ts'

/** The options of `webhook verify`. */
interface VerifyOptions {
  readonly secret: readonly string[]
  readonly header?: Readonly<Record<string, string>>
  readonly headers?: string
  readonly body?: string
  readonly tolerance?: number
}

const TOLERANCE_MS = 5 * 60_000

/** Implements `webhook verify`: verifies the signature of a captured webhook request. */
async function webhookVerify({ io, output }: CommandContext, options: VerifyOptions): Promise<void> {
  const { secret, header = {}, tolerance = TOLERANCE_MS } = options
  const headers = {
    ...(options.headers === undefined ? {} : readHeaders(options.headers)),
    ...header,
  }
  const body = options.body === undefined ? await buffer(io.input()) : readInputFile(options.body)
  const { signedBy, problem } = verifyDelivery({ headers, body }, secret, io.environment.wallMs(), tolerance)
  if (problem !== null) throw new CliError(problem)
  await output.status({ signed_by: signedBy }, `the webhook signature in the ${signedBy} header is valid`)
}

/**
 * Reads HTTP headers from a JSON object, as found in logs, or from one header per line, as curl and browsers
 * show them.
 */
function readHeaders(path: string): Record<string, string> {
  const text = readTextFile(path)
  const parsed = text.trimStart().startsWith('{')
    ? Object.entries(parseJsonFile(text, path) as object)
    : text.split(LINE_END).map(parseHeaderLine)
  const pairs = parsed.filter((pair) => pair !== null)
  return Object.fromEntries(pairs.map(([name, value]) => [name.toLowerCase(), String(value)]))
}

function parseHeaderLine(line: string): readonly [string, string] | null {
  const [, name, value] = /^\s*([\w-]+)\s*[:=]\s*(.*?)\s*$/.exec(line) ?? []
  return name === undefined ? null : [name.toLowerCase(), value!]
}

/** Collects a repeatable `name: value` header option into an object. */
function collectHeader(
  text: string,
  previous: Readonly<Record<string, string>> = {},
): Record<string, string> {
  const pair = parseHeaderLine(text)
  if (pair === null) throw new InvalidArgumentError("expected a header in the form 'name: value'.")
  return { ...previous, [pair[0]]: pair[1] }
}

/** Registers the `webhook verify` command. */
export function addWebhookVerifyCommand(group: CliCommand): void {
  group
    .command('verify')
    .description('verify the signature of a received webhook request and explain any mismatch')
    .requiredOption(
      '--secret <secret>',
      'signing secret or public key (whpk_...) of the webhook; repeatable',
      collectStrings,
    )
    .option('-H, --header <name: value>', 'header of the received request; repeatable', collectHeader)
    .option('--headers <file>', 'file with the request headers, one per line or as a JSON object')
    .option('--body <file>', 'file with the exact bytes of the request body (default: stdin)')
    .option(
      '--tolerance <duration>',
      "maximum difference between the webhook request's signed timestamp and the current time (default: 5m)",
      parseDurationMs,
    )
    .localAction(webhookVerify)
    .details(
      'Checks the webhook-signature, stripe-signature and x-hub-signature-256 headers. Exits with 1 if no signature is valid. This command does not contact a broker.',
    )
    .examples('millrace webhook verify --secret whsec_... --headers headers.txt --body body.json')
}

import { readFile } from 'node:fs/promises'
import { type Command, InvalidArgumentError } from 'commander'
import { CliError, EXIT_OK } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { parseLength } from '../lock-http.ts'
import { collectNames } from '../parse.ts'
import { verificationOf } from '../webhook-verification.ts'
import type { Wiring } from '../wiring.ts'

/** The options of `webhook verify`. */
interface VerifyOptions {
  readonly secret: readonly string[]
  readonly header?: Readonly<Record<string, string>>
  readonly headers?: string
  readonly body?: string
  readonly tolerance?: number
}

const TOLERANCE_MS = 5 * 60_000

/** `webhook verify`: checks a delivery as its receiver has it. */
async function webhookVerify(io: Io, json: boolean, options: VerifyOptions): Promise<number> {
  const { secret, header = {}, tolerance = TOLERANCE_MS } = options
  const headers = {
    ...(options.headers === undefined ? {} : headersIn((await bytesOf(options.headers)).toString())),
    ...header,
  }
  const body = options.body === undefined ? await inputOf(io) : await bytesOf(options.body)
  const { signedBy, problem } = verificationOf({ headers, body }, secret, io.environment.wallMs(), tolerance)
  if (problem !== null) throw new CliError(problem)
  if (json) await io.out(`${JSON.stringify({ signedBy })}\n`)
  else io.note(`the webhook signature in the ${signedBy} header is valid`)
  return EXIT_OK
}

async function inputOf(io: Io): Promise<Buffer> {
  const chunks: Buffer[] = []
  for await (const chunk of io.input()) chunks.push(chunk)
  return Buffer.concat(chunks)
}

async function bytesOf(path: string): Promise<Buffer> {
  try {
    return await readFile(path)
  } catch (error) {
    throw new CliError(`cannot read ${path}: ${error instanceof Error ? error.message : String(error)}`)
  }
}

/** The headers in a text: a JSON object, as programs log it, or a line for each, as `curl` and browsers show them. */
function headersIn(text: string): Record<string, string> {
  const parsed = text.trimStart().startsWith('{') ? parsedObject(text) : linePairs(text)
  return Object.fromEntries(parsed.map(([name, value]) => [name.toLowerCase(), String(value)]))
}

function parsedObject(text: string): readonly (readonly [string, unknown])[] {
  try {
    return Object.entries(JSON.parse(text) as object)
  } catch {
    throw new CliError('the --headers file starts with { but is not valid JSON')
  }
}

function linePairs(text: string): readonly (readonly [string, string])[] {
  return text.split('\n').flatMap((line) => {
    const pair = pairOf(line)
    return pair === null ? [] : [pair]
  })
}

function pairOf(line: string): readonly [string, string] | null {
  const [, name, value] = /^\s*([\w-]+)\s*[:=]\s*(.*?)\s*$/.exec(line) ?? []
  return name === undefined ? null : [name.toLowerCase(), value!]
}

/** Gathers repeated headers, each as `name: value`. */
function collectHeader(text: string, before: Readonly<Record<string, string>> = {}): Record<string, string> {
  const pair = pairOf(text)
  if (pair === null) throw new InvalidArgumentError("expected a header in the form 'name: value'.")
  return { ...before, [pair[0]]: pair[1] }
}

/** The `webhook verify` command. */
export function webhookVerifyCommand(group: Command, wiring: Wiring): void {
  const command = group
    .command('verify')
    .description('verify the signature of a received webhook request and explain any mismatch')
    .requiredOption(
      '--secret <secret>',
      'signing secret or public key (whpk_...) of the webhook; repeatable',
      collectNames,
    )
    .option('-H, --header <name: value>', 'header of the received request; repeatable', collectHeader)
    .option('--headers <file>', 'file with the request headers, one per line or as a JSON object')
    .option('--body <file>', 'file with the exact bytes of the request body (default: stdin)')
    .option(
      '--tolerance <duration>',
      "maximum difference between the webhook request's signed timestamp and the current time (default: 5m)",
      parseLength,
    )
    .action((options: VerifyOptions) => wiring.local(command, (io, json) => webhookVerify(io, json, options)))
  wiring.details(
    command,
    'Checks the webhook-signature, stripe-signature and x-hub-signature-256 headers. Exits with 1 if no signature is valid. This command does not contact a broker.',
  )
  wiring.example(command, 'millrace webhook verify --secret whsec_... --headers headers.txt --body body.json')
}

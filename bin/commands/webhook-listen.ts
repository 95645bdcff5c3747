import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { type Command, InvalidArgumentError } from 'commander'
import { CliError, EXIT_OK } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { parseLength } from '../lock-http.ts'
import { collectNames, parseWhole } from '../parse.ts'
import { timeText } from '../record-format.ts'
import { printable } from '../table.ts'
import type { AnsweredDelivery } from '../webhook-receiver.ts'
import type { Wiring } from '../wiring.ts'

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

/** `webhook listen`: receives webhooks on this machine, and prints a line for each delivery. */
async function webhookListen(io: Io, json: boolean, options: ListenOptions): Promise<number> {
  const { port, secret: secrets = [], status, failRate, delay: delayMs, forward = null } = options
  const counts = { deliveries: 0, again: 0, refused: 0, failed: 0 }
  const told = (delivery: AnsweredDelivery): void => {
    counts.deliveries++
    if (delivery.times > 1) counts.again++
    if (delivery.problem !== null) counts.refused++
    else if (delivery.status >= 300) counts.failed++
    void io.out(`${json ? JSON.stringify(delivery) : lineOf(delivery, secrets.length > 0)}\n`)
  }
  // No other command needs a server.
  const { WebhookReceiver } = await import('../webhook-receiver.ts')
  const receiver = new WebhookReceiver(io.environment, { secrets, status, failRate, delayMs, forward }, told)
  const server = receiver.server()
  let stop: () => void = () => {}
  const stopped = new Promise<void>((resolve) => {
    stop = resolve
  })
  const unsubscribe = io.onInterrupt(stop)
  try {
    server.listen(port, HOST)
    await once(server, 'listening').catch((error: unknown) => {
      const why = error instanceof Error ? error.message : String(error)
      throw new CliError(`cannot start the webhook receiver: ${why}; choose another port with --port`)
    })
    io.note(`listening on http://${HOST}:${(server.address() as AddressInfo).port}`)
    if (secrets.length === 0) io.note('webhook signatures are not verified; pass --secret to verify them')
    await stopped
    io.note(summaryOf(counts))
    return EXIT_OK
  } finally {
    unsubscribe()
    server.close()
    server.closeAllConnections()
  }
}

function lineOf(delivery: AnsweredDelivery, isChecked: boolean): string {
  const { atMs, status, id, type, bytes, signedBy, problem, times } = delivery
  const facts = [
    ...(type === null ? [] : [printable(type)]),
    `${bytes} ${bytes === 1 ? 'byte' : 'bytes'}`,
    ...(times > 1 ? [`duplicate (received ${times} times)`] : []),
    ...(isChecked ? [problem === null ? `verified (${signedBy})` : `REJECTED: ${problem}`] : []),
  ]
  return `${timeText(atMs)}  ${status}  ${id === null ? '-' : printable(id)}  ${facts.join(', ')}`
}

function summaryOf(counts: {
  readonly deliveries: number
  readonly again: number
  readonly refused: number
  readonly failed: number
}): string {
  const { deliveries, again, refused, failed } = counts
  const parts = [
    `${deliveries} ${deliveries === 1 ? 'delivery' : 'deliveries'}`,
    ...(again > 0 ? [`${again} with a duplicate ID`] : []),
    ...(refused > 0 ? [`${refused} rejected`] : []),
    ...(failed > 0 ? [`${failed} given an error response`] : []),
  ]
  return parts.join(', ')
}

function parseStatus(text: string): number {
  if (!/^[2-5]\d\d$/.test(text))
    throw new InvalidArgumentError('expected an HTTP status code from 200 to 599.')
  return Number(text)
}

function parseShare(text: string): number {
  const share = /^\d*\.?\d+$/.test(text) ? Number(text) : Number.NaN
  if (!(share <= 1)) throw new InvalidArgumentError('expected a fraction from 0 to 1, such as 0.1.')
  return share
}

function parseUrl(text: string): string {
  if (!/^https?:\/\//.test(text) || !URL.canParse(text))
    throw new InvalidArgumentError('expected an HTTP or HTTPS URL, such as http://127.0.0.1:3000/hooks.')
  return text
}

/** The `webhook listen` command. */
export function webhookListenCommand(group: Command, wiring: Wiring): void {
  const command = group
    .command('listen')
    .description('run a local test receiver that verifies and prints each webhook delivery')
    .option('--port <port>', 'port to listen on at 127.0.0.1; 0 picks a free port', parseWhole, PORT_DEFAULT)
    .option(
      '--secret <secret>',
      'verify webhook signatures with this secret or public key, and respond 401 if invalid; repeatable',
      collectNames,
    )
    .option('--status <code>', 'HTTP status code to return for each webhook delivery', parseStatus, 200)
    .option(
      '--fail-rate <fraction>',
      'fraction of webhook deliveries to fail with status 500, such as 0.1',
      parseShare,
      0,
    )
    .option('--delay <duration>', 'time to wait before responding to each webhook delivery', parseLength, 0)
    .option(
      '--forward <url>',
      'forward accepted webhook deliveries to this URL and respond with its status code',
      parseUrl,
    )
    .action((options: ListenOptions) => wiring.local(command, (io, json) => webhookListen(io, json, options)))
  wiring.example(
    command,
    'millrace webhook listen --secret whsec_...',
    'millrace webhook listen --fail-rate 0.1 --forward http://127.0.0.1:3000/hooks',
  )
}

import { type Command, Option } from 'commander'
import { OTHER_EVENTS } from '../../src/extensions/webhooks/attempt-log.ts'
import { ATTEMPT_STATES } from '../../src/extensions/webhooks/attempt-record.ts'
import { BrokerHttp, type HttpOption } from '../broker-http.ts'
import { rightOf } from '../counter-http.ts'
import { EXIT_OK } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { listed } from '../listed.ts'
import { parseCount } from '../parse.ts'
import { renderTable } from '../table.ts'
import { formatDuration } from '../time.ts'
import { given, type ShownWebhook, timeText, webhookPath } from '../webhook-http.ts'
import type { Wiring } from '../wiring.ts'

interface ListOptions extends HttpOption {
  readonly prefix: string
  readonly count: number
}

/** `webhook list`: webhooks by their names. */
async function webhookList(
  io: Io,
  json: boolean,
  { prefix, count, ...options }: ListOptions,
): Promise<number> {
  const http = new BrokerHttp(io, options)
  const { things: webhooks, hasMore } = await listed<ShownWebhook>(http, '/v1/webhooks', 'webhooks', count, {
    prefix,
  })
  if (json) for (const webhook of webhooks) await io.out(`${JSON.stringify(webhook)}\n`)
  else if (webhooks.length === 0) io.note('no webhooks found')
  else {
    const heading = [
      { title: 'NAME', name: true },
      { title: 'TOPICS' },
      { title: 'URL' },
      { title: 'STATUS' },
      { title: 'WAITING', numeric: true },
      { title: 'DELIVERED', numeric: true },
      { title: 'FAILED', numeric: true },
    ]
    const rows = webhooks.map((one) => {
      const { id, url, topics, state } = one
      return [id, topics.join(','), url, statusText(one), state.waiting, state.delivered, state.failed]
    })
    await io.out(renderTable(heading, rows, { columns: io.columns, colour: io.colourOut }))
  }
  if (hasMore) io.note(`showing the first ${count} webhooks; raise --count to see more`)
  return EXIT_OK
}

function statusText({ state }: ShownWebhook): string {
  if (state.reason === 'unauthorized') return `paused (${state.blocked_reason})`
  if (state.reason === 'secrets_unavailable') return 'paused (its secrets cannot be decrypted)'
  if (state.status === 'disabled') return `disabled (${state.reason})`
  return state.status === 'active' && state.failing_since !== null ? 'failing' : state.status
}

/** `webhook describe`: all about webhooks. */
async function webhookDescribe(
  io: Io,
  json: boolean,
  ids: readonly string[],
  options: HttpOption,
): Promise<number> {
  const http = new BrokerHttp(io, options)
  for (const id of ids) {
    const webhook = rightOf(await http.askJson('GET', webhookPath(id))) as ShownWebhook
    await io.out(json ? `${JSON.stringify(webhook)}\n` : textOf(webhook))
  }
  return EXIT_OK
}

function textOf({ id, state, secrets, tls, ...definition }: ShownWebhook): string {
  const signing = secrets.map(({ ends_with: end, until, public_key: key }) =>
    [
      `…${end}`,
      ...(key === undefined ? [] : [`(${key})`]),
      ...(until === null ? [] : [`until ${until}`]),
    ].join(' '),
  )
  const members = { ...definition, tls: tls && Object.keys(tls), secrets: signing, ...state }
  const lines = Object.entries(members)
    .filter(([, value]) => value !== null && value !== undefined && String(value) !== '')
    .map(([name, value]) => `  ${name} ${valueText(value)}`)
  return `${[id, ...lines].join('\n')}\n`
}

function valueText(value: unknown): string {
  const isPlain = Array.isArray(value) && value.every((one) => typeof one === 'string')
  if (isPlain) return value.join(', ')
  return typeof value === 'string' ? value : JSON.stringify(value)
}

/** An attempt as a broker shows it. */
interface ShownAttempt {
  readonly type: string
  readonly at: string
  readonly topic?: string
  readonly partition?: number
  readonly offset?: number
  readonly message?: string
  readonly attempt?: number
  readonly state?: string
  readonly status?: number
  readonly error?: string
  readonly duration_ms?: number
  readonly count?: number
  readonly reason?: string
}

interface AttemptsOptions extends HttpOption {
  readonly state?: string
  readonly message?: string
  readonly since?: string
  readonly count: number
}

/** `webhook attempts`: the last attempts to deliver to a webhook. */
async function webhookAttempts(
  io: Io,
  json: boolean,
  id: string,
  { state, message, since, count, ...options }: AttemptsOptions,
): Promise<number> {
  const http = new BrokerHttp(io, options)
  const sinceText = since && timeText(since, '--since', io.environment.wallMs())
  const asked = given({ state, message, since: sinceText }) as Record<string, string>
  const { things: attempts } = await listed<ShownAttempt>(
    http,
    webhookPath(id, '/attempts'),
    'attempts',
    count,
    asked,
  )
  if (json) for (const attempt of attempts) await io.out(`${JSON.stringify(attempt)}\n`)
  else if (attempts.length === 0) io.note('no delivery attempts found for the webhook')
  else {
    const heading = [
      { title: 'TIME' },
      { title: 'MESSAGE', name: true },
      { title: 'SOURCE' },
      { title: 'ATTEMPT', numeric: true },
      { title: 'STATE' },
      { title: 'RESPONSE' },
      { title: 'DURATION', numeric: true },
    ]
    const rows = attempts.map(rowOf)
    await io.out(renderTable(heading, rows, { columns: io.columns, colour: io.colourOut }))
  }
  return EXIT_OK
}

function rowOf(attempt: ShownAttempt): readonly (string | number)[] {
  const { at, topic, partition, offset, count, state, reason } = attempt
  if (attempt.type === 'breaker') return [at, '-', '-', '-', `circuit breaker ${state}`, '-', '-']
  if (attempt.type === 'disabled') return [at, '-', '-', '-', 'disabled', reason ?? '-', '-']
  if (attempt.type === 'missed')
    return [at, '-', `${topic}/${partition}`, '-', 'missed', `${count} deleted before delivery`, '-']
  return [
    at,
    attempt.message ?? '-',
    `${topic}/${partition}@${offset}`,
    attempt.attempt ?? 1,
    state ?? '-',
    attempt.status ?? attempt.error ?? '-',
    formatDuration(attempt.duration_ms ?? 0),
  ]
}

/** The commands that show webhooks. `begin` makes one of them, with the options of all its like. */
export function webhookListCommands(begin: (words: string) => Command, wiring: Wiring): void {
  const list = begin('list')
    .alias('ls')
    .description('list webhooks')
    .option('--prefix <text>', 'list only webhooks whose name starts with this prefix', '')
    .option('--count <count>', 'maximum number of webhooks to list', parseCount, 100)
    .action((options: ListOptions) => wiring.local(list, (io, json) => webhookList(io, json, options)))
  wiring.details(
    list,
    'The DELIVERED and FAILED counts restart from zero when the broker that delivers the webhook changes or restarts.',
  )
  wiring.example(list, 'millrace webhook list')
  const describe = begin('describe <name...>')
    .description('show the definition and delivery status of webhooks')
    .action((ids: string[], options: HttpOption) =>
      wiring.local(describe, (io, json) => webhookDescribe(io, json, ids, options)),
    )
  wiring.example(describe, 'millrace webhook describe shop')
  const attempts = begin('attempts <name>')
    .description("list a webhook's delivery attempts, newest first")
    .addOption(
      new Option('--state <state>', 'list only webhook delivery attempts or events in this state').choices([
        ...ATTEMPT_STATES,
        ...OTHER_EVENTS,
      ]),
    )
    .option('--message <id>', 'list only delivery attempts for this webhook message ID')
    .option(
      '--since <time>',
      'list only webhook delivery attempts since this timestamp, or since a duration ago such as 1h',
    )
    .option('--count <count>', 'maximum number of webhook delivery attempts to list', parseCount, 20)
    .action((id: string, options: AttemptsOptions) =>
      wiring.local(attempts, (io, json) => webhookAttempts(io, json, id, options)),
    )
  wiring.details(
    attempts,
    "A webhook delivery attempt is delivered, failed (will be retried), throttled (postponed), gone (410 response) or dead (dead-lettered). The other events are missed (records were deleted before delivery), breaker (the webhook's circuit breaker opened or closed) and disabled.",
    "With --json, each delivery attempt includes the start of the receiver's response body.",
  )
  wiring.example(attempts, 'millrace webhook attempts shop --state failed --since 1h')
}

import { NON_ATTEMPT_EVENT_TYPES } from '../../extensions/webhooks/http/attempt-log.ts'
import { ATTEMPT_STATES } from '../../extensions/webhooks/worker/attempt-record.ts'
import { EXIT_OK } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { BrokerHttpClient, bodyOrThrow, type HttpOption } from '../common/http/broker-http-client.ts'
import { fetchPages } from '../common/http/fetch-pages.ts'
import { renderTable } from '../common/io/table.ts'
import { parseCount } from '../common/option-parsers.ts'
import { formatDuration } from '../common/time-arguments.ts'
import { omitUndefined, parseTimeOption, type WebhookResponse, webhookPath } from './webhook-api.ts'

interface ListOptions extends HttpOption {
  readonly prefix: string
  readonly count: number
}

/** Implements `webhook list`: lists webhooks by name, with their delivery status. */
async function webhookList(
  { io, json }: CommandContext,
  { prefix, count, ...options }: ListOptions,
): Promise<number> {
  const http = new BrokerHttpClient(io, options)
  const { items: webhooks, hasMore } = await fetchPages<WebhookResponse>(
    http,
    '/v1/webhooks',
    'webhooks',
    count,
    {
      prefix,
    },
  )
  if (json) for (const webhook of webhooks) await io.out(`${JSON.stringify(webhook)}\n`)
  else if (webhooks.length === 0) io.log('no webhooks found')
  else {
    const columns = [
      { title: 'NAME', name: true },
      { title: 'TOPICS' },
      { title: 'URL' },
      { title: 'STATUS' },
      { title: 'WAITING', numeric: true },
      { title: 'DELIVERED', numeric: true },
      { title: 'FAILED', numeric: true },
    ]
    const rows = webhooks.map((webhook) => {
      const { id, url, topics, state } = webhook
      return [id, topics.join(','), url, formatStatus(webhook), state.waiting, state.delivered, state.failed]
    })
    await io.out(renderTable(columns, rows, { columns: io.columns, colour: io.stdoutColour }))
  }
  if (hasMore) io.log(`showing the first ${count} webhooks; raise --count to see more`)
  return EXIT_OK
}

function formatStatus({ state }: WebhookResponse): string {
  if (state.reason === 'unauthorized') return `paused (${state.blocked_reason})`
  if (state.reason === 'secrets_unavailable') return 'paused (its secrets cannot be decrypted)'
  if (state.status === 'disabled') return `disabled (${state.reason})`
  return state.status === 'active' && state.failing_since !== null ? 'failing' : state.status
}

/** Implements `webhook describe`: prints the definition and delivery state of webhooks. */
async function webhookDescribe(
  { io, json }: CommandContext,
  ids: readonly string[],
  options: HttpOption,
): Promise<number> {
  const http = new BrokerHttpClient(io, options)
  for (const id of ids) {
    const webhook = bodyOrThrow(await http.requestJson('GET', webhookPath(id))) as WebhookResponse
    await io.out(json ? `${JSON.stringify(webhook)}\n` : formatWebhook(webhook))
  }
  return EXIT_OK
}

function formatWebhook({ id, state, secrets, tls, ...definition }: WebhookResponse): string {
  const secretSummaries = secrets.map(({ ends_with: end, until, public_key: key }) =>
    [
      `…${end}`,
      ...(key === undefined ? [] : [`(${key})`]),
      ...(until === null ? [] : [`until ${until}`]),
    ].join(' '),
  )
  const fields = { ...definition, tls: tls && Object.keys(tls), secrets: secretSummaries, ...state }
  const lines = Object.entries(fields)
    .filter(([, value]) => value !== null && value !== undefined && String(value) !== '')
    .map(([name, value]) => `  ${name} ${formatValue(value)}`)
  return `${[id, ...lines].join('\n')}\n`
}

function formatValue(value: unknown): string {
  const isStringList = Array.isArray(value) && value.every((item) => typeof item === 'string')
  if (isStringList) return value.join(', ')
  return typeof value === 'string' ? value : JSON.stringify(value)
}

/** A webhook delivery attempt or related event, as returned by the HTTP API. */
interface AttemptResponse {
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

/** Implements `webhook attempts`: lists a webhook's most recent delivery attempts. */
async function webhookAttempts(
  { io, json }: CommandContext,
  id: string,
  { state, message, since, count, ...options }: AttemptsOptions,
): Promise<number> {
  const http = new BrokerHttpClient(io, options)
  const sinceText = since && parseTimeOption(since, '--since', io.environment.wallMs())
  const filters = omitUndefined({ state, message, since: sinceText }) as Record<string, string>
  const { items: attempts } = await fetchPages<AttemptResponse>(
    http,
    webhookPath(id, '/attempts'),
    'attempts',
    count,
    filters,
  )
  if (json) for (const attempt of attempts) await io.out(`${JSON.stringify(attempt)}\n`)
  else if (attempts.length === 0) io.log('no delivery attempts found for the webhook')
  else {
    const columns = [
      { title: 'TIME' },
      { title: 'MESSAGE', name: true },
      { title: 'SOURCE' },
      { title: 'ATTEMPT', numeric: true },
      { title: 'STATE' },
      { title: 'RESPONSE' },
      { title: 'DURATION', numeric: true },
    ]
    const rows = attempts.map(toRow)
    await io.out(renderTable(columns, rows, { columns: io.columns, colour: io.stdoutColour }))
  }
  return EXIT_OK
}

function toRow(attempt: AttemptResponse): readonly (string | number)[] {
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

/**
 * Registers `webhook list`, `describe` and `attempts`. `createCommand` creates a subcommand with the group's
 * common options.
 */
export function addWebhookListCommands(createCommand: (usage: string) => CliCommand): void {
  createCommand('list')
    .alias('ls')
    .description('list webhooks')
    .option('--prefix <text>', 'list only webhooks whose name starts with this prefix', '')
    .option('--count <count>', 'maximum number of webhooks to list', parseCount, 100)
    .localAction(webhookList)
    .details(
      'The DELIVERED and FAILED counts restart from zero when the broker that delivers the webhook changes or restarts.',
    )
    .examples('millrace webhook list')
  createCommand('describe <name...>')
    .description('show the definition and delivery status of webhooks')
    .localAction(webhookDescribe)
    .examples('millrace webhook describe shop')
  createCommand('attempts <name>')
    .description("list a webhook's delivery attempts, newest first")
    .choiceOption('--state <state>', 'list only webhook delivery attempts or events in this state', [
      ...ATTEMPT_STATES,
      ...NON_ATTEMPT_EVENT_TYPES,
    ])
    .option('--message <id>', 'list only delivery attempts for this webhook message ID')
    .option(
      '--since <time>',
      'list only webhook delivery attempts since this timestamp, or since a duration ago such as 1h',
    )
    .option('--count <count>', 'maximum number of webhook delivery attempts to list', parseCount, 20)
    .localAction(webhookAttempts)
    .details(
      "A webhook delivery attempt is delivered, failed (will be retried), throttled (postponed), gone (410 response) or dead (dead-lettered). The other events are missed (records were deleted before delivery), breaker (the webhook's circuit breaker opened or closed) and disabled.",
      "With --json, each delivery attempt includes the start of the receiver's response body.",
    )
    .examples('millrace webhook attempts shop --state failed --since 1h')
}

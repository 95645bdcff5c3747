import type { Webhook, WebhookAttempt } from '../../../sdk/javascript/src/generated/paths.ts'
import { NON_ATTEMPT_EVENT_TYPES } from '../../extensions/webhooks/http/attempt-log.ts'
import { ATTEMPT_STATES } from '../../extensions/webhooks/worker/attempt-record.ts'
import { usageError } from '../common/cli-error.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { countOption, fetchPages, type ListOptions } from '../common/http/fetch-pages.ts'
import { formatFields } from '../common/io/output.ts'
import { escapeControlChars } from '../common/io/table.ts'
import { parseCount } from '../common/option-parsers.ts'
import { formatDuration } from '../common/time-arguments.ts'
import { parseTimeOption } from './webhook-api.ts'

/** Implements `webhook list`: lists webhooks by name, with their delivery status. */
async function webhookList(
  { output, http }: HttpContext,
  { prefix, count, tenant }: ListOptions & { readonly tenant?: string },
): Promise<void> {
  const { items, hasMore } = await fetchPages('webhooks', count, (page) =>
    http.GET('/v1/webhooks', { params: { query: { prefix, tenant, ...page } } }),
  )
  await output.list(items, {
    hasMore,
    empty: 'no webhooks found',
    columns: [
      { title: 'NAME', name: true, value: (webhook) => webhook.id },
      {
        title: 'TENANT',
        isHidden: !items.some((webhook) => webhook.tenant),
        value: (webhook) => webhook.tenant,
      },
      { title: 'TOPICS', value: (webhook) => webhook.topics.join(',') },
      { title: 'URL', value: (webhook) => webhook.url },
      { title: 'STATUS', value: formatStatus },
      { title: 'WAITING', numeric: true, value: (webhook) => webhook.state.waiting },
      { title: 'DELIVERED', numeric: true, value: (webhook) => webhook.state.delivered },
      { title: 'FAILED', numeric: true, value: (webhook) => webhook.state.failed },
    ],
  })
}

function formatStatus({ state }: Webhook): string {
  if (state.reason === 'unauthorized') return `paused (${state.blocked_reason})`
  if (state.reason === 'secrets_unavailable') return 'paused (its secrets cannot be decrypted)'
  if (state.status === 'disabled') return `disabled (${state.reason})`
  if (state.status !== 'active') return state.status
  const pause = state.throttled_until ? ` (throttled by its receiver until ${state.throttled_until})` : ''
  return (state.failing_since === null ? 'active' : 'failing') + pause
}

/** Implements `webhook describe`: prints the definition and delivery state of webhooks. */
async function webhookDescribe({ output, http }: HttpContext, ids: readonly string[]): Promise<void> {
  for (const id of ids) {
    const { data } = await http.GET('/v1/webhooks/{id}', { params: { path: { id } } })
    await output.data(data, formatWebhook(data))
  }
}

function formatWebhook({ id, state, secrets, tls, ...definition }: Webhook): string {
  const secretSummaries = secrets.map(({ ends_with: end, until, public_key: key }) =>
    [
      `…${end}`,
      ...(key === undefined ? [] : [`(${key})`]),
      ...(until === null ? [] : [`until ${until}`]),
    ].join(' '),
  )
  const fields = {
    ...definition,
    tls: tls && Object.keys(tls),
    secrets: secretSummaries,
    ...state,
    missed: formatMissed(state),
  }
  const shown = Object.entries(fields)
    .filter(([, value]) => value !== null && value !== undefined && String(value) !== '')
    .map(([name, value]) => [name, isStringList(value) ? value.join(', ') : value])
  return formatFields(id, Object.fromEntries(shown))
}

function formatMissed({ missed }: Webhook['state']): string[] {
  if (missed === undefined) return []
  const { count, first_at: first, last_at: last, unread } = missed
  return [
    ...(count === 0 ? [] : [`${count} without a dead letter, from ${first} to ${last}`]),
    ...(unread === 0 ? [] : [`up to ${unread} deleted unread, or removed with their topic`]),
  ]
}

function isStringList(value: unknown): value is string[] {
  return Array.isArray(value) && value.every((item) => typeof item === 'string')
}

interface AttemptsOptions {
  readonly tenant?: string
  readonly request?: string
  readonly state?: (typeof ATTEMPT_STATES | typeof NON_ATTEMPT_EVENT_TYPES)[number]
  readonly message?: string
  readonly since?: string
  readonly count: number
}

/** Implements `webhook attempts`: lists the most recent delivery attempts of a webhook or a tenant. */
async function webhookAttempts(
  context: HttpContext,
  id: string | undefined,
  options: AttemptsOptions,
): Promise<void> {
  const { io, json, output, http } = context
  const { state, message, count, tenant, request } = options
  if ((id === undefined) === (tenant === undefined))
    throw usageError('specify whose delivery attempts to list: pass either a webhook name or --tenant')
  if (request !== undefined) return printRequest(context, id, request)
  const since = options.since && parseTimeOption(options.since, '--since', io.environment.wallMs())
  const { items, hasMore } = await fetchPages('attempts', count, (page) => {
    const query = { state, message, since, ...page }
    return id === undefined
      ? http.GET('/v1/tenants/{tenant}/attempts', { params: { path: { tenant: tenant! }, query } })
      : http.GET('/v1/webhooks/{id}/attempts', { params: { path: { id }, query } })
  })
  if (json) for (const attempt of items) await output.json(attempt)
  else
    await output.list(
      items.map((event) => ({ ...toRow(event), id: event.id, webhook: event.webhook })),
      {
        empty: `no delivery attempts found for the ${id === undefined ? 'tenant' : 'webhook'}`,
        columns: [
          { title: 'TIME', value: (row) => row.at },
          { title: 'WEBHOOK', isHidden: id !== undefined, value: (row) => row.webhook },
          { title: 'MESSAGE', name: true, value: (row) => row.message },
          { title: 'SOURCE', value: (row) => row.source },
          { title: 'ATTEMPT', numeric: true, value: (row) => row.attempt },
          { title: 'STATE', value: (row) => row.state },
          { title: 'RESPONSE', value: (row) => row.response },
          { title: 'DURATION', numeric: true, value: (row) => row.duration },
          { title: 'ID', name: true, value: (row) => row.id },
        ],
      },
    )
  if (hasMore) output.truncated(count)
}

async function printRequest(
  { output, http }: HttpContext,
  id: string | undefined,
  attempt: string,
): Promise<void> {
  if (id === undefined) throw usageError('--request requires a webhook name instead of --tenant')
  const { data } = await http.GET('/v1/webhooks/{id}/attempts/{attempt}', {
    params: { path: { id, attempt } },
  })
  const { request } = data
  const lines =
    request === null
      ? ['the request is not available, because its record was deleted']
      : [
          ...Object.entries(request.headers).map(([name, value]) => `${name}: ${value}`),
          '',
          ...`${request.body}${request.is_truncated ? '…' : ''}`.split('\n'),
        ]
  await output.data(data, lines.map((line) => escapeControlChars(line)).join('\n'))
}

/** Returns the table cells that apply to a delivery attempt or related event. */
function toRow(event: WebhookAttempt) {
  const { type, at, message, attempt = 1, state } = event
  const source = `${event.topic}/${event.partition}`
  if (type === 'breaker') return { at, state: `circuit breaker ${state}` }
  if (type === 'disabled') return { at, state: type, response: event.reason }
  if (type === 'missed') {
    const range = event.offset === undefined ? '' : `@${event.offset}-${event.last_offset}`
    return { at, source: source + range, state: type, response: `${event.count} deleted before delivery` }
  }
  const response = event.status ?? event.error
  const duration = formatDuration(event.duration_ms ?? 0)
  return { at, message, source: `${source}@${event.offset}`, attempt, state, response, duration }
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
    .option('--tenant <name>', 'list only the webhooks of this tenant')
    .addOption(countOption('webhooks'))
    .httpAction(webhookList)
    .details(
      'The DELIVERED and FAILED counts restart from zero when the broker that delivers the webhook changes or restarts.',
    )
    .examples('millrace webhook list')
  createCommand('describe <name...>')
    .description('show the definition and delivery status of webhooks')
    .httpAction(webhookDescribe)
    .examples('millrace webhook describe shop')
  createCommand('attempts [name]')
    .description('list the delivery attempts of a webhook or a tenant, newest first')
    .option('--tenant <name>', 'list the delivery attempts of all webhooks of this tenant')
    .option('--request <id>', 'print the request headers and body of the delivery attempt with this ID')
    .choiceOption('--state <state>', 'list only webhook delivery attempts or events in this state', [
      ...ATTEMPT_STATES,
      ...NON_ATTEMPT_EVENT_TYPES,
    ])
    .option(
      '--message <id>',
      'list only delivery attempts for this webhook message ID, which is the ID of an event',
    )
    .option(
      '--since <time>',
      'list only webhook delivery attempts since this timestamp, or since a duration ago such as 1h',
    )
    .option('--count <count>', 'maximum number of webhook delivery attempts to list', parseCount, 20)
    .httpAction(webhookAttempts)
    .details(
      "A webhook delivery attempt is delivered, failed (will be retried), throttled (postponed), gone (410 response) or dead (dead-lettered). The other events are missed (records were deleted before delivery), breaker (the webhook's circuit breaker opened or closed) and disabled.",
      "With --json, each delivery attempt includes the start of the receiver's response body.",
    )
    .examples(
      'millrace webhook attempts shop --state failed --since 1h',
      'millrace webhook attempts --tenant acme --message invoice-17-paid',
    )
}

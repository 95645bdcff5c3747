import type { NewWebhook, WebhookRetry } from '../../../sdk/javascript/src/generated/paths.ts'
import type { RequestInput } from '../../../sdk/javascript/src/http-client.ts'
import { groupBy } from '../../base/collections.ts'
import { ORDERINGS } from '../../extensions/webhooks/definition.ts'
import { WEBHOOK_MODES } from '../../extensions/webhooks/message/settings.ts'
import { RETRY_PROFILES } from '../../extensions/webhooks/worker/retry-policy.ts'
import { usageError } from '../common/cli-error.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import {
  type DefinitionOptions,
  saveDefinition,
  withDefinitionOptions,
} from '../common/http/save-definition.ts'
import {
  collectKeyValues,
  collectPairs,
  collectStrings,
  parseCount,
  parseDurationMs,
  parseRateLimit,
} from '../common/option-parsers.ts'
import { describeBlockedWebhook, printSigningSecret } from './webhook-api.ts'

interface SetOptions extends DefinitionOptions {
  readonly topic?: readonly string[]
  readonly tenant?: string
  readonly allTenants?: boolean
  readonly eventType?: readonly string[]
  readonly match?: readonly (readonly [string, string])[]
  readonly mode?: NewWebhook['mode']
  readonly envelope?: true
  readonly header?: Readonly<Record<string, string>>
  readonly secret?: string
  readonly ordering?: NewWebhook['ordering']
  readonly concurrency?: number
  readonly rate?: { readonly limit: number; readonly window: string }
  readonly timeout?: number
  readonly retry?: WebhookRetry['profile']
  readonly deadLetter?: string
  readonly statusTopic?: string
  readonly fromBeginning?: true
}

/** Implements `webhook set`: creates or changes a webhook. */
async function webhookSet(
  { io, json, output, http }: HttpContext,
  id: string,
  url: string | undefined,
  options: SetOptions,
): Promise<void> {
  const path = { id }
  const {
    data: webhook,
    response,
    isSecretGiven,
  } = await saveDefinition(options, {
    read: () => http.GET('/v1/webhooks/{id}', { params: { path } }),
    write: async (body: NewWebhook, header) => {
      if (body.url === undefined)
        throw usageError('missing webhook URL: run millrace webhook set <name> <url>')
      if (body.topics === undefined)
        throw usageError('missing source topic for the webhook: pass --topic <name>')
      const saved = await http.PUT('/v1/webhooks/{id}', { params: { path, header }, body })
      return { ...saved, isSecretGiven: 'secret' in body }
    },
    changes: () => buildDefinition(url, options),
    superseded: options.retry === undefined ? [] : ['retry.schedule_ms'],
  })
  if (json) return output.json(webhook)
  const isNew = response.status === 201
  io.log(
    `${isNew ? 'created' : 'updated'} webhook ${id}: delivers ${webhook.topics.join(', ')} to ${webhook.url}`,
  )
  const blocked = describeBlockedWebhook(webhook)
  if (blocked !== null) io.log(blocked)
  for (const topic of webhook.state.missing_topics)
    io.log(`topic ${topic} does not exist yet; webhook delivery starts when it is created`)
  // Do not echo a secret that the user supplied.
  if (webhook.secret !== undefined && !isSecretGiven) await printSigningSecret(io, webhook.secret)
}

function buildDefinition(url: string | undefined, options: SetOptions): RequestInput<Partial<NewWebhook>> {
  const { match, rate } = options
  const matchesByHeader = [...groupBy(match ?? [], ([header]) => header)]
  return {
    url,
    topics: options.topic,
    tenant: options.tenant,
    all_tenants: options.allTenants,
    event_types: options.eventType,
    filter:
      match && matchesByHeader.map(([header, pairs]) => ({ header, in: pairs.map(([, value]) => value) })),
    mode: options.mode,
    body: options.envelope && 'envelope',
    headers: options.header,
    secret: options.secret,
    ordering: options.ordering,
    concurrency: options.concurrency,
    rate_limit: rate,
    timeout_ms: options.timeout,
    retry: options.retry && { profile: options.retry },
    dead_letter: options.deadLetter,
    status_topic: options.statusTopic,
    starts_at: options.fromBeginning && 'earliest',
  }
}

/** Defines the options, help and action of `webhook set` on a subcommand that the caller created. */
export function defineWebhookSetCommand(command: CliCommand): void {
  command
    .description('create a webhook, or change its settings')
    .option('--topic <name>', 'topic whose records the webhook delivers; repeatable', collectStrings)
    .option(
      '--tenant <name>',
      'tenant that owns the webhook, which then gets only records with this tenant header',
    )
    .option('--all-tenants', 'also deliver the records of all tenants to a webhook without --tenant')
    .option('--no-all-tenants', 'deliver only records without a tenant header (default for a new webhook)')
    .option(
      '--event-type <type>',
      'deliver only records of this event type to the webhook, such as order.paid or order.*; repeatable',
      collectStrings,
    )
    .option(
      '--match <header=value>',
      'deliver only records with this header value to the webhook; repeat a header to accept any of several values',
      collectPairs,
    )
    .choiceOption(
      '--mode <mode>',
      'webhook request format and signature scheme (default: standard)',
      WEBHOOK_MODES,
    )
    .option('--envelope', 'wrap each record value in a JSON envelope in the webhook request')
    .option(
      '--header <name=value>',
      'extra HTTP header to send with every webhook request; repeatable',
      collectKeyValues,
    )
    .option('--secret <secret>', 'webhook signing secret (default: keep the current secret, or generate one)')
    .choiceOption(
      '--ordering <order>',
      'webhook delivery order: none, per key or per partition (default: none)',
      ORDERINGS,
    )
    .option(
      '--concurrency <count>',
      'maximum number of concurrent webhook requests (default: 10)',
      parseCount,
    )
    .option('--rate <count/duration>', 'maximum webhook request rate, such as 100/1s', parseRateLimit)
    .option('--timeout <duration>', 'timeout for each webhook request (default: 15s)', parseDurationMs)
    .choiceOption(
      '--retry <profile>',
      'retry schedule for failed webhook deliveries: standard starts after 1 second and lasts about 28 hours, short lasts about 30 seconds, long has fewer early retries than standard (default: standard)',
      RETRY_PROFILES,
    )
    .option(
      '--dead-letter <topic>',
      'topic for records whose last delivery attempt failed (default: the source topic name plus .dlq)',
    )
    .option(
      '--status-topic <topic>',
      'topic for events about the webhook, such as failing and recovered (default: with --tenant, the first topic plus .status)',
    )
    .option('--from-beginning', "also deliver the records that are already in the webhook's topics")
  withDefinitionOptions(command)
    .httpAction(webhookSet)
    .details(
      'A generated signing secret is printed only once.',
      'The webhook URL must use HTTPS on port 443 and resolve to a public address, unless the broker config egress.allowed.networks allows its address (SSRF protection).',
    )
    .examples(
      'millrace webhook set shop https://shop.example/hook --topic orders',
      'millrace webhook set eu https://eu.example/hook --topic orders --match region=eu --rate 100/1s',
      'millrace webhook set acme-billing https://acme.example/hook --topic webhook-events --tenant acme',
      'millrace webhook set shop --file shop.json',
    )
}

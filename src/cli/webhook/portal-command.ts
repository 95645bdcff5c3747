import { Option } from 'commander'
import { PORTAL_MODES } from '../../extensions/webhooks/message/settings.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { collectStrings, parseDurationMs } from '../common/option-parsers.ts'

interface PortalOptions {
  readonly topic?: readonly string[]
  readonly eventType?: readonly string[]
  readonly mode?: (typeof PORTAL_MODES)[number]
  readonly ttl?: number
  readonly list?: true
  readonly revoke?: string
  readonly revokeAll?: true
}

const LINKS = '/v1/tenants/{tenant}/portal-links'

/** Implements `webhook portal`: creates, lists or revokes a tenant's portal links. */
async function webhookPortal(
  { io, json, output, http }: HttpContext,
  tenant: string,
  options: PortalOptions,
): Promise<void> {
  const params = { path: { tenant } }
  if (options.list)
    return output.list((await http.GET(LINKS, { params })).data.links, {
      empty: `tenant ${tenant} has no valid portal links`,
      columns: [
        { title: 'ID', name: true, value: (link) => link.id },
        { title: 'EXPIRES', value: (link) => link.expires_at },
      ],
    })
  if (options.revokeAll)
    return output.status(
      (await http.DELETE(LINKS, { params })).data,
      `revoked all portal links of tenant ${tenant}`,
    )
  if (options.revoke !== undefined) {
    const { data } = await http.DELETE(`${LINKS}/{link}`, {
      params: { path: { tenant, link: options.revoke } },
    })
    return output.status(data, `revoked portal link ${options.revoke}`)
  }
  const body = {
    topics: options.topic,
    event_types: options.eventType,
    ttl_ms: options.ttl,
    endpoint_settings: options.mode && { mode: options.mode },
  }
  const { data: link } = await http.POST(LINKS, { params, body })
  if (json) return output.json(link)
  io.log(`created portal link ${link.id}, which grants access to tenant ${tenant} until ${link.expires_at}`)
  await io.out(`${link.url}\n`)
}

/** Defines the options, help and action of `webhook portal` on a subcommand that the caller created. */
export function defineWebhookPortalCommand(command: CliCommand): void {
  const creation = ['topic', 'eventType', 'mode', 'ttl']
  command
    .description("create, list or revoke links to a tenant's webhook portal")
    .option(
      '--topic <name>',
      'topic that new endpoints subscribe to; repeatable (default: webhook-events)',
      collectStrings,
    )
    .option(
      '--event-type <type>',
      'event type that the customer can choose; repeatable (default: any)',
      collectStrings,
    )
    .choiceOption('--mode <mode>', 'request format of new endpoints (default: standard)', PORTAL_MODES)
    .option('--ttl <duration>', 'how long the portal link is valid (default: 1h)', parseDurationMs)
    .addOption(new Option('--list', "list the tenant's valid portal links").conflicts(creation))
    .addOption(new Option('--revoke <id>', 'revoke one portal link').conflicts([...creation, 'list']))
    .addOption(
      new Option('--revoke-all', "revoke all of the tenant's portal links").conflicts([
        ...creation,
        'list',
        'revoke',
      ]),
    )
    .httpAction(webhookPortal)
    .details(
      "Anyone who has a link can manage the tenant's endpoints and read its events until the link expires. A link is printed only once. The broker needs the config webhook.portal.listener.",
    )
    .examples(
      'millrace webhook portal acme --event-type invoice.paid --event-type invoice.voided',
      'millrace webhook portal acme --revoke-all',
    )
}

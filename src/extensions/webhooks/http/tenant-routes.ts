import { bindRoutes, defineRoute, resourceAccess } from '../../../endpoint/define-route.ts'
import { type HttpRoute, jsonResponse } from '../../../endpoint/http-route.ts'
import { ownershipFields } from '../../../model/security/owner.ts'
import { webhookManifest } from '../manifest.ts'
import { webhookOwnerPermissions } from '../permissions.ts'
import { createLinkToken } from '../portal/link-token.ts'
import type { PortalLink } from '../state/commands.ts'
import { validateWebhook } from '../validate-webhook.ts'
import { listAttempts } from './delivery-operations.ts'
import { ATTEMPT_PAGE_SCHEMA, ATTEMPTS_QUERY } from './delivery-schemas.ts'
import { webhookProblem } from './problems.ts'
import { WEBHOOK_ROUTE_DOCS } from './route-docs.ts'
import {
  CREATED_PORTAL_LINK_SCHEMA,
  LINK_PARAMETERS,
  NEW_PORTAL_LINK_SCHEMA,
  PORTAL_LINK_SCHEMA,
  PORTAL_LINKS_SCHEMA,
  TENANT_PARAMETER,
} from './tenant-schemas.ts'
import type { WebhookFacade } from './webhook-facade.ts'

const tenantAccess = resourceAccess('tenant', 'tenant', { parameters: TENANT_PARAMETER })

/** Returns the HTTP routes for a tenant's attempts and portal links. See docs/guides/customer-webhooks.md. */
export function tenantRoutes(webhooks: WebhookFacade): readonly HttpRoute[] {
  const routes = {
    listTenantAttempts,
    createPortalLink,
    listPortalLinks,
    revokePortalLinks,
    revokePortalLink,
  }
  return bindRoutes('Webhooks', WEBHOOK_ROUTE_DOCS, webhooks, routes)
}

const listTenantAttempts = defineRoute('GET', '/v1/tenants/:tenant/attempts', {
  ...tenantAccess('read'),
  query: ATTEMPTS_QUERY,
  responseSchemas: { 200: ATTEMPT_PAGE_SCHEMA },
  async handle(request, webhooks: WebhookFacade) {
    const states = await webhooks.listTenant(request.parameters.tenant, request)
    const client = { name: request.principal.name, clientHost: request.clientHost }
    const selected = states
      .map(({ webhook }) => webhook)
      .filter(
        ({ id }) => !webhooks.port.hasDenyRule(client, { operation: 'read', type: 'webhook', name: id }),
      )
    return jsonResponse(200, await listAttempts(webhooks, selected, request.query))
  },
})

const createPortalLink = defineRoute('POST', '/v1/tenants/:tenant/portal-links', {
  ...tenantAccess('alter'),
  body: NEW_PORTAL_LINK_SCHEMA,
  isBodyOptional: true,
  responseSchemas: { 201: CREATED_PORTAL_LINK_SCHEMA },
  // The token is not stored, so a retry could not return it.
  isIdempotent: false,
  async handle(request, webhooks: WebhookFacade) {
    const {
      topics = [webhookManifest.inputTopic],
      event_types: eventTypes = [],
      endpoint_settings: settings,
    } = request.body
    const { tenant } = request.parameters
    const template = { ...settings, topics, tenant }
    const owner = webhooks.port.authorize(request, webhookOwnerPermissions(template))
    const error = validateWebhook({ ...template, url: '', event_types: eventTypes }, null, null)
    if (error !== null) return webhookProblem('bad-request', error)
    const { portalUrl } = webhooks.port
    if (portalUrl === null)
      return webhookProblem(
        'portal-disabled',
        'cannot create a portal link: start the broker with --set webhook.portal.listener=HOST:PORT, or set webhook.portal.url if other brokers serve the portal',
      )
    const { environment } = webhooks.components
    const { token, linkId: id } = createLinkToken(tenant, environment)
    // Like an API key, a link does not outlive the credential that created it.
    const { expiresMs = Number.POSITIVE_INFINITY } = request.principal
    const ttlMs = Math.min(request.body.ttl_ms, expiresMs - environment.wallMs())
    const credentialId = webhooks.port.credentialIdOf(request)
    const command = {
      kind: 'create-link',
      link: { id, template, eventTypes, owner, credentialId },
      ttlMs,
    } as const
    const [link] = await webhooks.changeLinks(command, request)
    return jsonResponse(201, { ...linkJson(link!), url: `${portalUrl}/#token=${token}` })
  },
})

const listPortalLinks = defineRoute('GET', '/v1/tenants/:tenant/portal-links', {
  ...tenantAccess('describe'),
  responseSchemas: { 200: PORTAL_LINKS_SCHEMA },
  async handle({ parameters }, webhooks: WebhookFacade) {
    return jsonResponse(200, { links: (await webhooks.links(parameters.tenant)).map(linkJson) })
  },
})

const revokePortalLinks = defineRoute('DELETE', '/v1/tenants/:tenant/portal-links', {
  ...tenantAccess('alter'),
  responseSchemas: { 200: PORTAL_LINKS_SCHEMA },
  async handle(request, webhooks: WebhookFacade) {
    const links = await webhooks.changeLinks(
      { kind: 'revoke-links', tenant: request.parameters.tenant },
      request,
    )
    return jsonResponse(200, { links: links.map(linkJson) })
  },
})

const revokePortalLink = defineRoute('DELETE', '/v1/tenants/:tenant/portal-links/:link', {
  ...tenantAccess('alter'),
  parameters: LINK_PARAMETERS,
  responseSchemas: { 200: PORTAL_LINK_SCHEMA },
  async handle(request, webhooks: WebhookFacade) {
    const { tenant, link: linkId } = request.parameters
    const [link] = await webhooks.changeLinks({ kind: 'revoke-links', tenant, linkId }, request)
    return link === undefined
      ? webhookProblem('link-not-found', `tenant ${tenant} has no valid portal link with the ID ${linkId}`)
      : jsonResponse(200, linkJson(link))
  },
})

function linkJson({ id, template, expiresMs, owner }: PortalLink) {
  return {
    id,
    tenant: template.tenant,
    expires_at: new Date(expiresMs).toISOString(),
    ...ownershipFields(owner),
  }
}

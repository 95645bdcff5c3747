import { ProblemError } from '../../../endpoint/http-problem.ts'
import type { HttpRequest, HttpResponse } from '../../../endpoint/http-route.ts'
import type { Authenticator, Principal } from '../../../model/security/access-control.ts'
import { badRequest, stateOf, WebhookError } from '../http/problems.ts'
import type { WebhookFacade } from '../http/webhook-facade.ts'
import type { PortalLink, WebhookState } from '../state/commands.ts'
import { parseLinkToken } from './link-token.ts'
import { TenantQuotas } from './tenant-quotas.ts'

const UNAVAILABLE = 'the endpoint is unavailable at the moment: try again later, or contact support'
/** Replaces the error messages that are written for operators, and can name topics, users and broker options. */
const TENANT_MESSAGES: Partial<Record<WebhookError['type'], string>> = {
  'not-found': 'this endpoint does not exist',
  'not-ready': 'the service is unavailable at the moment: try again',
  'owner-denied': UNAVAILABLE,
  'secrets-unavailable': UNAVAILABLE,
  'too-many-webhooks': 'the service has no capacity for this change at the moment: contact support',
  'too-many-replays': 'too many messages are being sent again: wait for them, or select a shorter time range',
  'precondition-failed': 'the endpoint was changed by another request: try again',
}

/**
 * The only form of Idempotency-Key that the portal accepts: one slot, so that a tenant cannot fill the store of
 * responses. The sequence number is a server's time in milliseconds.
 */
const PORTAL_KEY = /^millrace-slot:portal:(\d{1,15})$/
/** A sequence number in the future blocks the tenant's changes until then. */
const CLOCK_SKEW_MS_MAX = 60_000

/** The operations that a portal link performs on a webhook. */
const LINK_OPERATIONS = ['describe', 'read', 'write', 'alter', 'delete'] as const

/** The webhooks that the holder of a portal link may see and change, during one request. */
export class TenantSession {
  readonly webhooks: WebhookFacade
  readonly link: PortalLink
  readonly quotas: TenantQuotas
  /** Throws if the link is no longer valid. Call it before a change that follows a long wait. */
  readonly recheck: () => Promise<unknown>

  constructor(
    webhooks: WebhookFacade,
    link: PortalLink,
    quotas: TenantQuotas,
    recheck: TenantSession['recheck'],
  ) {
    this.quotas = quotas
    this.webhooks = webhooks
    this.link = link
    this.recheck = recheck
  }

  /** The field that restricts a command to the tenant's webhooks. */
  get scope(): { readonly asTenant: string } {
    return { asTenant: this.link.template.tenant }
  }

  /** Runs work that reads the attempt log, within the tenant's quota. */
  search<Result>(run: () => Promise<Result>): Promise<Result> {
    return this.quotas.search(this.link.template.tenant, run)
  }

  /** Returns the webhooks that the link grants access to. */
  async list(request: HttpRequest): Promise<readonly WebhookState[]> {
    const states = await this.webhooks.listTenant(this.link.template.tenant, request)
    return states.filter((state) => this.#isGranted(state))
  }

  /** Returns one of the tenant's webhooks. Throws the same error for another tenant's as for a missing one. */
  async get(id: string): Promise<WebhookState> {
    const state = stateOf(await this.webhooks.get(id))
    return this.#isGranted(state) ? state : stateOf({ kind: 'unknown' })
  }

  /** Returns whether a deny rule for the link's owner excludes a webhook, which need not exist, from the link. */
  isDenied(name: string): boolean {
    const { owner, template } = this.link
    const { port } = this.webhooks
    return (
      port.hasDenyRule(owner, { operation: 'read', type: 'tenant', name: template.tenant }) ||
      LINK_OPERATIONS.some((operation) => port.hasDenyRule(owner, { operation, type: 'webhook', name }))
    )
  }

  /** The link's owner may read only the link's topics, so it cannot grant access to a webhook on others. */
  #isGranted({ webhook: { id, definition } }: WebhookState): boolean {
    const { tenant, topics } = this.link.template
    return (
      definition.tenant === tenant &&
      definition.topics.every((topic) => topics.includes(topic)) &&
      !this.isDenied(id)
    )
  }
}

/** Authenticates portal requests by their link token, and limits each tenant's changes. */
export class PortalAccess implements Authenticator {
  readonly #webhooks: WebhookFacade
  #quotas: TenantQuotas | null = null

  constructor(webhooks: WebhookFacade) {
    this.#webhooks = webhooks
  }

  async verifyPassword(): Promise<null> {
    return null
  }

  async verifyToken(token: string): Promise<Principal | null> {
    const link = await this.#findLink(token).catch(rethrowForTenant)
    return link && { name: `tenant:${link.template.tenant}`, scope: null }
  }

  async #findLink(token: string): Promise<PortalLink | null> {
    const parsed = parseLinkToken(token)
    return parsed && ((await this.#webhooks.links(parsed.tenant, parsed.linkId))[0] ?? null)
  }

  /** Runs a handler for the tenant of a request. The link is looked up again, because the body may have been slow. */
  async serve(
    request: HttpRequest,
    isChange: boolean,
    handle: (session: TenantSession) => HttpResponse | Promise<HttpResponse>,
  ): Promise<HttpResponse> {
    const token = request.headers?.['authorization']?.split(' ').at(-1) ?? ''
    const requireLink = async (): Promise<PortalLink> => {
      const link = await this.#findLink(token)
      if (link === null) throw new WebhookError('link-expired', 'this link has expired or was revoked')
      return link
    }
    try {
      const link = await requireLink()
      const { environment } = this.#webhooks.components
      const key = request.idempotency?.key
      if (
        key !== undefined &&
        !(Number(PORTAL_KEY.exec(key)?.[1]) <= environment.wallMs() + CLOCK_SKEW_MS_MAX)
      )
        throw badRequest(
          'the Idempotency-Key must be millrace-slot:portal: and the current time in milliseconds',
        )
      this.#quotas ??= new TenantQuotas(environment)
      if (isChange) this.#quotas.spend(link.template.tenant, 'changes', 1)
      return await handle(new TenantSession(this.#webhooks, link, this.#quotas, requireLink))
    } catch (error) {
      return rethrowForTenant(error)
    }
  }
}

function rethrowForTenant(error: unknown): never {
  if (error instanceof ProblemError && error.response.status === 503)
    throw new WebhookError('not-ready', TENANT_MESSAGES['not-ready']!)
  if (!(error instanceof WebhookError)) throw error
  // One message for all, so that a tenant cannot test which internal host names exist.
  const isBlockedUrl =
    /^(?:webhook URL blocked|the webhook URL must start|the webhook host \S+ does not resolve)/.test(
      error.detail,
    )
  const detail = isBlockedUrl
    ? 'the URL must use HTTPS, port 443 and a host that has a public address'
    : TENANT_MESSAGES[error.type]
  throw new WebhookError(error.type, detail ?? error.detail)
}

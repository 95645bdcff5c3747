import { textBytes } from '../../../base/byte-account.ts'
import type { MemoryPool } from '../../../base/memory-pool.ts'
import {
  replyWith,
  type ServiceContext,
  type ServiceDecision,
} from '../../../state-machine/service/service-machine.ts'
import { StateMap } from '../../../state-machine/state-map.ts'
import { webhookOwnerPermissions } from '../permissions.ts'
import type { PortalLink, PortalLinkCommand, WebhookEvent, WebhookReply } from './commands.ts'
import { isSpareMemory } from './spare-memory.ts'

/** A new link beyond this number replaces the tenant's oldest link. */
const TENANT_LINKS_MAX = 100
/** The maximum number of expired links that one command removes. */
const REMOVALS_MAX = 1_000
/** A link that was created further in the future than this came from a wrong clock, and is invalid. */
const CLOCK_SKEW_MS_MAX = 60_000
/** The estimated memory use of a link, excluding strings. */
const OVERHEAD_BYTES = 600

/** The portal links of the tenants whose names select one partition. Creating a link removes expired ones. */
export class PortalLinks {
  readonly #links = new StateMap<string, PortalLink>()
  readonly #memory: MemoryPool
  readonly #timeline: number

  /** @param timeline See `MachineFactory`. The links of other timelines count as expired. */
  constructor(memory: MemoryPool, timeline: number) {
    this.#timeline = timeline
    this.#memory = memory
  }

  get size(): number {
    return this.#links.size
  }

  /** Returns a tenant's unexpired links, oldest first. With `linkId`, returns that link only if it may be used now. */
  find(tenant: string, linkId: string | undefined, context: ServiceContext): PortalLink[] {
    return this.#select(tenant, linkId).filter(
      (link) =>
        !this.#isExpired(link, context.wallMs) && (linkId === undefined || isAuthorized(link, context)),
    )
  }

  #isExpired({ createdMs, expiresMs, timeline }: PortalLink, nowMs: number): boolean {
    return timeline !== this.#timeline || nowMs >= expiresMs || nowMs < createdMs - CLOCK_SKEW_MS_MAX
  }

  #select(tenant: string, linkId: string | undefined): PortalLink[] {
    const isMatch = (link: PortalLink | undefined): link is PortalLink => link?.template.tenant === tenant
    if (linkId !== undefined) return [this.#links.get(linkId)].filter(isMatch)
    return this.#filter(isMatch).sort((a, b) => a.createdMs - b.createdMs)
  }

  #filter(isMatch: (link: PortalLink) => boolean): PortalLink[] {
    const links: PortalLink[] = []
    for (const [, link] of this.#links.entries()) if (isMatch(link)) links.push(link)
    return links
  }

  decide(
    command: PortalLinkCommand,
    requestId: number,
    context: ServiceContext,
  ): ServiceDecision<never, WebhookEvent, WebhookReply> {
    const { wallMs } = context
    if (command.kind === 'revoke-links') {
      const links = this.#select(command.tenant, command.linkId)
      const valid = links.filter((link) => !this.#isExpired(link, wallMs))
      return replyWith(requestId, { kind: 'links', links: valid }, links.map(removalOf))
    }
    const link = {
      ...command.link,
      createdMs: wallMs,
      expiresMs: wallMs + command.ttlMs,
      timeline: this.#timeline,
    }
    const expired = this.#filter((stored) => this.#isExpired(stored, wallMs)).slice(0, REMOVALS_MAX)
    const replaced = this.#replacedBy(link, context)
    return {
      events: [...expired, ...replaced].map(removalOf),
      // The removals free memory for the new link.
      next: () => {
        const limit = this.#memory.of(link.owner?.name).rejection(bytesOf(link))
        if (limit !== null) return replyWith(requestId, { kind: 'too-many', limit })
        return replyWith(requestId, { kind: 'links', links: [link] }, [{ kind: 'link', link }])
      },
    }
  }

  /** Returns a tenant's oldest links that must end, because it would have too many or they would use too much memory. */
  #replacedBy(link: PortalLink, context: ServiceContext): readonly PortalLink[] {
    const older = this.find(link.template.tenant, undefined, context)
    const account = this.#memory.of(link.owner?.name)
    let bytes = bytesOf(link)
    for (let keptCount = 0; older.length > 0 && keptCount < TENANT_LINKS_MAX - 1; keptCount++) {
      bytes += bytesOf(older.at(-1)!)
      if (keptCount > 0 && !isSpareMemory(account, bytes)) break
      older.pop()
    }
    return older
  }

  add(link: PortalLink): void {
    this.remove(link.id)
    this.#links.set(link.id, link)
    this.#memory.of(link.owner?.name).add(bytesOf(link))
  }

  remove(id: string): void {
    const link = this.#links.get(id)
    if (link === undefined) return
    this.#links.delete(id)
    this.#memory.of(link.owner?.name).add(-bytesOf(link))
  }

  *checkpoint(): Generator<WebhookEvent, void, undefined> {
    for (const [, link] of this.#links.checkpointEntries()) yield { kind: 'link', link }
  }
}

function isAuthorized({ owner, credentialId, template }: PortalLink, context: ServiceContext): boolean {
  const isRevoked = credentialId && !context.clientAccess?.hasCredential(owner!.name, credentialId)
  return !isRevoked && context.denialOf(owner, template, webhookOwnerPermissions) === null
}

function removalOf({ id }: PortalLink): WebhookEvent {
  return { kind: 'link-removed', id }
}

function bytesOf(link: PortalLink): number {
  return OVERHEAD_BYTES + 32 * link.eventTypes.length + textBytes(JSON.stringify(link))
}

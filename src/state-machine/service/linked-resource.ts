import type { PeerSchema } from '../../base/peer-schemas.ts'
import type { LinkedService } from '../../model/broker/link.ts'

/** Declares in a service's manifest that a link can share the service's resources with another cluster. */
export interface LinkCapability {
  /** The field of `LinkServices` that lists the resources. */
  readonly field: LinkedService
  /**
   * Set if the other cluster replaces this one as the resource's owner. Every broker then syncs it, and only
   * one link can name it. Otherwise, only the leader of the partition that owns its name syncs it.
   */
  readonly isDelegated?: true
}

/** An HTTP POST to a route of `defineLinkRoute` in another cluster. */
export interface LinkRequest<Response> {
  readonly path: string
  readonly body: object
  /** Validates the response, which is untrusted. */
  readonly schema: PeerSchema<Response>
  readonly timeoutMs: number
  readonly idempotencyKey?: string | undefined
}

/** Why a request to another cluster failed. `status` is set if the other cluster rejected it. */
export interface LinkFailure {
  readonly failure: string
  readonly status?: number
}

/**
 * A counter namespace or rate limit domain that a link shares with another cluster. The object stays the same
 * while the link names the resource, also if the link is paused or gets other addresses.
 */
export interface LinkedResource {
  readonly link: string
  readonly name: string
  /** The user to whom local changes are charged: the link's owner. */
  readonly user: string
  /** Fires when the link no longer names the resource, or the broker stops. */
  readonly closed: AbortSignal
  /**
   * Sends a request, and never rejects. Fails at once if the link is paused or its owner lacks a permission. A
   * request that the other cluster may have received is not repeated.
   */
  post<Response>(request: LinkRequest<Response>): Promise<{ readonly body: Response } | LinkFailure>
  /** Records the result of a sync for the link's status and metrics. Null means success. */
  report(error: string | null): void
}

/** The work of a service for the resources that links share. */
export interface LinkHandler {
  /** Called every 250 ms for each resource, but not while the previous call for it is running. */
  sync(resource: LinkedResource): Promise<void>
  /** Tests a resource before its link is saved, without changing local state. Resolves to an error or null. */
  probe(resource: LinkedResource): Promise<string | null>
}

/** A service's view of the links of this cluster. */
export interface ServiceLinks {
  /** The resources that another cluster owns, by name. See `LinkCapability.isDelegated`. */
  readonly delegated: ReadonlyMap<string, LinkedResource>
  /** Returns the IDs of the clusters from which this one was restored, oldest first, and then its own. */
  lineage(): readonly string[]
}

export const NO_LINKS: ServiceLinks = { delegated: new Map(), lineage: () => [] }

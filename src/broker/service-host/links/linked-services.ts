import { AssertionError } from '../../../base/assert.ts'
import { getOrCreate } from '../../../base/collections.ts'
import type { DescriptorBudget } from '../../../base/descriptor-budget.ts'
import type { Environment } from '../../../base/environment.ts'
import { IpNetwork } from '../../../base/ip-network.ts'
import { errorFields, type Logger } from '../../../base/logger.ts'
import { PeriodicTask, withTimeout } from '../../../base/timing.ts'
import { DirectHttpSender } from '../../../egress/direct-http-sender.ts'
import { createSystemDnsLookup } from '../../../egress/system-dns-lookup.ts'
import {
  type Link,
  type LinkedService,
  type LinkServiceStatus,
  linkServicePermissions,
} from '../../../model/broker/link.ts'
import { ANONYMOUS } from '../../../model/security/access-control.ts'
import type { Keyring } from '../../../model/security/keyring.ts'
import type { BuiltInService, RunningService } from '../../../state-machine/service/define-service.ts'
import type {
  LinkedResource,
  LinkFailure,
  LinkRequest,
} from '../../../state-machine/service/linked-resource.ts'
import type { OwnerAuthorizer } from '../../auth/owner-authorizer.ts'
import type { StateMachineTopic } from '../../cluster/state-machine-topic.ts'
import { serviceTopic } from '../../metadata/internal-topics.ts'
import { linkOf } from '../../metadata/links.ts'
import type { MetadataNode } from '../../metadata/metadata-node.ts'
import type { PartitionLeaderQuery } from '../partition-leader-query.ts'
import { LinkHttpClient } from './link-http-client.ts'

const SYNC_INTERVAL_MS = 250
const STATUS_TIMEOUT_MS = 2_000

/** A running service whose manifest has `linked`. */
export interface LinkableService {
  readonly service: BuiltInService
  readonly host: RunningService
  readonly topic: StateMachineTopic
  /** The contents of the service's `ServiceLinks.delegated`. */
  readonly delegated: Map<string, LinkedResource>
}

interface Dependencies {
  readonly metadata: MetadataNode
  readonly owners: OwnerAuthorizer
  readonly keyring: Keyring
  readonly environment: Environment
  readonly logger: Logger
  readonly descriptors?: DescriptorBudget | undefined
  readonly services: readonly LinkableService[]
  /** Calls `localStatus` on the leader of a partition. */
  readonly queryStatus: PartitionLeaderQuery<string, readonly LinkServiceStatus[]>
}

/** Runs the built-in services' work for the links that have `services`. */
export class LinkedServices {
  readonly #dependencies: Dependencies
  readonly #sender: DirectHttpSender
  #resources = new Map<string, Resource>()

  constructor(dependencies: Dependencies) {
    const { environment, descriptors } = dependencies
    this.#dependencies = dependencies
    // Only an administrator can save a link, so it may use private addresses, as its Kafka connections do.
    this.#sender = new DirectHttpSender({
      environment,
      descriptors,
      allowed: [new IpNetwork('0.0.0.0/0'), new IpNetwork('::/0')],
      listeners: { ports: () => [], addresses: () => [] },
      started: Promise.resolve(),
      lookup: createSystemDnsLookup(),
    })
  }

  /** Starts, updates and stops the resources to match the links in the metadata. */
  refresh(): void {
    const { metadata, services } = this.#dependencies
    const previous = this.#resources
    this.#resources = new Map()
    for (const { delegated } of services) delegated.clear()
    for (const linkName of [...metadata.image.links.keys()].sort())
      for (const created of this.#resourcesOf(linkOf(metadata.image, linkName))) {
        const { client, linkable, name, field } = created
        const key = JSON.stringify([linkName, client.link.sourceClusterId, field, name])
        if (this.#resources.has(key)) continue
        const resource = previous.get(key) ?? created
        resource.client = client
        resource.task.start()
        this.#resources.set(key, resource)
        if (resource.isDelegated && !linkable.delegated.has(name)) linkable.delegated.set(name, resource)
      }
    for (const [key, resource] of previous) if (!this.#resources.has(key)) resource.close()
  }

  #resourcesOf(link: Link | null): readonly Resource[] {
    if (link?.services === undefined) return []
    const client = new LinkHttpClient(
      link,
      this.#sender,
      this.#dependencies.keyring,
      this.#dependencies.environment,
    )
    return this.#dependencies.services.flatMap((linkable) =>
      link.services![linkable.service.linked!.field].map(
        (name) => new Resource(client, linkable, name, this.#dependencies),
      ),
    )
  }

  /** Tests the resources of a link that is about to be saved. Resolves to the first error, or to null. */
  async probe(link: Link): Promise<string | null> {
    const errors = this.#resourcesOf({ ...link, isPaused: false }).map(async (resource) => {
      const { links } = await resource.linkable.service.load()
      const error = await links!.probe(resource)
      return error && `cannot share the ${resource.field} of ${resource.name}: ${error}`
    })
    return (await Promise.all(errors)).find((error) => error !== null) ?? null
  }

  /** Returns the status of the resources that this broker syncs, for one link or for all. */
  localStatus(link?: string): readonly LinkServiceStatus[] {
    const resources = [...this.#resources.values()]
    return resources
      .filter((one) => one.isSyncedHere && (link ?? one.link) === one.link)
      .map((one) => one.status)
  }

  /** Resolves to the status of each resource of a link, as the leader of the resource's partition reports it. */
  status(link: string): Promise<readonly LinkServiceStatus[]> {
    const { metadata, environment, queryStatus } = this.#dependencies
    const replies = new Map<string, ReturnType<typeof queryStatus>>()
    const statusOf = async ({ linkable: { service }, field, name, status }: Resource) => {
      const topicId = metadata.image.topics.get(serviceTopic(service.name))?.id
      if (topicId === undefined) return status
      const partition = service.port.partitionOf(name)
      const reply = await getOrCreate(replies, `${field} ${partition}`, () =>
        withTimeout(environment, STATUS_TIMEOUT_MS, queryStatus({ topicId, partition }, link), null),
      )
      const found = reply?.find((other) => other.service === field && other.name === name)
      return found ?? { ...status, ageMs: null, error: 'the broker that syncs it did not respond' }
    }
    return Promise.all([...this.#resources.values()].filter((one) => one.link === link).map(statusOf))
  }

  close(): Promise<void> {
    for (const resource of this.#resources.values()) resource.close()
    return this.#sender.close()
  }
}

class Resource implements LinkedResource {
  client: LinkHttpClient
  readonly linkable: LinkableService
  readonly link: string
  readonly name: string
  readonly field: LinkedService
  readonly isDelegated: boolean
  readonly task: PeriodicTask
  readonly #dependencies: Dependencies
  readonly #abort = new AbortController()
  readonly closed = this.#abort.signal
  #syncedMs: number | null = null
  #error: string | null = null

  constructor(client: LinkHttpClient, linkable: LinkableService, name: string, dependencies: Dependencies) {
    this.client = client
    this.linkable = linkable
    this.link = client.link.name
    this.name = name
    this.field = linkable.service.linked!.field
    this.isDelegated = linkable.service.linked!.isDelegated === true
    this.#dependencies = dependencies
    this.task = new PeriodicTask(dependencies.environment, SYNC_INTERVAL_MS, () => this.#sync())
  }

  get user(): string {
    return (this.client.link.owner ?? ANONYMOUS).name
  }

  get isSyncedHere(): boolean {
    return this.isDelegated || this.linkable.host.port.isLeaderFor(this.name)
  }

  get #isPaused(): boolean {
    return this.client.link.isPaused && this.client.link.pausedByRestore !== true
  }

  get status(): LinkServiceStatus {
    const { link, field: service, name } = this
    const nowMs = this.#dependencies.environment.monotonicMs()
    const ageMs = this.#syncedMs === null ? null : Math.round(nowMs - this.#syncedMs)
    return { link, service, name, isPaused: this.#isPaused, ageMs, error: this.#obstacle() ?? this.#error }
  }

  /** Returns why the resource must not use its link now, or null. */
  #obstacle(): string | null {
    if (this.closed.aborted) return 'the link was removed'
    if (this.#isPaused) return 'the link is paused'
    const other = this.linkable.delegated.get(this.name)?.link ?? this.link
    if (other !== this.link) return `link ${other} already names its home cluster`
    return this.#dependencies.owners.denialOf(this.client.link.owner, this, permissionsOf)
  }

  async post<Response>(request: LinkRequest<Response>): Promise<{ readonly body: Response } | LinkFailure> {
    const before = this.#obstacle()
    if (before !== null) return { failure: before }
    const result = await this.client.post(request)
    const after = this.#obstacle()
    return after === null ? result : { failure: after }
  }

  report(error: string | null): void {
    const { environment, logger } = this.#dependencies
    if (this.closed.aborted) return
    const fields = { link: this.link, service: this.field, name: this.name }
    if (error === null) this.#syncedMs = environment.monotonicMs()
    if (error === null && this.#error !== null) logger.info('link resumed syncing a service', fields)
    if (error !== null && this.#error === null)
      logger.warn('link stopped syncing a service', { ...fields, error })
    this.#error = error
  }

  async #sync(): Promise<void> {
    const { service, topic, delegated } = this.linkable
    try {
      // This creates the service's topic, which loads the service on every broker.
      if (topic.partitionCount() === null && !(await topic.ensure()))
        return this.report(`the ${service.name} service has not started yet`)
      const { links } = await service.load()
      if (!this.isSyncedHere) this.#syncedMs = this.#error = null
      else if ((delegated.get(this.name) ?? this) === this && !this.closed.aborted) await links!.sync(this)
    } catch (error) {
      if (error instanceof AssertionError) throw error
      if (this.#error === null)
        this.#dependencies.logger.error('failed to sync a service', errorFields(error))
      this.report('the sync failed with an unexpected error; see the log')
    }
  }

  close(): void {
    this.task.close()
    this.#abort.abort()
  }
}

function permissionsOf({ field, name }: Resource) {
  return linkServicePermissions({ [field]: [name] })
}

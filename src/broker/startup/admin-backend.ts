import { ByteBudget } from '../../base/byte-budget.ts'
import type { Environment } from '../../base/environment.ts'
import type { AdminBackend, LocalGroups } from '../../gateway/admin/admin-backend.ts'
import type { Placement } from '../../kafka-client/reassignment/partition-placement.ts'
import type { ActivityQuery, BrokerActivity } from '../../model/broker/broker-activity.ts'
import {
  coversService,
  METERED_SERVICES,
  type MeteredService,
  type OptionalFeature,
} from '../../model/broker/service-traffic.ts'
import type { Authorizer, Caller } from '../../model/security/access-control.ts'
import type { AdvertisedApi } from '../../protocol/api.ts'
import { memberEntryName } from '../../security/acl/role-entries.ts'
import { aclFilterForPrincipal } from '../../security/acl/role-store.ts'
import { AuditedAuthorizer } from '../../security/audit/audited-authorizer.ts'
import type { AdminPorts } from '../api/admin/handler-dependencies.ts'
import { partitionLeaderOf, replicaStatesOf } from '../api/admin/reachable-brokers.ts'
import { ACTIVITY_REQUEST, BROKER_ACTIVITY } from '../cluster/activity-schema.ts'
import { localLogBounds } from '../cluster/log-ranges.ts'
import type { Group } from '../coordinator/groups/group.ts'
import { dispatchAs } from '../envelope/dispatch-as.ts'
import { EnvelopeReceiver, forwardEnvelope } from '../envelope/envelope-transfer.ts'
import { hasErasures } from '../erasure/stored-erasure.ts'
import { OFFSETS_TOPIC, serviceTopic } from '../metadata/internal-topics.ts'
import { listClients } from '../metrics/connected-clients.ts'
import { committedProgress } from '../metrics/group-lag.ts'
import { RateMeter } from '../metrics/rate-meter.ts'
import { readEmptyServices, SERVICE_SOURCES } from '../metrics/service-traffic.ts'
import type { KafkaListener } from '../net/kafka-listener.ts'
import type { RequestDispatcher } from '../net/request-dispatcher.ts'
import type { BrokerComponents, ResolvedSettings, ServingComponents } from './broker-components.ts'
import { createBrokerDispatcher } from './broker-dispatcher.ts'

/** The components that exist once the Kafka listeners are open. */
export type AdminComponents = BrokerComponents & Pick<ServingComponents, 'dispatcher' | 'listeners'>

const ACTIVITY_TIMEOUT_MS = 2_000
const READING_BYTES_MAX = 32 * 1024 * 1024

const SCOPE_AUTHORIZER: Authorizer = {
  allows: ({ principal }, ...permission) => principal.scope?.includes(...permission) ?? true,
  allowsAny: ({ principal }, ...permission) => principal.scope?.includesAny(...permission) ?? true,
}

/** Connects the admin API to the broker's components. */
export class BrokerAdminBackend implements AdminBackend {
  readonly nodeId: number
  readonly environment: Environment
  readonly apiKeys: readonly AdvertisedApi[]
  readonly acceptsAnonymous: boolean
  readonly placementsOf: AdminBackend['placementsOf']
  readonly receiver: EnvelopeReceiver
  readonly #settings: ResolvedSettings
  readonly #components: AdminComponents
  readonly #listeners: readonly KafkaListener[]
  readonly #rates: RateMeter
  readonly #reading = new ByteBudget(READING_BYTES_MAX)
  #scopeDispatcher: RequestDispatcher | undefined

  constructor(settings: ResolvedSettings, components: AdminComponents, listeners: readonly KafkaListener[]) {
    const { options, environment } = settings
    this.#settings = settings
    this.#components = components
    this.#listeners = listeners
    this.nodeId = components.registry.nodeId
    this.environment = environment
    this.apiKeys = components.dispatcher.served.advertised
    this.acceptsAnonymous = options.listeners.some(({ name }) => !options.requiresAuthentication(name))
    const ports = { metadata: components.metadata, partitions: components.localTopics }
    this.placementsOf = (topics) => readPlacements(ports, topics)
    this.#rates = new RateMeter(
      environment,
      components.registry,
      components.dispatcher.counters,
      components.services,
    )
    this.receiver = new EnvelopeReceiver(environment, (...envelope) => this.send(this.nodeId, ...envelope))
  }

  get topics(): AdminBackend['topics'] {
    return this.#components.metadata.image.topics
  }

  get users(): AdminBackend['users'] {
    return this.#components.security.tables.entries('user')
  }

  localGroups(): LocalGroups {
    return readLocalGroups(this.#components)
  }

  rolesOf(user: string): string[] {
    return [
      ...(this.#components.security.tables.entries('role').get(memberEntryName(user))?.keys() ?? []),
    ].sort()
  }

  async hasAcls(principal: string): Promise<boolean> {
    return (await this.#components.security.acls?.page(aclFilterForPrincipal(principal), '', 1))?.length === 1
  }

  send(nodeId: number, caller: Caller, request: Buffer, aborted: AbortSignal): Promise<Buffer> {
    const { member, metadata, listeners } = this.#components
    // The HTTP server outlives the components that handle Kafka requests.
    if (this.#listeners[0]?.isClosing) return Promise.reject(new Error('the broker is shutting down'))
    if (member !== null && nodeId !== this.nodeId)
      return forwardEnvelope(member.peers, nodeId, caller, request, aborted)
    const listenerName = this.#settings.options.listeners[0]!.name
    const localHost = metadata.image.brokers.get(nodeId)?.endpoints[0]?.host ?? 'localhost'
    const target = {
      dispatcher: this.#dispatcherFor(caller),
      environment: this.environment,
      address: { listenerName, localHost, localPort: listeners[0]?.port ?? 0 },
      reading: this.#reading,
      budget: this.#listeners[0]?.budget,
    }
    if (target.dispatcher === this.#components.dispatcher) this.#rates.excludedRequestCount++
    return dispatchAs(target, caller, request, aborted)
  }

  recordChange({ principal, clientHost }: Caller, api: string, names: readonly string[]): void {
    this.#components.security.audit?.recordChange({ principal, clientHost, listenerName: 'HTTP' }, api, names)
  }

  async activity(query: ActivityQuery): Promise<ReadonlyMap<number, BrokerActivity | null>> {
    const { member, metadata } = this.#components
    const activityOf = async (id: number) => {
      if (id === this.nodeId) return this.localActivity(query)
      const reply = await member?.peers
        .request(id, ACTIVITY_REQUEST, query, ACTIVITY_TIMEOUT_MS, ACTIVITY_REQUEST)
        .catch(() => null)
      return BROKER_ACTIVITY(reply) ? reply : null
    }
    const ids = [...new Set([this.nodeId, ...metadata.image.brokers.keys()])].sort((a, b) => a - b)
    return new Map(await Promise.all(ids.map(async (id) => [id, await activityOf(id)] as const)))
  }

  partitionCountOf(service: MeteredService): number {
    const { topics } = this.#components.metadata.image
    return topics.get(serviceTopic(SERVICE_SOURCES[service].host))?.partitions.length ?? 0
  }

  async unusedFeatures(): Promise<OptionalFeature[]> {
    const empty = [...(await this.activity('usage')).values()].flatMap((reply) => reply?.emptyServices ?? [])
    // The metadata of an isolated broker may be out of date.
    if (this.#settings.isolation.isIsolated) return []
    const unused: OptionalFeature[] = METERED_SERVICES.filter((name) =>
      coversService(
        empty.filter(({ service }) => service === name),
        this.partitionCountOf(name),
      ),
    )
    const { image } = this.#components.metadata
    if ([...image.topics.values()].every(({ internal }) => internal)) unused.push('topics')
    if (!image.topics.has(OFFSETS_TOPIC)) unused.push('groups')
    if (!image.topics.has(serviceTopic('delayed'))) unused.push('delayed')
    if (image.links.size === 0) unused.push('links')
    if (!hasErasures(image)) unused.push('erasures')
    return unused
  }

  async localActivity(query: ActivityQuery): Promise<BrokerActivity> {
    if (query === 'rates') return { rates: await this.#rates.measure() }
    if (query === 'usage') return { emptyServices: readEmptyServices(this.#components.services) }
    return { clients: await listClients(this.environment, this.nodeId, this.#listeners, query) }
  }

  /**
   * Returns the Kafka request dispatcher for an admin API caller. If the broker has no authorizer, a scoped
   * API key gets a separate dispatcher that still enforces its scope.
   */
  #dispatcherFor({ principal }: Caller): RequestDispatcher {
    const { dispatcher, security } = this.#components
    if (security.authorizer !== null || principal.scope === null) return dispatcher
    this.#scopeDispatcher ??= createBrokerDispatcher(
      this.#settings,
      this.#components,
      false,
      new AuditedAuthorizer(SCOPE_AUTHORIZER, security.counters, security.audit, true),
    )
    return this.#scopeDispatcher
  }
}

/** Yields the partitions of topics as DescribeTopicPartitions reports them. */
function* readPlacements(
  ports: Pick<AdminPorts, 'metadata' | 'partitions'>,
  names: Iterable<string>,
): Iterable<Placement> {
  for (const name of names) {
    const topic = ports.metadata.image.topics.get(name)
    if (topic === undefined) continue
    for (const partition of topic.partitions) {
      const { replicaNodes, isrNodes, offlineReplicas } = replicaStatesOf(ports, topic, partition)
      yield {
        topic: name,
        partition: partition.index,
        internal: topic.internal,
        leaderId: partitionLeaderOf(ports, topic, partition).leaderId,
        replicas: replicaNodes,
        inSync: isrNodes,
        offline: offlineReplicas,
      }
    }
  }
}

/** Returns a view of the group coordinator's memory. */
function readLocalGroups(components: BrokerComponents): LocalGroups {
  const { coordinator, registry } = components
  return {
    isComplete: [...coordinator.host.rejections()].every((rejection) => rejection === null),
    *[Symbol.iterator]() {
      for (const group of coordinator.groups())
        yield {
          groupId: group.id,
          type: group.type,
          state: group.reportedState,
          nodeId: registry.nodeId,
          readLags: () => readLags(components, group),
        }
    },
  }
}

function readLags({ registry, metadata }: BrokerComponents, group: Group) {
  // Share state and the logs of other leaders are read with Kafka requests.
  if (group.type === 'share') return null
  const boundsOf = localLogBounds(registry)
  const { topics, lagIn } = committedProgress(group, metadata.image)
  const lags: { topic: string; lag: number }[] = []
  for (const topic of topics)
    for (const { index } of topic.partitions) {
      const lag = lagIn(topic, index, boundsOf(topic.id, index))
      if (lag === null) return null
      lags.push({ topic: topic.name, lag })
    }
  return lags
}

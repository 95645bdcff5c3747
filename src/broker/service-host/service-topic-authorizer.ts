import type { Uuid } from '../../base/uuid.ts'
import { defineProblems, ProblemError, permissionDeniedResponse } from '../../endpoint/http-problem.ts'
import type { Owner } from '../../model/security/owner.ts'
import type { Permission } from '../../model/security/permissions.ts'
import { findMissingServicePermission } from '../../model/security/service-permissions.ts'
import type { BuiltInService, ServiceSources } from '../../state-machine/service/define-service.ts'
import {
  type Actor,
  type ClientAccess,
  type DefinitionRequest,
  type DenialOf,
  SERVICE_ACTOR,
  type ServiceAccess,
} from '../../state-machine/service/service-access.ts'
import type { OwnerAuthorizer } from '../auth/owner-authorizer.ts'
import { isInternalTopic } from '../metadata/internal-topics.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { sourceConfigOf } from '../options/service-topic-configs.ts'

type TopicOperation = 'read' | 'write' | 'create'
type SourceDefinition = ReturnType<NonNullable<ServiceSources['definitionOf']>>
type Service = Pick<BuiltInService, 'sources' | 'historyTopic' | 'callsTopics'>

/**
 * The maximum number of topic permissions that a service caches per operation. Topic names come from clients,
 * so the cache needs a bound.
 */
const CACHE_ENTRIES_MAX = 10_000

const problem = defineProblems({
  'fenced-target': { status: 409, title: 'The target topic requires a fencing token' },
})

/**
 * Authorizes a built-in service's access to topics. The service uses its own internal topics as
 * `SERVICE_ACTOR`. It uses all other topics with the permissions of the user who owns the webhook, schedule
 * or other definition.
 */
export class BrokerServiceAccess implements ServiceAccess {
  readonly denialOf: DenialOf
  readonly clientAccess: ClientAccess
  /** The internal topics that the service may use. */
  readonly internalTopics: readonly string[]
  readonly #sources: Service['sources']
  readonly #owners: OwnerAuthorizer
  readonly #metadata: Pick<MetadataNode, 'image'>
  /**
   * Interned single-permission arrays, by operation and topic name. `denialOf` caches its results by object
   * identity.
   */
  readonly #permissions: Readonly<Record<TopicOperation, Map<string, readonly Permission[]>>> = {
    read: new Map(),
    write: new Map(),
    create: new Map(),
  }
  /**
   * Caches the owner and required permissions of each source topic. The key is the topic's metadata image,
   * which is replaced when its configs change.
   */
  readonly #definitions = new WeakMap<object, SourceDefinition>()

  constructor(service: Service, owners: OwnerAuthorizer, metadata: Pick<MetadataNode, 'image'>) {
    const { sources, historyTopic, callsTopics = [] } = service
    this.internalTopics = [sources?.copiesTopic, historyTopic, ...callsTopics].filter(
      (name) => typeof name === 'string',
    )
    this.denialOf = owners.denialOf
    this.clientAccess = owners.clientAccess
    this.#sources = sources
    this.#owners = owners
    this.#metadata = metadata
  }

  get version(): number {
    return this.#owners.version
  }

  authorize(request: DefinitionRequest, permissions: readonly Permission[]): Owner | undefined {
    const hasTopic = (name: string): boolean => this.#metadata.image.topics.has(name)
    const missing = findMissingServicePermission(permissions, hasTopic, request.isAllowed, request.isVisible)
    if (missing !== null) throw new ProblemError(permissionDeniedResponse(request, missing))
    const error = this.#owners.fencedTargetError(permissions)
    if (error !== null) throw new ProblemError(problem('fenced-target', error))
    return this.#owners.ownerOf(request, permissions)
  }

  sourceDenial(topicId: Uuid): string | null {
    const definition = this.#owners.canPause ? this.#definitionOf(topicId) : null
    return definition && this.denialOf(definition.owner, definition.permissions, identity)
  }

  readonly formerSourceDenial = (topicId: Uuid): string | null => {
    const topic = this.#metadata.image.topicsById.get(topicId)
    const isFormer = topic !== undefined && !this.#sources?.reads(topic.name, sourceConfigOf(topic.configs))
    return isFormer ? this.sourceDenial(topicId) : null
  }

  sourceOwner(topicId: Uuid): Owner | undefined {
    return this.#definitionOf(topicId)?.owner
  }

  #definitionOf(topicId: Uuid): SourceDefinition | null {
    const topic = this.#metadata.image.topicsById.get(topicId)
    if (!this.#sources?.definitionOf || topic === undefined || this.internalTopics.includes(topic.name))
      return null
    const cached = this.#definitions.get(topic)
    if (cached !== undefined) return cached
    const { name, configs } = topic
    const { owner, permissions } = this.#sources.definitionOf(name, sourceConfigOf(configs))
    const definition = {
      owner,
      permissions: [{ operation: 'read', type: 'topic', name } as const, ...permissions],
    }
    this.#definitions.set(topic, definition)
    return definition
  }

  mayRead(actor: Actor, topicId: Uuid): boolean {
    const topic = this.#metadata.image.topicsById.get(topicId)
    // The partition's leader may know a topic that this broker does not.
    return topic === undefined ? !this.#owners.isEnforced : this.#allows(actor, 'read', topic.name)
  }

  mayWrite(actor: Actor, topic: string): boolean {
    return this.#allows(actor, 'write', topic)
  }

  mayCreate(actor: Actor, topic: string): boolean {
    return this.#allows(actor, 'create', topic)
  }

  #allows(actor: Actor, operation: TopicOperation, name: string): boolean {
    if (actor === SERVICE_ACTOR) return this.internalTopics.includes(name)
    if (isInternalTopic(name)) return false
    if (!this.#owners.canPause) return true
    const cache = this.#permissions[operation]
    let permissions = cache.get(name)
    if (permissions === undefined) {
      if (cache.size >= CACHE_ENTRIES_MAX) cache.clear()
      permissions = [{ operation, type: 'topic', name }]
      cache.set(name, permissions)
    }
    return this.denialOf(actor, permissions, identity) === null
  }
}

function identity(permissions: readonly Permission[]): readonly Permission[] {
  return permissions
}

import { notAllowed, ProblemError, problemsOf } from '../../base/http-problem.ts'
import type { Owner } from '../../base/owner.ts'
import type { Right } from '../../base/rights.ts'
import { missingRight } from '../../base/service-rights.ts'
import type { Uuid } from '../../base/uuid.ts'
import {
  type Actor,
  type DenialOf,
  type SavingRequest,
  SERVICE,
  type ServiceAccess,
} from '../../machine/system/service-access.ts'
import type { System, SystemSources } from '../../machine/system/system.ts'
import { isInternalTopic } from '../metadata/internal-topics.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { sourceConfigOf } from '../options/topic-config.ts'
import type { Owners } from './owners.ts'

type TopicOperation = 'read' | 'write' | 'create'
type SourceDefinition = ReturnType<SystemSources['definitionOf']>
type Service = Pick<System, 'sources' | 'historyTopic' | 'callsTopic'>

/** The most cached topic permissions of one service. Topic names come from clients, so the cache needs a bound. */
const CACHED_MAX = 10_000

const problem = problemsOf({
  'fenced-target': { status: 409, title: 'The target topic requires a fencing token' },
})

/** The access of one service to topics: its own internal topics as `SERVICE`, and all others as an owner. */
export class BrokerServiceAccess implements ServiceAccess {
  readonly denialOf: DenialOf
  /** The internal topics that the service may use. */
  readonly ownTopics: readonly string[]
  readonly #sources: Service['sources']
  readonly #owners: Owners
  readonly #metadata: Pick<MetadataNode, 'image'>
  /** Gives each single permission an identity, by which `denialOf` caches it. */
  readonly #rights: Readonly<Record<TopicOperation, Map<string, readonly Right[]>>> = {
    read: new Map(),
    write: new Map(),
    create: new Map(),
  }
  /** By topic image, which is replaced when the topic's configs change. */
  readonly #definitions = new WeakMap<object, SourceDefinition>()

  constructor(service: Service, owners: Owners, metadata: Pick<MetadataNode, 'image'>) {
    const { sources, historyTopic, callsTopic } = service
    this.ownTopics = [sources?.copiesTopic, historyTopic, callsTopic].filter(
      (name) => typeof name === 'string',
    )
    this.denialOf = owners.denialOf
    this.#sources = sources
    this.#owners = owners
    this.#metadata = metadata
  }

  get version(): number {
    return this.#owners.version
  }

  authorize(request: SavingRequest, rights: readonly Right[]): Owner | undefined {
    const hasTopic = (name: string): boolean => this.#metadata.image.topics.has(name)
    const missing = missingRight(rights, hasTopic, request.may, request.sees)
    if (missing !== null) throw new ProblemError(notAllowed(request, missing))
    const error = this.#owners.fencedTargetError(rights)
    if (error !== null) throw new ProblemError(problem('fenced-target', error))
    return this.#owners.ownerOf(request, rights)
  }

  sourceDenial(topicId: Uuid): string | null {
    const definition = this.#owners.canPause ? this.#definitionOf(topicId) : null
    return definition && this.denialOf(definition.owner, definition.rights, itself)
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
    if (this.#sources === null || topic === undefined || this.ownTopics.includes(topic.name)) return null
    const cached = this.#definitions.get(topic)
    if (cached !== undefined) return cached
    const { name, configs } = topic
    const { owner, rights } = this.#sources.definitionOf(name, sourceConfigOf(configs))
    const definition = { owner, rights: [{ operation: 'read', type: 'topic', name } as const, ...rights] }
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
    if (actor === SERVICE) return this.ownTopics.includes(name)
    if (isInternalTopic(name)) return false
    if (!this.#owners.canPause) return true
    const known = this.#rights[operation]
    let rights = known.get(name)
    if (rights === undefined) {
      if (known.size >= CACHED_MAX) known.clear()
      rights = [{ operation, type: 'topic', name }]
      known.set(name, rights)
    }
    return this.denialOf(actor, rights, itself) === null
  }
}

function itself(rights: readonly Right[]): readonly Right[] {
  return rights
}

import type { Environment } from '../../base/environment.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { InternalTopic } from '../../machine/internal-topic.ts'
import type { OpenSystem, SystemSources } from '../../machine/system/system.ts'
import type { ConfigAlteration } from '../metadata/metadata-command.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { SOURCE_CONFIG_NAMES, sourceConfigOf } from '../options/topic-config.ts'

/** Long enough for the election of a leader, also in a service topic that was just created. */
const WAIT_MS_MAX = 10_000
const RETRY_MS = 100
const STORED_AT_ONCE = 100

/** A service that reads topics, and its own topic. */
interface SourceService {
  readonly system: OpenSystem
  readonly topic: InternalTopic
  readonly sources: SystemSources
}

/**
 * Registers a topic's partitions with a service before a config such as `delayed.target` is removed. A partition's leader
 * does that too (see `SourceLimits`), but it may acknowledge records and fail before it has. The next leader would then
 * find neither the config nor the registration, and the records would never be read.
 */
export class SourceRemovals {
  readonly #services: SourceService[] = []
  readonly #metadata: MetadataNode
  readonly #environment: Environment

  constructor(metadata: MetadataNode, environment: Environment) {
    this.#metadata = metadata
    this.#environment = environment
  }

  add(service: SourceService): void {
    this.#services.push(service)
  }

  /** Resolves to true when the alterations may be submitted, and to false if the controller or a service is unavailable. */
  async prepare(alterations: readonly ConfigAlteration[]): Promise<boolean> {
    const removals = alterations.filter(touchesSourceConfig)
    if (removals.length === 0) return true
    const endMs = this.#environment.monotonicMs() + WAIT_MS_MAX
    if (!(await this.#retry(endMs, () => this.#metadata.barrier.pass()))) return false
    for (const alteration of removals) {
      const topic = this.#metadata.image.topics.get(alteration.name)
      if (topic === undefined) continue
      const before = sourceConfigOf(topic.configs)
      const after = sourceConfigOf(altered(topic.configs, alteration))
      for (const service of this.#services) {
        const isRemoved =
          service.sources.reads(topic.name, before) && !service.sources.reads(topic.name, after)
        if (isRemoved && !(await this.#retry(endMs, () => this.#register(service, topic.id)))) return false
      }
    }
    return true
  }

  /** The second pass verifies the first, whose writes are conditional. */
  async #register(service: SourceService, topicId: Uuid): Promise<boolean> {
    if (!(await service.topic.ensure())) return false
    return (await this.#storeMissing(service, topicId)) || this.#storeMissing(service, topicId)
  }

  /**
   * Stores an unbounded limit for each partition that lacks one, and resolves to true if none did. A concurrent request
   * may remove the config at any time, and the leader then drains the partitions and would never clear a later limit. So
   * the config is checked after the limits are read, and a limit is stored only if no drain has progressed since that read.
   */
  async #storeMissing({ system, sources }: SourceService, topicId: Uuid): Promise<boolean> {
    const machines = await system.limitsByMachine()
    const registered = new Set<number>()
    for (const { source, untilOffset } of machines.flatMap((machine) => machine?.limits ?? []))
      if (source.topicId === topicId && untilOffset === Number.POSITIVE_INFINITY)
        registered.add(source.partition)
    if (!(await this.#metadata.barrier.pass())) return false
    const current = this.#metadata.image.topicsById.get(topicId)
    if (current === undefined || !sources.reads(current.name, sourceConfigOf(current.configs))) return true
    const missing = current.partitions.filter(({ index }) => !registered.has(index))
    for (let from = 0; from < missing.length; from += STORED_AT_ONCE) {
      const stored = missing.slice(from, from + STORED_AT_ONCE).map(({ index: partition }) => {
        const ifVersion = machines[partition % machines.length]?.version
        const limit = { source: { topicId, partition }, untilOffset: Number.POSITIVE_INFINITY }
        return ifVersion !== undefined && system.storeLimit({ ...limit, ifVersion })
      })
      if ((await Promise.all(stored)).includes(false)) return false
    }
    return missing.length === 0
  }

  async #retry(endMs: number, attempt: () => Promise<boolean>): Promise<boolean> {
    while (!(await attempt())) {
      if (this.#environment.monotonicMs() >= endMs) return false
      await new Promise<void>((resolve) => this.#environment.setTimer(RETRY_MS, resolve))
    }
    return true
  }
}

function touchesSourceConfig({ resource, replace, changes }: ConfigAlteration): boolean {
  return resource === 'topic' && (replace || changes.some(({ name }) => SOURCE_CONFIG_NAMES.includes(name)))
}

/** Returns a topic's configs after an alteration. Source configs are not lists, so APPEND and SUBTRACT do not apply. */
function altered(
  configs: ReadonlyMap<string, string>,
  { replace, changes }: ConfigAlteration,
): ReadonlyMap<string, string> {
  const after = new Map(replace ? [] : configs)
  for (const { name, operation, value } of changes)
    if (operation === 'delete' || value === null) after.delete(name)
    else if (operation === 'set') after.set(name, value)
  return after
}

import { chunksOf } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import { sleep } from '../../base/timing.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { InternalTopic } from '../../state-machine/internal-topic.ts'
import type { ServiceSources } from '../../state-machine/service/define-service.ts'
import type { InputClient } from '../../state-machine/service/input/input-client.ts'
import type { ConfigAlteration } from '../metadata/metadata-command.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { SOURCE_CONFIG_NAMES, sourceConfigOf } from '../options/service-topic-configs.ts'

/**
 * How long the removal of a built-in service's topic config retries registering the topic's partitions with
 * that service. Long enough for a leader election, even in a service topic that was just created.
 */
const WAIT_MS_MAX = 10_000
const RETRY_MS = 100
const CONCURRENT_WRITES_MAX = 100

/** A service that consumes source topics, with the internal topic that stores its state. */
interface SourceService {
  readonly input: InputClient
  readonly topic: InternalTopic
  readonly sources: ServiceSources
}

/**
 * Ensures that a service still reads a topic's remaining records after a config such as `delayed.target` is
 * removed, by first registering the topic's partitions with the service.
 *
 * Each partition leader also registers its partition (see `SourceReadLimits`), but it may acknowledge records
 * and fail before doing so. The next leader would then find neither the config nor the registration, and the
 * records would never be read.
 */
export class SourceRemovalGuard {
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

  /**
   * Registers the partitions of every topic that the config alterations would stop a service from reading.
   * Resolves to true if the alterations may be submitted, and to false if the controller or a service is
   * unavailable.
   */
  async prepare(alterations: readonly ConfigAlteration[]): Promise<boolean> {
    const removals = alterations.filter(touchesSourceConfig)
    if (removals.length === 0) return true
    const deadlineMs = this.#environment.monotonicMs() + WAIT_MS_MAX
    if (!(await this.#retry(deadlineMs, () => this.#metadata.barrier.pass()))) return false
    for (const alteration of removals) {
      const topic = this.#metadata.image.topics.get(alteration.name)
      if (topic === undefined) continue
      const before = sourceConfigOf(topic.configs)
      const after = sourceConfigOf(applyAlteration(topic.configs, alteration))
      for (const service of this.#services) {
        const isRemoved =
          service.sources.reads(topic.name, before) && !service.sources.reads(topic.name, after)
        if (isRemoved && !(await this.#retry(deadlineMs, () => this.#register(service, topic.id))))
          return false
      }
    }
    return true
  }

  /**
   * Registers all partitions of a topic with the service, and resolves to whether it succeeded. The writes
   * are conditional, so a second pass verifies them.
   */
  async #register(service: SourceService, topicId: Uuid): Promise<boolean> {
    if (!(await service.topic.ensure())) return false
    return (await this.#storeMissingLimits(service, topicId)) || this.#storeMissingLimits(service, topicId)
  }

  /**
   * Stores an unbounded read limit for each partition that has none. Resolves to true if no limit was
   * missing.
   *
   * A concurrent request may remove the config at any time. The leader then drains the partitions and would
   * never clear a limit stored later. So the config is checked after the limits are read, and a limit is
   * stored only if no drain has progressed since that read.
   */
  async #storeMissingLimits({ input, sources }: SourceService, topicId: Uuid): Promise<boolean> {
    const machines = await input.limitsByMachine()
    const registered = new Set<number>()
    for (const { source, untilOffset } of machines.flatMap((machine) => machine?.limits ?? []))
      if (source.topicId === topicId && untilOffset === Number.POSITIVE_INFINITY)
        registered.add(source.partition)
    if (!(await this.#metadata.barrier.pass())) return false
    const current = this.#metadata.image.topicsById.get(topicId)
    if (current === undefined || !sources.reads(current.name, sourceConfigOf(current.configs))) return true
    const missing = current.partitions.filter(({ index }) => !registered.has(index))
    for (const chunk of chunksOf(missing, CONCURRENT_WRITES_MAX)) {
      const writes = chunk.map(({ index: partition }) => {
        const ifVersion = machines[partition % machines.length]?.version
        const limit = { source: { topicId, partition }, untilOffset: Number.POSITIVE_INFINITY }
        return ifVersion !== undefined && input.storeLimit({ ...limit, ifVersion })
      })
      if ((await Promise.all(writes)).includes(false)) return false
    }
    return missing.length === 0
  }

  async #retry(deadlineMs: number, attempt: () => Promise<boolean>): Promise<boolean> {
    while (!(await attempt())) {
      if (this.#environment.monotonicMs() >= deadlineMs) return false
      await sleep(this.#environment, RETRY_MS)
    }
    return true
  }
}

function touchesSourceConfig({ resource, replace, changes }: ConfigAlteration): boolean {
  return resource === 'topic' && (replace || changes.some(({ name }) => SOURCE_CONFIG_NAMES.includes(name)))
}

/**
 * Returns a topic's configs after an alteration. Source configs are not lists, so APPEND and SUBTRACT do not
 * apply.
 */
function applyAlteration(
  configs: ReadonlyMap<string, string>,
  { replace, changes }: ConfigAlteration,
): ReadonlyMap<string, string> {
  const after = new Map(replace ? [] : configs)
  for (const { name, operation, value } of changes)
    if (operation === 'delete' || value === null) after.delete(name)
    else if (operation === 'set') after.set(name, value)
  return after
}

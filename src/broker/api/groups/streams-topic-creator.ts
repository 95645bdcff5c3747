import { withTimeout } from '../../../base/timing.ts'
import { ERROR_CODES, errorName } from '../../../protocol/error-codes.ts'
import type { CreateTopicsRequestTopic } from '../../../protocol/generated/index.ts'
import { layOutTasks } from '../../coordinator/groups/streams/task-layout.ts'
import type { Topology } from '../../coordinator/groups/streams/topology.ts'
import { BROKER_DEFAULT } from '../../metadata/metadata-command.ts'
import type { RequestContext } from '../../net/handler.ts'
import { METADATA_RECORDS_PER_REQUEST_MAX } from '../admin/create-topics.ts'
import { truncateForMessage } from '../truncate-for-message.ts'
import type { GroupApiPorts } from './handler-dependencies.ts'

/** A version in which an exceeded mutation quota rejects the topic (KIP-599). */
const CREATE_TOPICS_VERSION = 7
const CREATION_TIMEOUT_MS = 15_000
/** How long the heartbeat that starts a creation waits, so that its response can include a denial. */
const HEARTBEAT_WAIT_MS = 250
const FAILURES_PER_STATUS_MAX = 3

/**
 * Creates the repartition and changelog topics of streams groups. Each attempt is a CreateTopics request on
 * behalf of a member, so ACLs, config checks, the mutation quota and the audit log all apply. A group has one
 * attempt at a time, and later heartbeats retry a failed one.
 */
export class StreamsTopicCreator {
  readonly #ports: GroupApiPorts
  readonly #running = new WeakSet<Topology>()
  readonly #failures = new WeakMap<Topology, readonly string[]>()

  constructor(ports: GroupApiPorts) {
    this.#ports = ports
  }

  /** Starts creating the missing topics of a stored topology. Returns the last completed attempt's errors. */
  async create(topology: Topology, context: RequestContext): Promise<readonly string[]> {
    if (!this.#running.has(topology)) {
      this.#running.add(topology)
      const attempt = this.#attempt(topology, detach(context))
        .then((failures) => this.#failures.set(topology, failures))
        .finally(() => this.#running.delete(topology))
      await withTimeout(this.#ports.environment, HEARTBEAT_WAIT_MS, attempt, null)
    }
    return this.#failures.get(topology) ?? []
  }

  async #attempt(topology: Topology, context: RequestContext): Promise<string[]> {
    const { coordinator, topics: known, createTopics } = this.#ports
    // Partition counts that are derived from stale metadata could not be corrected later (ADR 36).
    if (!(await coordinator.passBarrier())) return ['the controller is not available']
    const topics: CreateTopicsRequestTopic[] = []
    let recordCount = 0
    for (const topic of layOutTasks(topology, (name) => known.partitionCountOf(name)).missingTopics) {
      recordCount += 1 + topic.partitions + topic.topicConfigs.length
      if (recordCount > METADATA_RECORDS_PER_REQUEST_MAX && topics.length > 0) break
      topics.push({
        name: topic.name,
        numPartitions: topic.partitions,
        replicationFactor: topic.replicationFactor || BROKER_DEFAULT,
        assignments: [],
        configs: topic.topicConfigs.map(({ key, value }) => ({ name: key, value })),
      })
    }
    if (topics.length === 0) return []
    const response = await createTopics(
      { topics, timeoutMs: CREATION_TIMEOUT_MS, validateOnly: false },
      context,
    )
    return (typeof response === 'symbol' ? [] : response.topics)
      .filter(
        ({ errorCode }) => errorCode !== ERROR_CODES.NONE && errorCode !== ERROR_CODES.TOPIC_ALREADY_EXISTS,
      )
      .slice(0, FAILURES_PER_STATUS_MAX)
      .map(
        ({ name, errorCode, errorMessage }) =>
          `creating ${name} failed with ${errorName(errorCode)}: ${truncateForMessage(errorMessage ?? '')}`,
      )
  }
}

/** Returns a context that can outlive its heartbeat. Muting the connection could expire the member's session. */
function detach({ clientId, connection }: RequestContext): RequestContext {
  return {
    apiVersion: CREATE_TOPICS_VERSION,
    clientId,
    connection,
    muteAfterResponse() {},
    keepFrame() {},
    tryPark: () => false,
  }
}

import { type Uuid, uuidToString } from '../../../base/uuid.ts'
import type { DecisionContext } from '../../state-machine.ts'
import type { Inbox } from '../input/inbox.ts'
import type { OutputBuffer } from '../output-buffer/output-buffer.ts'
import type { OutputQuotas } from '../output-buffer/output-quotas.ts'
import type { SessionTable } from '../requests/session-table.ts'
import type { ServiceAccess } from '../service-access.ts'
import type {
  Effect,
  EffectRecord,
  EffectRouter,
  PartitionId,
  ServiceContext,
  ValueReader,
} from '../service-machine.ts'

/** A keyed record, which every topic can route. Used to look up a topic's ID. */
const PROBE_RECORD: EffectRecord = { key: Buffer.alloc(0), value: null }
/**
 * The prefix of the placeholder IDs for topics that do not exist yet. Effects for these IDs are returned to
 * `OutputCapability.undeliverable`.
 */
const PLACEHOLDER_PREFIX = 'millrace-'

interface ServiceContextFactoryOptions {
  readonly routeOf: EffectRouter
  readonly access: ServiceAccess
  readonly inbox: Inbox
  readonly values: ValueReader
  readonly outputBuffer: OutputBuffer
  readonly quotas: OutputQuotas
  readonly storesReply: ServiceContext['storesReply']
  readonly sessions: SessionTable
  readonly migratedBatchOf: (outbox: string) => number | null
}

/**
 * Creates the `ServiceContext` for a service's decisions, and ensures that a decision writes only to topics
 * that `context.routeOf` authorized.
 */
export class ServiceContextFactory {
  readonly #options: ServiceContextFactoryOptions
  /** The topics that were authorized for the current command. */
  readonly #authorizedTopics = new Set<Uuid>()

  constructor(options: ServiceContextFactoryOptions) {
    this.#options = options
  }

  /**
   * Clears the authorized topics. Call it before each command, so that a state machine cannot reuse an
   * earlier route.
   */
  reset(): void {
    if (this.#authorizedTopics.size > 0) this.#authorizedTopics.clear()
  }

  /**
   * Checks that every effect writes to an authorized topic.
   * @throws Error if a target did not come from `context.routeOf`
   */
  verify(effects: readonly Effect[]): void {
    for (const { target } of effects)
      if (!this.#authorizedTopics.has(target.topicId) && !target.topicId.startsWith(PLACEHOLDER_PREFIX))
        throw new Error(
          `a built-in service tried to write to topic ${uuidToString(target.topicId)} without authorization: get the target from context.routeOf`,
        )
  }

  create(
    {
      wallMs,
      leadMs = 0,
      expiryMs = () => wallMs,
      monotonicMs,
      featureLevel,
      uniqueId,
      random,
    }: DecisionContext,
    principal: string | null = null,
  ): ServiceContext {
    const { access, storesReply, sessions, routeOf, quotas, values } = this.#options
    return {
      wallMs,
      leadMs,
      expiryMs,
      monotonicMs,
      featureLevel,
      uniqueId,
      random,
      principal,
      storesReply,
      itemReplyOf: (user, sender, item) => sessions.itemReplyOf(user, sender, item),
      readValue: values.readValue,
      tryReadValues: values.tryReadValues,
      denialOf: access.denialOf,
      clientAccess: access.clientAccess,
      sourceOwner: this.#sourceOwner,
      isBlocked: (target, user) =>
        quotas.isUserFull(user) ||
        (principal !== null && quotas.isBacklogged(target, user)) ||
        quotas.isBlocked(target, monotonicMs),
      isOutputFull: this.#isOutputFull,
      hasPendingEffects: this.#hasPendingEffects,
      pendingRecords: this.#pendingRecords,
      migratedBatchOf: this.#options.migratedBatchOf,
      positionOf: this.#positionOf,
      routeOf: (topic, record, actor, origin) => {
        if (!access.mayWrite(actor, topic)) return 'denied'
        const route = routeOf(topic, record, random, origin)
        if (typeof route === 'object') this.#authorizedTopics.add(route.topicId)
        return route
      },
      topicIdOf: (topic) => {
        const route = routeOf(topic, PROBE_RECORD, random)
        return typeof route === 'string' ? null : route.topicId
      },
    }
  }

  /** Returns the name of the user that owns a source topic, or null if the topic has no owner. */
  userOf({ topicId }: PartitionId): string | null {
    return this.#sourceOwner(topicId)?.name ?? null
  }

  readonly #isOutputFull = (user: string | undefined) => this.#options.quotas.isUserFull(user)

  readonly #hasPendingEffects = (target: PartitionId) => this.#options.outputBuffer.bytesOf(target) > 0

  readonly #pendingRecords = () => this.#options.outputBuffer.records()

  readonly #sourceOwner = (topicId: Uuid) => this.#options.access.sourceOwner(topicId)

  readonly #positionOf = (source: PartitionId): number | null =>
    this.#options.inbox.positionOf(source)?.offset ?? null
}

import { type Uuid, uuidToString } from '../../base/uuid.ts'
import type { Now } from '../machine.ts'
import type { Inbox } from './inbox.ts'
import type { OutboxShares } from './outbox-shares.ts'
import type { ServiceAccess } from './service-access.ts'
import type { Effect, EffectRecord, PartitionId, RouteOf, SystemNow } from './system-machine.ts'

/** A record that has a partition in every topic. */
const ANY_KEY: EffectRecord = { key: Buffer.alloc(0), value: null }
/** Begins the ids that machines use for topics that do not exist yet. Effects for them come back to `undeliverable`. */
const PLACEHOLDER_PREFIX = 'millrace-'

interface DecisionContextOptions {
  readonly routeOf: RouteOf
  readonly access: ServiceAccess
  readonly inbox: Inbox
  readonly shares: OutboxShares
  readonly isKept: SystemNow['isKept']
}

/** Builds the `now` of a machine's decisions, and ensures that a decision writes only to topics that `now.routeOf` authorized. */
export class DecisionContext {
  readonly #options: DecisionContextOptions
  /** The topics that were authorized for the current command. */
  readonly #routed = new Set<Uuid>()

  constructor(options: DecisionContextOptions) {
    this.#options = options
  }

  /** Must be called before each command, so that a machine cannot reuse an earlier route. */
  reset(): void {
    if (this.#routed.size > 0) this.#routed.clear()
  }

  /** @throws Error if an effect has a target that did not come from `now.routeOf` */
  verify(effects: readonly Effect[]): void {
    for (const { target } of effects)
      if (!this.#routed.has(target.topicId) && !target.topicId.startsWith(PLACEHOLDER_PREFIX))
        throw new Error(
          `a built-in service tried to write to topic ${uuidToString(target.topicId)} without authorization: get the target from now.routeOf`,
        )
  }

  nowOf({ wallMs, monotonicMs, uniqueId, random }: Now, principal: string | null = null): SystemNow {
    const { access, inbox, isKept, routeOf, shares } = this.#options
    return {
      wallMs,
      monotonicMs,
      uniqueId,
      random,
      principal,
      isKept,
      denialOf: access.denialOf,
      sourceOwner: this.#sourceOwner,
      isBlocked: (target, user) =>
        shares.isUserFull(user) ||
        (principal !== null && shares.isBacklogged(target, user)) ||
        shares.isBlocked(target, monotonicMs),
      isOutboxFull: this.#isOutboxFull,
      positionOf: this.#positionOf,
      routeOf: (topic, record, actor, origin) => {
        if (!access.mayWrite(actor, topic)) return 'denied'
        const route = routeOf(topic, record, random, origin)
        if (typeof route === 'object') this.#routed.add(route.topicId)
        return route
      },
      positionsOf: (topic) => {
        const route = routeOf(topic, ANY_KEY, random)
        if (typeof route === 'string') return null
        return { topicId: route.topicId, offsets: inbox.offsetsOf(route.topicId) }
      },
    }
  }

  /** The name of the user that owns a source topic, or null if it has no owner. */
  userOf({ topicId }: PartitionId): string | null {
    return this.#sourceOwner(topicId)?.name ?? null
  }

  readonly #isOutboxFull = (user: string | undefined) => this.#options.shares.isUserFull(user)

  readonly #sourceOwner = (topicId: Uuid) => this.#options.access.sourceOwner(topicId)

  readonly #positionOf = (source: PartitionId): number | null =>
    this.#options.inbox.positionOf(source)?.offset ?? null
}

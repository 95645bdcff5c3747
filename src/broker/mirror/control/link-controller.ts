import { getOrCreate, isSameJson } from '../../../base/collections.ts'
import { PeriodicTask, sleep } from '../../../base/timing.ts'
import { ClientError } from '../../../kafka-client/client-error.ts'
import type { HealthProblem } from '../../../model/broker/health-report.ts'
import type { Link } from '../../../model/broker/link.ts'
import { selectsTopic } from '../../metadata/link-selection.ts'
import { linkOf } from '../../metadata/links.ts'
import { isFullyFenced } from '../../metadata/write-fence.ts'
import { startDeferredErasures } from './erasure-sync.ts'
import { checkLink } from './link-check.ts'
import {
  changeMirrors,
  isStoppedForGood,
  type LinkContext,
  linkLagMs,
  mirrorTopicsOf,
  onTopic,
  ownerDenial,
  partitionStatusOf,
  storedLink,
  storeLink,
} from './link-context.ts'
import { rememberAttached, rememberDeletedLink, withHistory } from './link-history.ts'
import {
  errorProblem,
  failureOf,
  formatProblems,
  isError,
  LinkError,
  type LinkProblem,
  worstOf,
} from './link-problem.ts'
import { type Repair, repairMirrors } from './link-repair.ts'
import { LinkSync } from './link-sync.ts'
import { type VerifyRequest, verifyLink } from './link-verify.ts'
import { advancePromotion, prepareFailover, preparePromotion, promotingTopicsOf } from './promotion.ts'
import { unreadableSource } from './source-session.ts'
import type { DescribedTopic } from './source-topics.ts'

const SYNC_INTERVAL_MS = 5_000
const SEAL_POLL_MS = 50
const SEAL_WAIT_MS_MAX = 10_000

/** A link's topics to promote, by local name. Null selects the whole link. */
type Selection = { readonly name: string; readonly topics: readonly string[] | null }

interface SaveRequest {
  readonly link: Link
  readonly previous: Link | null
  readonly attaches: boolean
  /** Whether the client sent a secret. Only the source may then decide, or a client could test guesses here. */
  readonly hasSecret: boolean
}

/**
 * Executes the operations on links, and runs their periodic work, while this broker is the controller. The
 * arguments and results of the operations cross the peer network as JSON.
 */
export class LinkController {
  readonly #context: LinkContext
  readonly #syncs = new Map<string, LinkSync>()
  /** The links whose periodic round is queued or running. */
  readonly #busy = new Set<LinkSync>()
  readonly #task: PeriodicTask

  constructor(context: LinkContext) {
    this.#context = context
    this.#task = new PeriodicTask(context.environment, SYNC_INTERVAL_MS, () => this.#tick()).start()
    this.#tick()
  }

  /** The operations. Each throws a LinkError if it fails. */
  readonly operations = {
    check: async ({ link, attaches }: { link: Link; attaches: boolean }) => {
      const { topics, problems, ...rest } = await checkLink(
        this.#context,
        link,
        attaches ? 'attach' : 'create',
      )
      return {
        ...rest,
        topics: topics.map(({ configs, mirror, omittedConfigs, ...topic }) => topic),
        problems: worstOf(problems, 1_000),
      }
    },
    save: (request: SaveRequest) => this.#save(request),
    setPaused: ({ name, isPaused }: { name: string; isPaused: boolean }) =>
      this.#update(name, ({ pausedByRestore: _, ...link }) => ({ ...link, isPaused })),
    remove: ({ name }: { name: string }) =>
      this.#update(name, () => {
        const count = mirrorTopicsOf(this.#context, name).length
        if (count === 0) return null
        throw new LinkError(
          'conflict',
          `link ${name} still has ${count} mirror topics: promote it or fail it over, or pause it and delete them`,
        )
      }),
    /** Makes one attempt. Resolves to its problems, and the topics are writable if none is an error. A null `quietMs` only checks. */
    promote: (request: Selection & { quietMs: number | null }) => this.#promote(request, request.quietMs),
    failover: async ({ name, topics }: Selection) => {
      const link = storedLink(this.#context, name)
      const warnings = await prepareFailover(this.#context, link, this.#syncOf(name), topics)
      await this.#update(name, (link) => this.#withPromoted(link, topics))
      return worstOf([...(await this.#seal(name)), ...warnings])
    },
    verify: async ({ name, ...request }: VerifyRequest & { name: string }) => {
      const link = storedLink(this.#context, name)
      if (link.isPaused && mirrorTopicsOf(this.#context, name).length > 0)
        throw new LinkError('conflict', `link ${name} is paused: resume it first`)
      const verifying = verifyLink(this.#context, link, this.#syncOf(name), request)
      const { problems, ...rest } = await verifying.catch((error: unknown) => {
        // The comparisons outlast a short outage of the source, so the client should try again.
        throw new LinkError('unavailable', unreadableSource(failureOf(error)))
      })
      return { ...rest, problems: worstOf(problems) }
    },
    repair: ({ name, ...repair }: Repair & { name: string }) => {
      const link = storedLink(this.#context, name)
      const sync = this.#syncOf(name)
      sync.completeMs = null
      // A promotion must not be decided on the state from before the repair.
      return sync.rounds.run(() => repairMirrors(this.#context, link, sync, repair))
    },
    report: async ({ name }: { name: string }) => {
      const { problems = [], syncedMs = null, coveredMs = null } = this.#syncs.get(name) ?? {}
      return {
        problems: worstOf(problems),
        syncAgeMs: this.#ageOf(syncedMs),
        coveredAgeMs: this.#ageOf(coveredMs),
      }
    },
  }

  #ageOf(timeMs: number | null): number | null {
    return timeMs === null ? null : this.#context.environment.monotonicMs() - timeMs
  }

  /** Returns how far back a failover could lose records, for each link that copies topics. Unknown is infinite. */
  lagsInSeconds(): Iterable<[link: string, seconds: number]> {
    return [...this.#syncs].flatMap(([name, { completeMs, coveredMs }]) => {
      const link = linkOf(this.#context.metadata.image, name)
      if (link === null || link.isPromoted || link.topics.length === 0) return []
      return [
        [name, (this.#ageOf(coveredMs === null ? null : completeMs) ?? Number.POSITIVE_INFINITY) / 1000],
      ]
    })
  }

  /** Returns the number of errors in the latest round of each link. Only the controller has them. */
  errorCounts(): Iterable<[link: string, count: number]> {
    return Array.from(this.#syncs, ([name, { problems }]) => [name, problems.filter(isError).length])
  }

  /** Reports the links that have stopped copying something, unless an operator has paused them. */
  async healthProblems(): Promise<HealthProblem[]> {
    const context = this.#context
    const found: HealthProblem[] = []
    for (const name of context.metadata.isActiveController ? [...context.metadata.image.links.keys()] : []) {
      if (linkOf(context.metadata.image, name)?.isPaused !== false) continue
      const statuses = await partitionStatusOf(context, mirrorTopicsOf(context, name))
      const isStopped = statuses.some((status) => isStoppedForGood(status) || status.state === 'unavailable')
      // The reader of the report may not be allowed to see the names of topics and groups.
      if (isStopped || this.#syncs.get(name)?.problems.some(isError))
        found.push({
          kind: 'link-stopped',
          message: `link ${name} does not copy everything (see 'millrace link describe ${name}')`,
        })
    }
    return found
  }

  close(): void {
    this.#task.close()
    this.#tick()
  }

  #syncOf(name: string): LinkSync {
    return getOrCreate(this.#syncs, name, () => new LinkSync(this.#context))
  }

  #tick(): void {
    const { image, isActiveController } = this.#context.metadata
    const isActive = isActiveController && !this.#task.isClosed
    for (const [name, sync] of this.#syncs) {
      if (isActive && image.links.has(name)) continue
      sync.close()
      this.#syncs.delete(name)
    }
    if (isActive) for (const name of image.links.keys()) void this.#reconcile(name)
  }

  async #reconcile(name: string): Promise<void> {
    const { metadata, logger, errorBoundary } = this.#context
    const sync = this.#syncOf(name)
    const round = async () => {
      const link = storedLink(this.#context, name)
      if (
        link.isPaused ||
        link.isPromoted ||
        (link.topics.length === 0 && mirrorTopicsOf(this.#context, name).length === 0) ||
        isFullyFenced(metadata.image)
      ) {
        sync.problems = []
        return sync.disconnect()
      }
      const hadErrors = sync.problems.some(isError)
      const errors = (await sync.run(link)).filter(isError)
      if (errors.length > 0 && !hadErrors)
        logger.warn('link failed to copy some topics, groups or ACLs', {
          link: name,
          reason: formatProblems(errors),
        })
    }
    try {
      await sync.changes.run(() => advancePromotion(this.#context, storedLink(this.#context, name)))
      void this.#pollLag(name, sync)
      if (this.#busy.has(sync)) return
      this.#busy.add(sync)
      await sync.rounds.run(round).finally(() => this.#busy.delete(sync))
    } catch (error) {
      if (error instanceof LinkError) return
      errorBoundary.report(error, 'internal broker error in a link', { link: name })
      sync.problems = [errorProblem('link', name, "internal error: see the controller's log")]
    }
  }

  async #pollLag(name: string, sync: LinkSync): Promise<void> {
    const startMs = this.#context.environment.monotonicMs()
    const coveredAgeMs = this.#ageOf(sync.coveredMs)
    const lagMs = linkLagMs(
      await partitionStatusOf(this.#context, mirrorTopicsOf(this.#context, name)),
      coveredAgeMs,
    )
    sync.completeMs = lagMs === null ? null : startMs - lagMs
  }

  async #update(name: string, change: (link: Link) => Link | null): Promise<null> {
    storedLink(this.#context, name)
    await this.#syncOf(name).changes.run(async () => {
      const stored = storedLink(this.#context, name)
      const changed = change(stored)
      if (changed === null) {
        await startDeferredErasures(this.#context, stored)
        await rememberDeletedLink(this.#context, stored)
      }
      await storeLink(this.#context, name, changed)
    })
    this.#tick()
    return null
  }

  /** Verifies and stores `link`, unless the stored link is no longer `previous`. Resolves to the warnings. */
  async #save({ link, previous, attaches, hasSecret }: SaveRequest): Promise<readonly LinkProblem[]> {
    const context = this.#context
    const { name } = link
    if (attaches && link.isPromoted)
      throw new LinkError('conflict', `link ${name} was promoted: delete it, and add it again with --attach`)
    const keeps = (...fields: readonly (keyof Link)[]) =>
      previous !== null && !attaches && fields.every((field) => isSameJson(link[field], previous[field]))
    const keepsSelection = keeps(
      'topics',
      'excludedTopics',
      'prefix',
      'groups',
      'excludedGroups',
      'copiesAcls',
    )
    // You can change the throttle while the source is down, and the credentials while a topic has a problem.
    const isThrottleChange =
      !hasSecret &&
      keepsSelection &&
      keeps('bootstrap', 'tls', 'login', 'services') &&
      !keeps('bytesPerSecondMax')
    const check = isThrottleChange
      ? null
      : await checkLink(context, link, attaches ? 'attach' : keepsSelection ? 'access' : 'create', previous)
    const errors = check?.problems.filter(isError) ?? []
    if (errors.length > 0)
      throw new LinkError('conflict', `cannot save link ${name}: ${formatProblems(errors)}`)
    const saved = { ...link, sourceClusterId: check?.sourceClusterId ?? previous!.sourceClusterId }
    const attached = check?.topics.filter(({ action }) => action === 'attach') ?? []
    const stored = await this.#syncOf(name).changes.run(async () => {
      if (!isSameJson(linkOf(context.metadata.image, name), previous))
        throw new LinkError('conflict', `link ${name} was changed in the meantime: try again`)
      const mirrors = mirrorTopicsOf(context, name)
      // The prefix also determines the local names of the promoted topics.
      if (mirrors.length + (previous?.promotedTopics?.length ?? 0) > 0 && link.prefix !== previous?.prefix)
        throw new LinkError('conflict', `cannot change the prefix of link ${name}, which has mirrored topics`)
      const denial = ownerDenial(
        context,
        link,
        mirrors.flatMap((topic) => onTopic(topic.name, 'write')),
      )
      if (denial !== null) throw new LinkError('conflict', `cannot save link ${name}: ${denial}`)
      // The source can have further topics that the new patterns select.
      if (!keepsSelection) this.#syncOf(name).covered = null
      const next = await withHistory(context, saved, previous)
      await storeLink(context, name, next)
      return next
    })
    if (attached.length > 0) await this.#attach(stored, attached)
    void this.#reconcile(name)
    return worstOf(check?.problems ?? [])
  }

  /** Turns existing topics into mirrors of a stored link. */
  async #attach(link: Link, topics: readonly DescribedTopic[]): Promise<void> {
    const sync = this.#syncOf(link.name)
    const failures: LinkProblem[] = []
    await sync.rounds.run(async () => {
      const ready = await sync.acls.protect(link, topics, failures, true)
      await rememberAttached(
        this.#context,
        ready.map(({ name }) => name),
      )
      const changes = ready.map(({ name, mirror }) => ({ name, from: null, to: mirror }))
      failures.push(...(await sync.change(link, () => changeMirrors(this.#context, changes))))
    })
    if (failures.length > 0)
      throw new LinkError(
        'conflict',
        `link ${link.name} was saved, but not all topics were attached: ${formatProblems(failures)}; run 'millrace link alter ${link.name} --attach'`,
      )
  }

  /** Returns `link` with the record that these topics are promoted. Storing it is the point of no return. */
  #withPromoted(link: Link, topics: readonly string[] | null): Link {
    if (link.isPromoted) return link
    const promoted = new Set(link.promotedTopics)
    const mirrorTopics = mirrorTopicsOf(this.#context, link.name)
    if (topics === null) {
      // The patterns identify the promoted topics from now on, but a mirror can have outlived its pattern.
      for (const { mirror } of mirrorTopics) if (!selectsTopic(link, mirror.topic)) promoted.add(mirror.topic)
      return { ...link, isPromoted: true, promotedTopics: [...promoted] }
    }
    const mirrors = new Set(mirrorTopics.map(({ name }) => name))
    for (const name of topics) {
      const sourceName = name.slice(link.prefix.length)
      if (!mirrors.has(name) && !(name.startsWith(link.prefix) && promoted.has(sourceName)))
        throw new LinkError('not-found', `topic ${name} is not a mirror of link ${link.name}`)
      promoted.add(sourceName)
    }
    return { ...link, promotedTopics: [...promoted] }
  }

  async #promote({ name, topics }: Selection, quietMs: number | null): Promise<readonly LinkProblem[]> {
    const context = this.#context
    const isDecided = (link: Link) => isSameJson(this.#withPromoted(link, topics), link)
    if (isDecided(storedLink(this.#context, name))) return this.#seal(name)
    const sync = this.#syncOf(name)
    const problems = await sync.rounds.run(async () => {
      const link = storedLink(this.#context, name)
      if (isDecided(link)) return []
      if (link.isPaused)
        throw new LinkError('conflict', `link ${name} is paused: resume it first, or fail it over`)
      try {
        const found = await preparePromotion(context, link, sync, topics, quietMs)
        if (quietMs !== null && !found.some(isError))
          await sync.change(link, () => storeLink(context, name, this.#withPromoted(link, topics)))
        return found
      } catch (error) {
        if (!(error instanceof ClientError)) throw error
        return [errorProblem('link', name, unreadableSource(error))]
      }
    })
    return worstOf(
      quietMs === null || problems.some(isError) ? problems : [...problems, ...(await this.#seal(name))],
    )
  }

  /** Waits until the promoted topics are writable. Resolves to an error for each one that is not yet. */
  async #seal(name: string): Promise<readonly LinkProblem[]> {
    const context = this.#context
    const deadlineMs = context.environment.monotonicMs() + SEAL_WAIT_MS_MAX
    for (;;) {
      await this.#syncOf(name).changes.run(() => advancePromotion(context, storedLink(this.#context, name)))
      const pending = promotingTopicsOf(context, storedLink(this.#context, name))
      if (pending.length === 0 || context.environment.monotonicMs() > deadlineMs) {
        await context.metadata.waitForPropagation()
        return worstOf(
          pending.map((topic) =>
            errorProblem(
              'topic',
              topic.name,
              'it becomes writable when all its partitions have a leader and are sealed',
            ),
          ),
        )
      }
      await sleep(context.environment, SEAL_POLL_MS)
    }
  }
}

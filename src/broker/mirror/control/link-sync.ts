import { chunksOf, isSameJson } from '../../../base/collections.ts'
import { SerialQueue } from '../../../base/serial-queue.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import { DEFAULT_RETRY_POLICY } from '../../../kafka-client/retry.ts'
import { partitionKey } from '../../../kafka-client/topic-partition.ts'
import type { Link } from '../../../model/broker/link.ts'
import { linkOf } from '../../metadata/links.ts'
import { isFullyFenced } from '../../metadata/write-fence.ts'
import { AclCopier } from './acl-sync.ts'
import { ErasureCopier } from './erasure-sync.ts'
import {
  type GroupOffsets,
  listAllSourceGroups,
  listOrphanedGroups,
  listSourceGroups,
  memberProblems,
  OffsetCopier,
  type RoundKind,
  readGroupOffsets,
  type SourceGroup,
  shareGroupWarning,
} from './group-sync.ts'
import {
  asOwner,
  type LinkContext,
  mapInChunks,
  mirrorTopicsOf,
  partitionStatusOf,
  windowOf,
} from './link-context.ts'
import { errorProblem, failureOf, isError, LinkError, type LinkProblem } from './link-problem.ts'
import { SourceActivity } from './source-activity.ts'
import { SourceSession } from './source-session.ts'
import {
  configWarningsOf,
  describeSourceTopics,
  listSourceTopics,
  type SourceTopic,
} from './source-topics.ts'
import { syncTopics, topicObstacle } from './topic-sync.ts'

/** A round handles the configs of this many topics and the offsets of this many groups. Later rounds do the rest. */
const ITEMS_PER_ROUND_MAX = 500
const GROUPS_PER_STEP_MAX = 25
const READ_TIMEOUT_MS = 20_000
/** The next round tries again. A longer wait would delay the round's other steps, and the report of an outage. */
const PERIODIC_RETRY = { ...DEFAULT_RETRY_POLICY, timeoutMs: 3_000 }

/** The state of one round of copying. */
interface Round {
  readonly link: Link
  /** Only a periodic round defers work. The final one before a promotion also accepts no group with members. */
  readonly kind: RoundKind
  readonly problems: LinkProblem[]
  /** The groups that a later round handles. */
  readonly deferred: Set<string>
  topics: readonly SourceTopic[]
  groups: readonly SourceGroup[]
}

/**
 * Copies everything but the records from the source of one link. It runs on the controller and stores nothing:
 * each round compares the source with the local cluster.
 */
export class LinkSync {
  /** Orders the rounds, so that older data of the source never overwrites newer data. */
  readonly rounds = new SerialQueue()
  /** Orders the local changes. No task waits for the source, so a failover never does. */
  readonly changes = new SerialQueue()
  problems: readonly LinkProblem[] = []
  /** The monotonic time at which the latest complete round started, or null. */
  syncedMs: number | null = null
  /** The latest monotonic time at which every selected topic and partition of the source had a mirror, and their names. */
  covered: { readonly atMs: number; readonly names: readonly string[] } | null = null
  /** The monotonic time before which a failover loses no record, as of the controller's latest poll, or null. */
  completeMs: number | null = null
  readonly acls: AclCopier
  readonly activity: SourceActivity
  readonly #context: LinkContext
  readonly #session: SourceSession
  readonly #offsets = new OffsetCopier()
  readonly #erasures: ErasureCopier
  /** By step of a round, its problems when it last completed. They outlast an outage of the source and a pause. */
  readonly #findings = new Map<string, readonly LinkProblem[]>()
  /** The topics whose source showed all its acknowledged records to consumers when it was last described. */
  readonly #observable = new Set<string>()
  #roundCount = 0
  #isClosed = false

  constructor(context: LinkContext) {
    this.#context = context
    this.#session = new SourceSession(context)
    this.#erasures = new ErasureCopier(context, this)
    this.acls = new AclCopier(context, this)
    this.activity = new SourceActivity(context.environment)
  }

  /** The time of `covered`, or null if there is none, a mirror has been deleted since, or the source is not the writer. */
  get coveredMs(): number | null {
    if (this.#erasures.isSourceReplaced) return null
    const { topics } = this.#context.metadata.image
    return this.covered?.names.every((name) => topics.has(name)) ? this.covered.atMs : null
  }

  async read<Result>(link: Link, read: (source: Cluster) => Promise<Result>): Promise<Result> {
    if (this.#isClosed) throw new LinkError('unavailable', 'the controller has changed: try again')
    return this.#session.read(link, READ_TIMEOUT_MS, read)
  }

  /**
   * Runs a local change that is based on `link`.
   * @throws LinkError if the link has changed since, or the cluster is fenced
   */
  change<Result>(link: Link, change: () => Promise<Result>): Promise<Result> {
    return this.changes.run(() => {
      const { image } = this.#context.metadata
      if (this.#isClosed || !isSameJson(linkOf(image, link.name), link))
        throw new LinkError('unavailable', `link ${link.name} was changed in the meantime: try again`)
      if (isFullyFenced(image)) throw new LinkError('conflict', 'this cluster is fenced')
      return change()
    })
  }

  /**
   * Runs one round, and resolves to its problems. Call it from a task of `rounds`.
   * @param promoted the local topics of a planned promotion. Default: all.
   */
  async run(
    link: Link,
    kind: RoundKind = 'periodic',
    promoted: ReadonlySet<string> | null = null,
  ): Promise<readonly LinkProblem[]> {
    const startMs = this.#context.environment.monotonicMs()
    const round: Round = { link, kind, problems: [], deferred: new Set(), topics: [], groups: [] }
    const attempt = async (subject: string, step: () => Promise<unknown>): Promise<boolean> => {
      const { length } = round.problems
      const error = await step().then(() => null, failureOf)
      if (error)
        round.problems.push(errorProblem('link', link.name, `failed to copy ${subject}: ${error.message}`))
      else if (kind === 'periodic') this.#findings.set(subject, round.problems.slice(length))
      return error === null
    }
    const hasTopics = await attempt('topics', () => this.#copyTopics(round))
    const hasGroups = hasTopics && (await attempt('groups', () => this.#listGroups(round)))
    const hasAcls = await attempt('ACLs', () => this.#copyAcls(round))
    const hasOffsets = hasGroups && (await attempt('group offsets', () => this.#copyOffsets(round, promoted)))
    const names = new Set(round.topics.map(({ name }) => name))
    const hasErasures = await attempt('erasure requests', () =>
      this.#erasures.run(link, names, round.problems),
    )
    const isComplete = hasAcls && hasOffsets && hasErasures
    round.problems.push(...this.#offsets.notices.values())
    if (kind !== 'periodic') return round.problems
    this.#roundCount++
    if (isComplete) this.syncedMs = startMs
    const deferred = this.problems.filter(({ type, name }) => round.deferred.has(`${type} ${name}`))
    this.problems = [...new Set([...round.problems, ...deferred])]
    return this.problems
  }

  /** The problems of the latest round, and those of each step when it last completed. */
  get knownProblems(): LinkProblem[] {
    return [...new Set([...this.#findings.values(), this.problems].flat())]
  }

  /** Closes the connections until the next round. */
  disconnect(): void {
    this.#session.close()
  }

  close(): void {
    this.#isClosed = true
    this.#session.close()
  }

  /** Returns the topics or groups that this round handles. */
  #select<Item>(round: Round, items: readonly Item[], keyOf: (item: Item) => string): readonly Item[] {
    if (round.kind !== 'periodic') return items
    const selected = windowOf(items, this.#roundCount, ITEMS_PER_ROUND_MAX)
    for (const item of items) round.deferred.add(keyOf(item))
    for (const item of selected) round.deferred.delete(keyOf(item))
    return selected
  }

  async #copyTopics(round: Round): Promise<void> {
    const { link, problems } = round
    const context = this.#context
    const isCopied = (topic: SourceTopic): boolean => {
      const obstacle = topicObstacle(context, link, topic)
      if (obstacle !== null) problems.push(errorProblem('topic', topic.name, obstacle))
      return obstacle === null
    }
    const startMs = context.environment.monotonicMs()
    const listed = await this.read(link, (source) => listSourceTopics(context, link, source, problems))
    const verdicts = await new TimeSlice(context.environment).map(listed, isCopied)
    const isListComplete = !problems.some(isError)
    round.topics = listed.filter((_, index) => verdicts[index])
    round.topics = await this.acls.protect(link, round.topics, problems)
    const selected = this.#select(round, round.topics, ({ name }) => `topic ${name}`)
    for (const chunk of chunksOf(selected, ITEMS_PER_ROUND_MAX)) {
      const described = await this.read(link, (source) =>
        describeSourceTopics(context, link, source, chunk, problems),
      )
      for (const { name } of chunk) this.#observable.delete(name)
      for (const { name, hiddenWrites } of described)
        if (hiddenWrites === null) this.#observable.add(name)
        else problems.push(errorProblem('topic', name, hiddenWrites))
      // The loss of a failover is then unknown.
      if (round.topics.some(({ name }) => !this.#observable.has(name))) this.covered = null
      const statuses = await partitionStatusOf(context, chunk)
      const unmatched = new Set(statuses.filter(({ isMatched }) => !isMatched).map(({ topic }) => topic))
      problems.push(
        ...(await this.change(link, () => syncTopics(context, link, described.filter(isCopied), unmatched))),
      )
      if (round.kind === 'periodic') continue
      for (const name of unmatched)
        problems.push(errorProblem('topic', name, 'it has a partition that is not being mirrored'))
      problems.push(...described.flatMap(configWarningsOf))
    }
    const counts = new Map(
      mirrorTopicsOf(context, link.name).map(({ name, partitions }) => [name, partitions.length]),
    )
    if (
      isListComplete &&
      listed.every(
        ({ name, partitionCount }) => this.#observable.has(name) && partitionCount <= (counts.get(name) ?? 0),
      )
    )
      this.covered = { atMs: startMs, names: listed.map(({ name }) => name) }
  }

  async #listGroups(round: Round): Promise<void> {
    const { link, problems, kind } = round
    const groups = await this.read(link, (source) =>
      kind === 'periodic'
        ? listSourceGroups(link, source, problems, PERIODIC_RETRY)
        : listAllSourceGroups(link, source, problems),
    )
    round.groups = groups
    const groupIds = new Set(groups.map(({ groupId }) => groupId))
    this.#offsets.retainOnly(groupIds)
    this.activity.retainOnly(groupIds)
  }

  async #copyOffsets(round: Round, promoted: ReadonlySet<string> | null): Promise<void> {
    const { link, problems, kind, groups } = round
    const isFinal = kind === 'final'
    const context = this.#context
    const topics = new Set(round.topics.map(({ name }) => name).filter((name) => promoted?.has(name) ?? true))
    if (topics.size === 0) return
    const statuses = await partitionStatusOf(
      context,
      Array.from(topics, (name) => ({ name })),
    )
    const endOffsets = new Map(
      statuses.flatMap(({ topic, partition, isMatched, endOffset }) =>
        isMatched ? [[partitionKey(topic, partition), endOffset!]] : [],
      ),
    )
    const orphans = isFinal
      ? await asOwner(context, link, (local) => listOrphanedGroups(link, local, groups, topics))
      : []
    const selected = this.#select(
      round,
      [...groups.filter(({ type }) => type !== 'share'), ...orphans],
      ({ groupId }) => `group ${groupId}`,
    )
    for (const chunk of chunksOf(selected, GROUPS_PER_STEP_MAX)) {
      const results = await this.read(link, (source) =>
        mapInChunks(chunk, (group) => readGroupOffsets(link, source, group, topics, isFinal)),
      )
      const copy = (local: Cluster) =>
        mapInChunks(results, async (group) => {
          if ('severity' in group) return group
          this.activity.observe(group)
          const unprotected = group.offsets.length > 0 && this.acls.groupObstacle(link, group.groupId)
          if (unprotected) return unprotected
          const obstacle = isFinal ? promotionObstacle(group, endOffsets) : null
          if (obstacle !== null) return errorProblem('group', group.groupId, obstacle)
          return this.#offsets.copy(context, link, local, group, endOffsets, kind)
        })
      for (const problem of await this.change(link, () => asOwner(context, link, copy)))
        if (problem !== null) problems.push(problem)
    }
    if (isFinal) problems.push(...(await memberProblems(link, this, groups, topics)))
    if (kind !== 'periodic')
      for (const { groupId, type } of groups) if (type === 'share') problems.push(shareGroupWarning(groupId))
  }

  #copyAcls({ link, topics, groups, kind, problems }: Round): Promise<void> {
    const groupIds = groups.map(({ groupId }) => groupId)
    return this.acls.run(link, { topics, groupIds, isFinal: kind !== 'periodic' }, problems)
  }
}

/** Returns why the offsets of a group cannot be final, or null if they are. */
function promotionObstacle(
  { hasMembers, offsets }: GroupOffsets,
  endOffsets: ReadonlyMap<string, number>,
): string | null {
  if (hasMembers && offsets.length > 0)
    return 'it still has members at the source: stop them, or wait for their session timeout'
  const isMirrored = offsets.every(({ topic, partition }) => endOffsets.has(partitionKey(topic, partition)))
  return isMirrored ? null : 'it has offsets in a partition that is not being mirrored'
}

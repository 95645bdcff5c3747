import { chunksOf, isSameJson } from '../../../base/collections.ts'
import { SerialQueue } from '../../../base/serial-queue.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { ClientError } from '../../../kafka-client/client-error.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import { partitionKey } from '../../../kafka-client/topic-partition.ts'
import type { Link, MirrorPartitionStatus } from '../../../model/broker/link.ts'
import { linkOf } from '../../metadata/links.ts'
import { isFullyFenced } from '../../metadata/write-fence.ts'
import { readSourceAcls, syncAcls } from './acl-sync.ts'
import { ErasureCopier } from './erasure-sync.ts'
import { listSourceGroups, OffsetCopier, readGroupOffsets } from './group-sync.ts'
import {
  asOwner,
  type LinkContext,
  mapInChunks,
  mirrorTopicsOf,
  partitionStatusOf,
  windowOf,
} from './link-context.ts'
import { errorProblem, LinkError, type LinkProblem } from './link-problem.ts'
import { SourceSession } from './source-session.ts'
import {
  configWarningsOf,
  describeSourceTopics,
  listSourceTopics,
  type SourceTopic,
} from './source-topics.ts'
import { storeConsistentTimes, syncTopics, topicObstacle } from './topic-sync.ts'

/** A round handles the configs of this many topics and the offsets of this many groups. Later rounds do the rest. */
const ITEMS_PER_ROUND_MAX = 500
const GROUPS_PER_STEP_MAX = 25
const READ_TIMEOUT_MS = 20_000

/** The state of one round of copying. */
interface Round {
  readonly link: Link
  /** Set for the last round before a promotion, which skips nothing and accepts no group with members. */
  readonly isFinal: boolean
  readonly problems: LinkProblem[]
  /** The groups that a later round handles. */
  readonly deferred: Set<string>
  topics: readonly SourceTopic[]
  groupIds: readonly string[]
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
  readonly #context: LinkContext
  readonly #session: SourceSession
  readonly #offsets = new OffsetCopier()
  readonly #erasures: ErasureCopier
  #roundCount = 0
  #isClosed = false

  constructor(context: LinkContext) {
    this.#context = context
    this.#session = new SourceSession(context)
    this.#erasures = new ErasureCopier(context, this)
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
   * @param promoted the local topics of a planned promotion
   */
  async run(link: Link, promoted: ReadonlySet<string> | null = null): Promise<readonly LinkProblem[]> {
    const startMs = this.#context.environment.monotonicMs()
    const round: Round = {
      link,
      isFinal: promoted !== null,
      problems: [],
      deferred: new Set(),
      topics: [],
      groupIds: [],
    }
    const attempt = async (subject: string, step: () => Promise<unknown>): Promise<boolean> => {
      try {
        await step()
        return true
      } catch (error) {
        if (!(error instanceof ClientError || error instanceof LinkError)) throw error
        round.problems.push(errorProblem('link', link.name, `failed to copy ${subject}: ${error.message}`))
        return false
      }
    }
    const hasTopics = await attempt('topics', () => this.#copyTopics(round))
    const hasOffsets = hasTopics && (await attempt('group offsets', () => this.#copyOffsets(round, promoted)))
    const names = new Set(round.topics.map(({ name }) => name))
    const hasErasures = await attempt('erasure requests', () =>
      this.#erasures.run(link, names, round.problems),
    )
    const isComplete = (await attempt('ACLs', () => this.#copyAcls(round))) && hasOffsets && hasErasures
    if (round.isFinal) return round.problems
    await attempt('progress', async () => {
      const context = this.#context
      const statuses = await partitionStatusOf(context, mirrorTopicsOf(context, link.name))
      round.problems.push(...(await this.change(link, () => storeConsistentTimes(context, link, statuses))))
    })
    this.#roundCount++
    if (isComplete) this.syncedMs = startMs
    const deferred = this.problems.filter(({ type, name }) => round.deferred.has(`${type} ${name}`))
    this.problems = [...round.problems, ...deferred]
    return this.problems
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
    if (round.isFinal) return items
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
    const listed = await this.read(link, (source) => listSourceTopics(context, link, source, problems))
    const verdicts = await new TimeSlice(context.environment).map(listed, isCopied)
    round.topics = listed.filter((_, index) => verdicts[index])
    const selected = this.#select(round, round.topics, ({ name }) => `topic ${name}`)
    for (const chunk of chunksOf(selected, ITEMS_PER_ROUND_MAX)) {
      const described = await this.read(link, (source) =>
        describeSourceTopics(context, link, source, chunk, problems),
      )
      const statuses = await partitionStatusOf(context, chunk)
      const unverified = new Set(statuses.filter((status) => !isVerified(status)).map(({ topic }) => topic))
      problems.push(
        ...(await this.change(link, () => syncTopics(context, link, described.filter(isCopied), unverified))),
      )
      if (!round.isFinal) continue
      for (const name of unverified)
        problems.push(errorProblem('topic', name, 'it has a partition that is not being mirrored'))
      problems.push(...described.flatMap(configWarningsOf))
    }
  }

  async #copyOffsets(round: Round, promoted: ReadonlySet<string> | null): Promise<void> {
    const { link, problems, isFinal } = round
    const context = this.#context
    const groups = await this.read(link, (source) => listSourceGroups(link, source))
    round.groupIds = groups.map(({ groupId }) => groupId)
    this.#offsets.retainOnly(new Set(round.groupIds))
    const topics = new Set(round.topics.map(({ name }) => name).filter((name) => promoted?.has(name) ?? true))
    const statuses = await partitionStatusOf(context, mirrorTopicsOf(context, link.name))
    const verified = statuses.filter((status) => isVerified(status) && status.endOffset !== null)
    const endOffsets = new Map(
      verified.map(({ topic, partition, endOffset }) => [partitionKey(topic, partition), endOffset!]),
    )
    const selected = this.#select(
      round,
      groups.filter(({ type }) => type !== 'share'),
      ({ groupId }) => `group ${groupId}`,
    )
    for (const chunk of chunksOf(topics.size === 0 ? [] : selected, GROUPS_PER_STEP_MAX)) {
      const results = await this.read(link, (source) =>
        mapInChunks(chunk, (group) => readGroupOffsets(link, source, group, topics, isFinal)),
      )
      const copy = (local: Cluster) =>
        mapInChunks(results, async (group) => {
          if ('severity' in group) return group
          if (isFinal && group.hasMembers && group.offsets.length > 0)
            return errorProblem(
              'group',
              group.groupId,
              'it still has members at the source: stop them, or wait for their session timeout',
            )
          if (
            isFinal &&
            group.offsets.some(({ topic, partition }) => !endOffsets.has(partitionKey(topic, partition)))
          )
            return errorProblem(
              'group',
              group.groupId,
              'it has offsets in a partition that is not being mirrored',
            )
          return this.#offsets.copy(context, link, local, group, endOffsets)
        })
      for (const problem of await this.change(link, () => asOwner(context, link, copy)))
        if (problem !== null) problems.push(problem)
    }
  }

  async #copyAcls({ link, groupIds }: Round): Promise<void> {
    if (!link.copiesAcls) return
    const acls = await this.read(link, readSourceAcls)
    await this.change(link, () => syncAcls(this.#context, link, acls, groupIds))
  }
}

/** Whether the partition's leader has compared its log with the source's, and found them equal. */
function isVerified({ state }: MirrorPartitionStatus): boolean {
  return state === 'mirroring'
}

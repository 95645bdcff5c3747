import { createHash } from 'node:crypto'
import { findDuplicates, getOrCreate, sumBy } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { LISTED_TOPICS_MAX, REPORT_STATES, type ReportState } from '../../model/broker/erasure.ts'
import type { Authorizer, Caller } from '../../model/security/access-control.ts'
import type { RequestOf, ResponseOf } from '../../protocol/api.ts'
import { apiError, ERROR_CODES, invalidRequest } from '../../protocol/error-codes.ts'
import {
  defaultDescribeLinkErasureResponse,
  defaultListLinkErasuresResponse,
} from '../../protocol/generated/links.ts'
import type { ClusterState } from '../metadata/cluster-entry.ts'
import { alterEntry, EntryWriteError } from '../metadata/cluster-entry-writes.ts'
import {
  ERASURES,
  isMirrorReport,
  MIRROR_REPORTS_MAX,
  type MirrorReport,
  parseMirrorReports,
} from '../metadata/erasure-entry.ts'
import { ERASURE_ENTRY_PREFIX, ERASURE_OWNER, ERASURE_REPORTS, erasureEntries } from '../metadata/erasures.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { writeFenceOf } from '../metadata/write-fence.ts'
import type { HandlersFor } from '../net/handler.ts'
import { erasureOf, isInvalidErasure, type StoredErasure, validErasuresOf } from './stored-erasure.ts'

/** One user can have this many of the reports on a request, so that it cannot displace those of other links. */
const REPORTS_PER_USER_MAX = 4
/** The length of the reports on all requests, above which no further link can report. */
const REPORTS_LENGTH_MAX = 2 * 1024 * 1024
/** A listing takes no further topic once it has this many entries. One topic adds at most about 30,000. */
const LISTED_REQUESTS_MAX = 20_000

const SUCCESS = apiError('NONE')
const STALE = apiError('REQUEST_TIMED_OUT', 'the controller is unavailable')

const topicNames = new WeakMap<StoredErasure, ReadonlySet<string>>()

type Reporter = Omit<MirrorReport, 'state'>

/** Returns what the links of other clusters have reported about their copies. A link that is down reports nothing. */
export function mirrorReportsOf({ clusterState }: ClusterState, id: string): readonly MirrorReport[] {
  return parseMirrorReports(clusterState.get(ERASURE_ENTRY_PREFIX + id)?.get(ERASURE_REPORTS)) ?? []
}

/** Returns the state of a link's report on a request. `isFull` is set if all reports have reached their size limit. */
function reportStateOf(reports: readonly MirrorReport[], reporter: Reporter, isFull: boolean): ReportState {
  const own = reports.find((report) => isFrom(report, reporter))
  if (own !== undefined) return own.state
  const hasSpace =
    !isFull &&
    reports.length < MIRROR_REPORTS_MAX &&
    reports.filter(({ user }) => user === reporter.user).length < REPORTS_PER_USER_MAX
  return hasSpace ? 'missing' : 'unwanted'
}

function isFrom(report: MirrorReport, { clusterId, link, user }: Reporter): boolean {
  return report.clusterId === clusterId && report.link === link && report.user === user
}

/**
 * Serves a cluster's erasure requests to the links of other clusters, and stores their reports. The guards of the APIs
 * check the link permission. A link learns only about the topics that its user may also read.
 */
export class LinkQueries {
  readonly #metadata: MetadataNode
  readonly #authorizer: Authorizer
  readonly #environment: Environment
  /** Reports that arrive together are stored in turn, because all but one would fail their compare-and-swap. */
  readonly #reports = new SerialQueue()

  constructor(metadata: MetadataNode, authorizer: Authorizer, environment: Environment) {
    this.#metadata = metadata
    this.#authorizer = authorizer
    this.#environment = environment
  }

  readonly handlers: HandlersFor<'ListLinkErasures' | 'DescribeLinkErasure' | 'ReportLinkErasure'> = {
    ListLinkErasures: (request, { connection }) => this.list(request, connection),
    DescribeLinkErasure: (request, { connection }) => this.describe(request, connection),
    ReportLinkErasure: (request, { connection }) => this.report(request, connection),
  }

  async list(
    request: RequestOf<'ListLinkErasures'>,
    caller: Caller,
  ): Promise<ResponseOf<'ListLinkErasures'>> {
    const response: ResponseOf<'ListLinkErasures'> = { ...defaultListLinkErasuresResponse(), ...SUCCESS }
    if (request.topics.length > LISTED_TOPICS_MAX)
      return { ...response, ...invalidRequest(`A request can have at most ${LISTED_TOPICS_MAX} topics`) }
    // A link concludes from an empty list that nothing must be erased, so a stale broker must not respond.
    if (!(await this.#metadata.barrier.pass())) return { ...response, ...STALE }
    const { image } = this.#metadata
    const slice = new TimeSlice(this.#environment)
    const all = validErasuresOf(image)
    const stateOf = this.#reportStates(reporterOf(request, caller))
    const hasInvalidRequests = ERASURES.invalidNames(image).length > 0
    let listedCount = 0
    for (const { name, digest: knownDigest } of request.topics) {
      if (listedCount >= LISTED_REQUESTS_MAX) break
      if (!this.#authorizer.allows(caller, 'read', 'topic', name)) {
        response.topics.push({ errorCode: ERROR_CODES.TOPIC_AUTHORIZATION_FAILED, digest: '', requests: [] })
        continue
      }
      const covering = all.filter((erasure) => covers(erasure, name))
      const digest = createHash('sha256')
        .update(covering.map(({ id }) => id).join())
        .digest('hex')
      const requests = await slice.map(digest === knownDigest ? [] : covering, (erasure) => ({
        id: erasure.id,
        originalId: erasure.followUpOf ?? erasure.id,
        isComplete: erasure.completion !== null,
        reportState: REPORT_STATES.indexOf(stateOf(erasure)),
      }))
      response.topics.push({ errorCode: ERROR_CODES.NONE, digest, requests })
      listedCount += requests.length
      if (slice.isExpired) await slice.next()
    }
    return { ...response, hasInvalidRequests, isReplaced: writeFenceOf(image)?.isReplaced === true }
  }

  describe(
    { id, topics }: RequestOf<'DescribeLinkErasure'>,
    caller: Caller,
  ): ResponseOf<'DescribeLinkErasure'> {
    const empty = defaultDescribeLinkErasureResponse()
    const names = topics.map(({ name }) => name)
    // Without duplicates, the size limit of an erasure request also limits the response.
    if (findDuplicates(names).size > 0) return { ...empty, ...invalidRequest('A topic is listed twice') }
    const found = this.#find(caller, id, names)
    if ('errorCode' in found) return { ...empty, ...found }
    const byId = new Map(found.erasure.topics.map((topic) => [topic.id, topic]))
    return {
      ...SUCCESS,
      createdMs: found.erasure.createdMs,
      salt: Buffer.from(found.erasure.salt, 'base64'),
      hashes: Buffer.from(found.erasure.hashes, 'base64'),
      topics: topics.map(({ name, topicId }) => {
        const topic = byId.get(topicId)
        // The caller's permission was checked for the name, so the ID must not select another topic.
        if (topic?.name !== name) return { endOffsets: [], partitions: null }
        const partitions = topic.offsets?.map((list) => ({ offsets: [...list] })) ?? null
        return { endOffsets: [...topic.endOffsets], partitions }
      }),
    }
  }

  report(request: RequestOf<'ReportLinkErasure'>, caller: Caller): Promise<ResponseOf<'ReportLinkErasure'>> {
    const report = { ...reporterOf(request, caller), state: request.isDone ? 'done' : 'pending' } as const
    return this.#reports.run(async () => {
      if (!isMirrorReport(report)) return invalidRequest('The cluster ID or the name of the link is invalid')
      const found = this.#find(caller, request.id, [request.topic])
      if ('errorCode' in found) return found
      const { id, owner } = found.erasure
      const state = this.#reportStates(report)(found.erasure)
      // A report only advances, so a link causes at most two writes for each request.
      if (state !== 'missing' && !(state === 'pending' && request.isDone)) return SUCCESS
      const { image } = this.#metadata
      const name = ERASURE_ENTRY_PREFIX + id
      const others = mirrorReportsOf(image, id).filter((other) => !isFrom(other, report))
      const expected = image.clusterState.get(name)!.get(ERASURE_REPORTS) ?? null
      const changes = [
        // The request may have been evicted in the meantime.
        { name: ERASURE_OWNER, operation: 'set', value: owner, expected: owner },
        { name: ERASURE_REPORTS, operation: 'set', value: JSON.stringify([...others, report]), expected },
      ] as const
      try {
        await alterEntry(this.#metadata, name, changes, false)
        return SUCCESS
      } catch (error) {
        if (!(error instanceof EntryWriteError)) throw error
        return apiError('REQUEST_TIMED_OUT', error.message)
      }
    })
  }

  #reportStates(reporter: Reporter): (erasure: StoredErasure) => ReportState {
    const { image } = this.#metadata
    const length = sumBy(erasureEntries(image), ([, configs]) => configs.get(ERASURE_REPORTS)?.length ?? 0)
    const isFull = length >= REPORTS_LENGTH_MAX
    return ({ id }) => reportStateOf(mirrorReportsOf(image, id), reporter, isFull)
  }

  /** Returns a request if it covers all of these topics and the caller may read them. The error hides which it lacks. */
  #find(caller: Caller, id: string, topics: readonly string[]) {
    const { image } = this.#metadata
    const notFound = apiError(
      'RESOURCE_NOT_FOUND',
      'No such request covers these topics, or you may not read them',
    )
    const erasure = isInvalidErasure(image, id) ? null : erasureOf(image, id)
    if (erasure?.kind !== 'keys' || topics.length === 0) return notFound
    const isReadable = (name: string) => this.#authorizer.allows(caller, 'read', 'topic', name)
    return topics.every((name) => isReadable(name) && covers(erasure, name)) ? { erasure } : notFound
  }
}

function reporterOf({ clusterId, link }: Omit<Reporter, 'user'>, { principal }: Caller): Reporter {
  return { clusterId, link, user: principal.name.slice(0, 100).replace(/\p{C}/gu, '?') }
}

/** Another cluster can still have the records of a deleted topic, so the name decides. A request without keys covers none. */
function covers(erasure: StoredErasure, name: string): boolean {
  const names = getOrCreate(topicNames, erasure, () => new Set(erasure.topics.map((topic) => topic.name)))
  return erasure.kind === 'keys' && names.has(name)
}

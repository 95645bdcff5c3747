import { defineRoute } from '../../../endpoint/define-route.ts'
import { type HttpRequest, jsonResponse } from '../../../endpoint/http-route.ts'
import { boolean } from '../../../endpoint/json-schemas.ts'
import { ignoreClientError } from '../../../kafka-client/client-error.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import type { ConsumedRecord } from '../../../kafka-client/record.ts'
import {
  deadLetterSource,
  isReferenceOnly,
  parseDeadLetterInfo,
  reasonFilter,
  toRedriveRecord,
} from '../../../kafka-client/retries/dead-letter.ts'
import {
  describeDeadLetterPartitions,
  isDeadLetterTopic,
  summarizeDeadLetters,
} from '../../../kafka-client/retries/dead-letter-topic.ts'
import { readOriginalRecord } from '../../../kafka-client/retries/original-record.ts'
import { Redrive, RedriveError } from '../../../kafka-client/retries/redrive.ts'
import type { Scanner } from '../../../kafka-client/search/record-scan.ts'
import { DEAD_LETTER_TOPIC_NAME, redriveGroupId } from '../../../model/formats/dead-letter-topics.ts'
import { httpProblemError } from '../../http/problem.ts'
import { EXAMPLE_RECORD } from '../../http/record-routes.ts'
import { TOPIC_PARAMETERS } from '../../http/record-schemas.ts'
import type { AdminContext } from '../admin-route.ts'
import { searchQuery, selectPage } from '../name-page.ts'
import {
  DEAD_LETTER_PAGE,
  DEAD_LETTER_SUMMARY,
  DEAD_LETTER_TOPICS,
  REASON_FILTER,
  REDRIVE_REQUEST,
  REDRIVE_RESULT,
} from './dead-letter-schemas.ts'
import { EXAMPLE_PAGE, SEARCH_QUERY, scannerOf, search, toFoundRecord } from './record-search.ts'

/**
 * The time limit for inspecting or redriving dead-letter topics in one request. The request then returns its
 * progress so far.
 */
const WORK_MS_MAX = 2000
const INSPECTED_TOPICS_MAX = 1000
const ORIGINALS_MAX = 100
const TEXT_LENGTH_MAX = 1024
const READS_TOPIC = {
  requires: { operation: 'read', type: 'topic', nameParameter: 'topic' },
  parameters: TOPIC_PARAMETERS,
} as const

const parameters = { topic: 'billing.dlq' }
const EXAMPLE_LETTER = {
  ...EXAMPLE_RECORD,
  ...parameters,
  value_bytes: 12,
  shortened: false,
  source: { kind: 'consumer', name: 'billing' },
  origin: { topic: 'orders', partition: 0, offset: 17 },
  reason: 'card declined',
  error: 'Error',
  redrives: 0,
  redriven: false,
  redrive_topic: 'billing.retry',
}

const listDeadLetterTopics = defineRoute('GET', '/v1/dead-letters', {
  summary: 'List dead-letter topics',
  description:
    'Returns the topics that you may read and whose names start with `dlq.` or end in `.dlq`, `-dlq`, `.dlt` or `-dlt`.',
  example: { response: { topics: [{ name: 'billing.dlq' }], next: null } },
  requires: 'authentication',
  query: {
    ...searchQuery('topics'),
    inspect: boolean(
      'Also return topics whose newest record is a dead letter. This reads each topic, so a page can be empty although `next` is set.',
      { default: false },
    ),
  },
  responseSchemas: { 200: DEAD_LETTER_TOPICS },
  async handle(request, { cluster, backend }: AdminContext) {
    const { query, isVisible } = request
    const { environment } = backend
    const { items, next } = await selectPage(
      environment,
      backend.topics,
      query.inspect ? { ...query, limit: INSPECTED_TOPICS_MAX } : query,
      ({ name }) =>
        (DEAD_LETTER_TOPIC_NAME.test(name) || (query.inspect && !name.startsWith('__'))) &&
        isVisible('read', 'topic', name),
    )
    const deadlineMs = environment.monotonicMs() + WORK_MS_MAX
    const scan = scannerOf(cluster, request)
    const topics = []
    for (const { name } of items) {
      if (await isDeadLetterTopic(scan, name).catch(ignoreClientError)) topics.push({ name })
      const isFull = topics.length === query.limit || environment.monotonicMs() > deadlineMs
      if (isFull && name !== items.at(-1)!.name) return jsonResponse(200, { topics, next: name })
    }
    return jsonResponse(200, { topics, next })
  },
})

/** Returns the partitions of a dead-letter topic, with their redrive progress if the caller may see it. */
function visiblePartitions(cluster: Cluster, { isVisible }: Pick<HttpRequest, 'isVisible'>, topic: string) {
  return describeDeadLetterPartitions(
    cluster,
    topic,
    isVisible('describe', 'group', redriveGroupId(topic)) ? 'current' : 'none',
  )
}

/** Truncates text from a dead letter's headers, which can be as large as a record. */
function clip(text: string): string {
  return text.slice(0, TEXT_LENGTH_MAX)
}

const getDeadLetterSummary = defineRoute('GET', '/v1/dead-letters/:topic', {
  summary: 'Summarize a dead-letter topic',
  description:
    'Returns how many records await a redrive, and why they failed. If you may not describe the group `TOPIC.redrive`, all records count as pending.',
  example: {
    parameters,
    response: {
      records: 1,
      pending: 1,
      newest_timestamp: EXAMPLE_RECORD.timestamp,
      reasons: [{ reason: 'card declined', count: 1 }],
    },
  },
  ...READS_TOPIC,
  responseSchemas: { 200: DEAD_LETTER_SUMMARY },
  async handle(request, { cluster }: AdminContext) {
    const { topic } = request.parameters
    const partitions = await visiblePartitions(cluster, request, topic)
    const { newestMs, reasons, unavailable, isOffsetCount, ...counts } = await summarizeDeadLetters(
      scannerOf(cluster, request),
      topic,
      partitions,
    )
    return jsonResponse(200, {
      ...counts,
      counts_offsets: isOffsetCount || undefined,
      unavailable_count: unavailable.length || undefined,
      newest_timestamp: newestMs ?? undefined,
      reasons: reasons.map(({ reason, count }) => ({ reason: clip(reason), count })),
    })
  },
})

const searchDeadLetters = defineRoute('GET', '/v1/dead-letters/:topic/records', {
  summary: 'List the dead letters of a topic',
  description:
    'Works like `searchRecords`, and adds the reason, origin and redrive state of each record. Supports the headers of Millrace, share groups, Kafka Connect and Spring Kafka. If you may not describe the group `TOPIC.redrive`, `redriven` is always false.',
  example: { parameters, response: { records: [EXAMPLE_LETTER], ...EXAMPLE_PAGE } },
  ...READS_TOPIC,
  query: {
    ...SEARCH_QUERY,
    reason: REASON_FILTER,
    pending: boolean('Select only dead letters that have not been redriven.', { default: false }),
  },
  responseSchemas: { 200: DEAD_LETTER_PAGE },
  async handle(request, { cluster }: AdminContext) {
    const { reason, pending } = request.query
    const hasReason = reasonFilter(reason)
    const partitions = await visiblePartitions(cluster, request, request.parameters.topic)
    const progress = new Map(partitions.map(({ partition, redriven }) => [partition, redriven]))
    const isRedriven = ({ partition, offset }: ConsumedRecord) =>
      progress.get(partition)?.has(offset) === true
    const page = await search(
      cluster,
      request,
      (record) => ({
        ...failureOf(record),
        redriven: isRedriven(record),
        reference: isReferenceOnly(record) ? record : null,
      }),
      (record) => !(pending && isRedriven(record)) && hasReason(record),
    )
    const records = await withOriginals(cluster, scannerOf(cluster, request), page.records)
    return jsonResponse(200, { ...page, records })
  },
})

/** Adds a preview of the original record to each dead letter that only refers to one, within a budget. */
async function withOriginals<Letter extends { reference: ConsumedRecord | null }>(
  cluster: Cluster,
  scan: Scanner,
  letters: readonly Letter[],
) {
  const deadlineMs = cluster.environment.monotonicMs() + WORK_MS_MAX
  const completed = []
  let readCount = 0
  for (const { reference, ...letter } of letters) {
    const original =
      reference &&
      (readCount++ < ORIGINALS_MAX && cluster.environment.monotonicMs() < deadlineMs
        ? await readOriginalRecord(cluster, scan, reference)
        : 'the record was not loaded with this page')
    completed.push(
      typeof original === 'string'
        ? { ...letter, original_error: clip(original) }
        : { ...letter, original: original ? toFoundRecord(original) : undefined },
    )
  }
  return completed
}

function failureOf(record: ConsumedRecord) {
  const {
    topic = null,
    partition = null,
    offset = null,
    reason = null,
    error = null,
    redrives = 0,
  } = parseDeadLetterInfo(record) ?? {}
  const source = deadLetterSource(record)
  const target = toRedriveRecord(record, null)
  return {
    source: source === null ? undefined : { kind: source.kind, name: clip(source.name) },
    origin:
      topic === null || partition === null || offset === null
        ? undefined
        : { topic: clip(topic), partition, offset },
    reason: reason && clip(reason),
    error: error && clip(error),
    redrives,
    redrive_topic: target && clip(target.topic),
  }
}

const redriveDeadLetters = defineRoute('POST', '/v1/dead-letters/:topic/redrive', {
  summary: 'Redrive dead letters',
  description:
    'Sends dead letters back for processing, for about two seconds per request. Each record is sent once, so you can safely repeat a request. You also need `write` on the destination, `write` on the transactional ID `TOPIC.redrive`, and `read` on the group of that name.',
  example: {
    parameters,
    request: { reason: 'declined' },
    response: {
      sent: [{ topic: 'billing.retry', records: 1 }],
      unconfirmed: [],
      unread: [],
      unverified: 0,
      unroutable: 0,
      selected: [{ partition: 0, offset: 0, end: 1 }],
      remaining: [],
    },
  },
  isReadOnly: ({ body }) => body.dry_run,
  ...READS_TOPIC,
  body: REDRIVE_REQUEST,
  // The Kafka requests check these too, but only after fencing any running redrive.
  *extraPermissions({ parameters, body }) {
    if (body.dry_run) return
    const name = redriveGroupId(parameters.topic)
    yield { operation: 'write', type: 'transactional-id', name }
    yield { operation: 'read', type: 'group', name }
    yield { operation: 'describe', type: 'group', name }
    if (body.to !== undefined) yield { operation: 'write', type: 'topic', name: body.to }
  },
  responseSchemas: { 200: REDRIVE_RESULT },
  async handle(request, { cluster, backend }: AdminContext) {
    const { environment } = backend
    // Audited first, because a redrive that fails may already have sent records.
    if (!request.body.dry_run) backend.recordChange(request, 'RedriveDeadLetters', [request.parameters.topic])
    const deadlineMs = environment.monotonicMs() + WORK_MS_MAX
    const redrive = new Redrive(cluster, request.parameters.topic, {
      ...request.body,
      onlyTo: request.body.only_to,
      copyFrom: request.body.copy_from,
      includeUnverified: request.body.include_unverified,
      dryRun: request.body.dry_run,
      scan: scannerOf(cluster, request),
      shouldStop: () => request.aborted.aborted || environment.monotonicMs() > deadlineMs,
    })
    const remaining = await redrive.run().catch((error) => {
      throw error instanceof RedriveError ? httpProblemError('conflict', error.message) : error
    })
    return jsonResponse(200, {
      sent: redrive.sent.map(({ topic, reader, records }) => ({
        topic: clip(topic),
        reader: reader && clip(reader),
        records,
      })),
      unconfirmed: Array.from(redrive.unconfirmedCounts, ([topic, records]) => ({
        topic: clip(topic),
        records,
      })),
      unread: Array.from(redrive.unreadCounts, ([reason, count]) => ({ reason: clip(reason), count })),
      unverified: redrive.unverifiedCount,
      unroutable: redrive.unroutableCount,
      selected: redrive.selected,
      remaining,
    })
  },
})

/** The routes that inspect and redrive dead-letter topics. */
export const DEAD_LETTER_ROUTES = {
  listDeadLetterTopics,
  getDeadLetterSummary,
  searchDeadLetters,
  redriveDeadLetters,
}

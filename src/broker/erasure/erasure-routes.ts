import { scanInBackground } from '../../base/background-scan.ts'
import { defineRoute, type UnboundRoute } from '../../endpoint/define-route.ts'
import { failWith } from '../../endpoint/http-problem.ts'
import { type HttpRequest, type HttpRoute, jsonResponse } from '../../endpoint/http-route.ts'
import { createIdempotencyProblem } from '../../endpoint/idempotency-problems.ts'
import { CURSOR_SCHEMA, pageLimit, string } from '../../endpoint/json-schemas.ts'
import { type AdminContext, bindAdminRoutes, type LoadBackend } from '../../gateway/admin/admin-route.ts'
import { gatewayProblemResponse, httpProblemError } from '../../gateway/http/problem.ts'
import { WRITE_FENCED_MESSAGE } from '../../model/broker/write-fence.ts'
import { CLUSTER_RESOURCE_NAME } from '../../model/security/access-control.ts'
import type { Permission } from '../../model/security/permissions.ts'
import { InvalidEntryError } from '../metadata/cluster-entry.ts'
import { EntryWriteError } from '../metadata/cluster-entry-writes.ts'
import { ERASURE_MATCHES_LEVEL } from '../metadata/erasure-entry.ts'
import { releaseLevelOf } from '../metadata/features.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { isWriteFenced } from '../metadata/write-fence.ts'
import { decodeKeys, selectTopics } from './erasure-preview.ts'
import { CREATE_REQUEST, DOCS, LIST, PREVIEW, PREVIEW_REQUEST, STATUS, SUMMARY } from './erasure-schemas.ts'
import { isOperator, mayView, ownerOf, statusOf, summaryOf } from './erasure-status.ts'
import type { LazyErasures } from './lazy-erasures.ts'
import { erasureOf, erasuresOf, type StoredErasure, validErasuresOf } from './stored-erasure.ts'

interface Components {
  readonly erasures: LazyErasures
  readonly metadata: MetadataNode
}
type Context = AdminContext & Components

const INVALID_ENTRY_MESSAGE =
  "the cluster metadata has an invalid entry: ask an operator to run 'millrace cluster health'"
const IDEMPOTENCY_MS = 24 * 60 * 60 * 1000

/** Returns the routes of `millrace erase`. `components` is called only while the broker has an admin backend. */
export function erasureRoutes(loadBackend: LoadBackend, components: () => Components): readonly HttpRoute[] {
  const routes: Record<string, UnboundRoute<AdminContext>> = {}
  for (const [id, route] of Object.entries({ createErasure, previewErasure, listErasures, getErasure }))
    routes[id] = {
      ...route,
      ...DOCS[id as keyof typeof DOCS],
      async handle(request, context) {
        const { erasures, metadata } = components()
        try {
          return await route.handle(request, { ...context, erasures, metadata })
        } catch (error) {
          if (!(error instanceof InvalidEntryError)) throw error
          // The error has the ID of a request that can belong to another user.
          return gatewayProblemResponse(
            'conflict',
            isOperator(request) ? error.message : INVALID_ENTRY_MESSAGE,
          )
        }
      },
    }
  return bindAdminRoutes('Erasure', routes, loadBackend)
}

/** A topic that is named in full is denied whether or not it exists. A pattern skips such topics. */
function namedTopicPermissions(topics: readonly string[] = []): Permission[] {
  return topics.flatMap((name) => (name.includes('*') ? [] : { operation: 'delete', type: 'topic', name }))
}

/** Makes sure that a request sees the topics, ACLs and erasures that were stored before it. */
async function passBarrier(metadata: MetadataNode): Promise<void> {
  if (!(await metadata.barrier.pass()))
    throw httpProblemError('not-ready', 'the controller is unavailable: retry shortly')
}

/** Returns the stored request of which `request` is a retry. @throws ProblemError if its key was used otherwise */
function findRetried(request: HttpRequest, { metadata, backend }: Context): StoredErasure | undefined {
  if (request.idempotency === undefined) return undefined
  const { key, requestHash } = request.idempotency
  const sinceMs = backend.environment.wallMs() - IDEMPOTENCY_MS
  const earlier = validErasuresOf(metadata.image).findLast(
    ({ idempotency, owner, createdMs }) =>
      idempotency?.key === key && owner === ownerOf(request) && createdMs > sinceMs,
  )
  const isSame = earlier === undefined || earlier.idempotency?.requestHash === requestHash
  return isSame ? earlier : failWith(createIdempotencyProblem('reused'))
}

const createErasure = defineRoute('POST', '/v1/erasures', {
  requires: 'authentication',
  extraPermissions: ({ body }) =>
    body.services
      ? [{ operation: 'alter', type: 'cluster', name: CLUSTER_RESOURCE_NAME }]
      : namedTopicPermissions(body.topics),
  isSelfAuditing: true,
  isIdempotent: true,
  rejectsFencing: true,
  body: CREATE_REQUEST,
  responseSchemas: { 202: SUMMARY },
  async handle(request, context: Context) {
    const { metadata, backend, cluster } = context
    const { keys: texts, key_encoding, topics, services, confirm } = request.body
    if (!confirm) throw httpProblemError('bad-request', 'an erasure cannot be undone: set confirm to true')
    if (services ? (texts ?? topics) !== undefined : texts === undefined)
      throw httpProblemError('bad-request', 'set either keys, with optional topics, or services')
    const keys = texts && decodeKeys(texts, key_encoding)
    await passBarrier(metadata)
    const earlier = findRetried(request, context)
    if (earlier !== undefined) return jsonResponse(202, summaryOf(request, earlier))
    if (isWriteFenced(metadata.image)) throw httpProblemError('cluster-fenced', WRITE_FENCED_MESSAGE)
    const selection = keys && (await selectTopics(metadata, backend.environment, request.isVisible, topics))
    // The count comes first, so that a request is stored soon after its end offsets were read.
    const matches =
      keys && (await context.erasures.counter.count({ cluster, request, topics: selection!, keys }))
    const stored = releaseLevelOf(metadata.image) >= ERASURE_MATCHES_LEVEL ? matches : undefined
    const erasures = await context.erasures.load()
    const owner = ownerOf(request)
    try {
      const prepared = await (keys ? erasures.prepare(selection!.covered, keys) : erasures.prepareServices())
      const erasure = { ...prepared, topics: [...prepared.topics, ...(selection?.deleted ?? [])] }
      const audit = () =>
        backend.recordChange(request, 'createErasure', [
          erasure.id,
          ...erasure.topics.map(({ name }) => name),
        ])
      await erasures
        .submit(erasure, owner, { idempotency: request.idempotency, matches: stored })
        .catch((error) => {
          // Without a response from the controller, the request may still take effect.
          if (error.kind === 'unavailable') audit()
          throw error
        })
      audit()
      return jsonResponse(202, summaryOf(request, { ...erasure, owner, matches, completion: null }))
    } catch (error) {
      if (!(error instanceof EntryWriteError)) throw error
      return gatewayProblemResponse(error.kind === 'rejected' ? 'conflict' : 'unavailable', error.message)
    }
  },
})

const previewErasure = defineRoute('POST', '/v1/erasures/preview', {
  requires: 'authentication',
  extraPermissions: ({ body }) => namedTopicPermissions(body.topics),
  isSelfAuditing: true,
  isReadOnly: true,
  body: PREVIEW_REQUEST,
  responseSchemas: { 200: PREVIEW },
  async handle(request, { metadata, backend, cluster, erasures }: Context) {
    const { body, isVisible } = request
    const keys = body.keys && decodeKeys(body.keys, body.key_encoding)
    await passBarrier(metadata)
    const { covered, deleted, denied } = await selectTopics(
      metadata,
      backend.environment,
      isVisible,
      body.topics,
    )
    const topics = [...new Set([...covered, ...deleted].map(({ name }) => name))]
    const query = {
      cluster,
      request,
      topics: { covered, deleted },
      findsNearMisses: body.key_encoding === 'utf8',
    }
    const page = keys
      ? await erasures.counter.dryRun({ ...query, keys }, body.cursor)
      : { matches: [], matched_keys: [], near_misses: [], next: null }
    return jsonResponse(200, { topics, denied_topics: denied, ...page })
  },
})

const listErasures = defineRoute('GET', '/v1/erasures', {
  requires: 'authentication',
  query: { cursor: CURSOR_SCHEMA, limit: pageLimit('The maximum number of requests per page.') },
  responseSchemas: { 200: LIST },
  async handle(request, { metadata, backend }: Context) {
    const { cursor, limit } = request.query
    const positionOf = ({ createdMs, id }: StoredErasure) => `${String(createdMs).padStart(16, '0')}${id}`
    const all = erasuresOf(metadata.image)
      .map((erasure) => ({ erasure, position: positionOf(erasure) }))
      .filter(({ position }) => cursor === '' || position < cursor)
      .sort((a, b) => (a.position < b.position ? 1 : -1))
    const erasures: ReturnType<typeof summaryOf>[] = []
    let last = ''
    let next: string | null = null
    await scanInBackground(backend.environment, all, ({ erasure, position }) => {
      if (next !== null || !mayView(request, erasure)) return
      if (erasures.length === limit) next = last
      else erasures.push(summaryOf(request, erasure))
      last = position
    })
    return jsonResponse(200, { erasures, next })
  },
})

const getErasure = defineRoute('GET', '/v1/erasures/:id', {
  requires: 'authentication',
  parameters: { id: string('The ID of the request.', { maxLength: 64 }) },
  responseSchemas: { 200: STATUS },
  async handle(request, { metadata, erasures }: Context) {
    const find = () => {
      const erasure = erasureOf(metadata.image, request.parameters.id)
      return erasure !== null && mayView(request, erasure) ? erasure : null
    }
    if (find() === null) await passBarrier(metadata)
    const erasure = find()
    if (erasure === null)
      return gatewayProblemResponse('not-found', 'no such erasure request: it has expired, or is not yours')
    return jsonResponse(200, await statusOf(request, erasure, await erasures.load()))
  },
})

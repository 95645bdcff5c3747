import { isSameJson } from '../../../base/collections.ts'
import { defineRoute, type UnboundRoute } from '../../../endpoint/define-route.ts'
import { requireAccess } from '../../../endpoint/http-problem.ts'
import { type HttpRequest, type HttpRoute, jsonResponse } from '../../../endpoint/http-route.ts'
import { arrayOf, boolean, exactObject, integer, object } from '../../../endpoint/json-schemas.ts'
import { type AdminContext, bindAdminRoutes, type LoadBackend } from '../../../gateway/admin/admin-route.ts'
import { onCluster } from '../../../gateway/admin/cluster/schemas.ts'
import { gatewayProblemResponse } from '../../../gateway/http/problem.ts'
import type { Link } from '../../../model/broker/link.ts'
import { linkOf } from '../../metadata/links.ts'
import type { LazyLinkControl } from './lazy-link-control.ts'
import type { LinkClient } from './link-client.ts'
import { mirrorTopicsOf, storedLink } from './link-context.ts'
import { linkFromDefinition } from './link-definition.ts'
import { isError, LinkError, type LinkProblem, visibleProblems } from './link-problem.ts'
import {
  CHECK_SCHEMA,
  CHOSEN_TOPICS,
  GRANT_WRITES,
  LINK_DEFINITION_SCHEMA,
  LINK_PARAMETERS,
  LINK_SCHEMA,
  PROMOTION_SCHEMA,
  REPAIR_REQUEST_SCHEMA,
  REPAIR_SCHEMA,
  VERIFICATION_SCHEMA,
  VERIFY_REQUEST_SCHEMA,
} from './link-schemas.ts'
import { describeLink } from './link-status.ts'
import { linkedTopicsOf } from './link-verify.ts'
import { settlePendingWrites } from './pending-writes.ts'

type Request = HttpRequest<{ readonly name: string }>

const DEFINITION = { bootstrap: ['kafka.example:9092'], topics: ['*'] }
const STATUS = {
  name: 'kafka',
  ...DEFINITION,
  source_cluster_id: 'MkU3OEVBNTcwNTJENDM2Qk',
  exclude_topics: [],
  prefix: '',
  groups: ['*'],
  exclude_groups: [],
  copy_acls: false,
  state: 'mirroring',
  topic_count: 12,
  lag_records: 40,
  lag_seconds: 3.2,
  sync_age_seconds: 3.1,
  problems: [],
}
const parameters = { name: 'kafka' }
const READS = { requires: { operation: 'describe', type: 'cluster' } } as const
const CHANGES = { ...onCluster('alter'), parameters: LINK_PARAMETERS }
const RETURNS_LINK = { responseSchemas: { 200: LINK_SCHEMA }, example: { parameters, response: STATUS } }
const PROMOTES = {
  ...CHANGES,
  isBodyOptional: true,
  responseSchemas: { 200: PROMOTION_SCHEMA },
  example: {
    parameters,
    request: {},
    response: { is_complete: true, lag_seconds: 3.2, topics: [], write_rules: [], problems: [] },
  },
}

function audit(
  { context }: LinkClient,
  { principal, clientHost }: Request,
  api: string,
  names: readonly string[],
): void {
  context.security.audit?.recordChange({ principal, clientHost, listenerName: 'HTTP' }, api, names)
}

/** Runs a change and audits it, unless it has certainly not happened. */
async function audited<Result>(
  client: LinkClient,
  request: Request,
  api: string,
  names: readonly string[],
  change: Promise<Result>,
): Promise<Result> {
  try {
    const result = await change
    audit(client, request, api, names)
    return result
  } catch (error) {
    if (!(error instanceof LinkError) || error.type === 'unavailable') audit(client, request, api, names)
    throw error
  }
}

/** Returns a link's name and the addresses that a broker contacts for it. They are audited even if no link is stored. */
function auditedNames({ name, bootstrap, services }: Link): readonly string[] {
  return [name, ...bootstrap, ...(services?.urls ?? [])]
}

async function respondWithLink(client: LinkClient, { parameters, isVisible }: Request) {
  return jsonResponse(200, await describeLink(client, storedLink(client.context, parameters.name), isVisible))
}

/** Runs one attempt of a promotion or failover. Making a topic writable is a change of its configs. */
async function promote(
  client: LinkClient,
  request: Request,
  api: string,
  chosen: readonly string[] | undefined,
  grantsWrites: boolean,
  attempt: () => Promise<readonly LinkProblem[]>,
) {
  const { name } = request.parameters
  const before = storedLink(client.context, name)
  const mirrors = mirrorTopicsOf(client.context, name).filter((topic) => chosen?.includes(topic.name) ?? true)
  for (const topic of mirrors)
    requireAccess(request, { operation: 'alter-configs', type: 'topic', name: topic.name })
  const { lag_seconds, mirror_topics } = await describeLink(client, before, () => true)
  const topics = mirror_topics.filter((topic) => chosen?.includes(topic.name) ?? true)
  const running = attempt()
  // An attempt that only finds the source busy changes nothing.
  const isUnchanged = await running.then(
    () => isSameJson(linkOf(client.context.metadata.image, name), before),
    () => false,
  )
  const problems = await (isUnchanged
    ? running
    : audited(client, request, api, [name, ...mirrors.map((topic) => topic.name)], running))
  const auditGrant = (ids: readonly string[]) => audit(client, request, 'GrantLinkWrites', [name, ...ids])
  return jsonResponse(200, {
    is_complete: !problems.some(isError),
    lag_seconds,
    topics,
    write_rules: await settlePendingWrites(client.context, name, chosen, grantsWrites ? auditGrant : null),
    problems: visibleProblems(problems, request.isVisible),
  })
}

const pauseRoute = (action: 'pause' | 'resume', summary: string, description: string) =>
  defineRoute('POST', `/v1/links/:name/${action}`, {
    summary,
    description,
    ...CHANGES,
    ...RETURNS_LINK,
    async handle(request, client: LinkClient) {
      const { name } = request.parameters
      const isPaused = action === 'pause'
      await audited(
        client,
        request,
        isPaused ? 'PauseLink' : 'ResumeLink',
        [name],
        client.call('setPaused', { name, isPaused }),
      )
      return respondWithLink(client, request)
    },
  })

const ROUTES = {
  listLinks: defineRoute('GET', '/v1/links', {
    summary: 'List links',
    description: 'Returns the settings, state and lag of every link.',
    ...READS,
    responseSchemas: {
      200: object('Links', {
        description: 'The links of the cluster.',
        properties: { links: arrayOf(LINK_SCHEMA, 'The links, sorted by name.') },
      }),
    },
    example: { response: { links: [STATUS] } },
    async handle({ isVisible }, client: LinkClient) {
      const names = [...client.context.metadata.image.links.keys()].sort()
      const links = await Promise.all(
        names.map((name) => describeLink(client, storedLink(client.context, name), isVisible)),
      )
      return jsonResponse(200, { links: links.map(({ mirror_topics: _, ...link }) => link) })
    },
  }),
  getLink: defineRoute('GET', '/v1/links/:name', {
    summary: 'Get a link',
    description: 'Returns the settings of a link, and the state and lag of each of its partitions.',
    ...READS,
    parameters: LINK_PARAMETERS,
    ...RETURNS_LINK,
    handle: (request, client: LinkClient) => respondWithLink(client, request),
  }),
  putLink: defineRoute('PUT', '/v1/links/:name', {
    summary: 'Create or replace a link',
    description:
      'Verifies the source, and then stores the link with you as its owner. If the check finds an error, the status is 409 and nothing changes. `problems` has the warnings of the check.',
    ...CHANGES,
    query: { create_only: boolean('Fails if the link exists.', { default: false }) },
    body: LINK_DEFINITION_SCHEMA,
    responseSchemas: { 200: LINK_SCHEMA },
    example: { parameters, request: DEFINITION, response: STATUS },
    async handle(request, client: LinkClient) {
      const { name } = request.parameters
      const previous = linkOf(client.context.metadata.image, name)
      if (previous !== null && request.query.create_only)
        throw new LinkError('already-exists', `link ${name} already exists`)
      const link = linkFromDefinition(client.context, request, name, request.body, previous)
      audit(client, request, 'CheckLink', auditedNames(link))
      const { attach: attaches = false, login, tls } = request.body
      const hasSecret = (login?.password ?? tls?.key) !== undefined
      const saving = client.call('save', { link, previous, attaches, hasSecret })
      const names = [...auditedNames(link), ...link.topics]
      const warnings = await audited(
        client,
        request,
        previous === null ? 'CreateLink' : 'AlterLink',
        names,
        saving,
      )
      const described = await describeLink(
        client,
        linkOf(client.context.metadata.image, name) ?? link,
        request.isVisible,
      )
      return jsonResponse(200, { ...described, problems: visibleProblems(warnings, request.isVisible) })
    },
  }),
  checkLink: defineRoute('POST', '/v1/links/:name/check', {
    summary: 'Check a link',
    description:
      'Returns what a link with these settings would and would not copy. The link need not exist, and nothing changes.',
    requires: { operation: 'alter', type: 'cluster' },
    isReadOnly: true,
    parameters: LINK_PARAMETERS,
    body: LINK_DEFINITION_SCHEMA,
    responseSchemas: { 200: CHECK_SCHEMA },
    example: {
      parameters,
      request: DEFINITION,
      response: {
        source_cluster_id: STATUS.source_cluster_id,
        topics: [],
        groups: ['billing'],
        problems: [],
      },
    },
    async handle(request, client: LinkClient) {
      const { name } = request.parameters
      // Without the stored link, a check cannot use stored secrets.
      const link = linkFromDefinition(client.context, request, name, request.body, null)
      audit(client, request, 'CheckLink', auditedNames(link))
      const { sourceClusterId, topics, groups, problems } = await client.call('check', {
        link,
        attaches: request.body.attach ?? false,
      })
      return jsonResponse(200, {
        source_cluster_id: sourceClusterId,
        topics: topics.map(({ name, sourceName, action, partitionCount, sizeBytes }) => ({
          name,
          source_topic: sourceName,
          action,
          partitions: partitionCount,
          size_bytes: sizeBytes,
        })),
        groups,
        problems,
      })
    },
  }),
  pauseLink: pauseRoute('pause', 'Pause a link', 'Stops all copying. The mirror topics stay read-only.'),
  resumeLink: pauseRoute('resume', 'Resume a link', 'Continues to copy where the link was paused.'),
  verifyLink: defineRoute('POST', '/v1/links/:name/verify', {
    summary: 'Compare topics with the source',
    description:
      'Starts or polls a comparison of the records and group offsets, which reads both clusters. Of a promoted topic, it compares the offsets below the switch. A mirror partition that differs stops. Also needs `read` on the topics.',
    ...CHANGES,
    body: VERIFY_REQUEST_SCHEMA,
    responseSchemas: { 200: VERIFICATION_SCHEMA },
    example: {
      parameters,
      request: { max_age_ms: 0 },
      response: { is_complete: true, partition_count: 12, group_count: 2, offsets_left: 0, problems: [] },
    },
    async handle(request, client: LinkClient) {
      const { name } = request.parameters
      const { topics = null, max_age_ms, bytes_per_second_max = null } = request.body
      for (const topic of linkedTopicsOf(client.context, storedLink(client.context, name), topics))
        requireAccess(request, { operation: 'read', type: 'topic', name: topic.name })
      const result = await client.call('verify', {
        name,
        topics,
        ageMsMax: max_age_ms,
        bytesPerSecondMax: bytes_per_second_max,
      })
      return jsonResponse(200, {
        is_complete: result.isComplete,
        partition_count: result.partitionCount,
        group_count: result.groupCount,
        offsets_left: result.leftCount,
        problems: visibleProblems(result.problems, request.isVisible),
      })
    },
  }),
  promoteLink: defineRoute('POST', '/v1/links/:name/promote', {
    summary: 'Promote mirror topics',
    description:
      'Makes one attempt at a planned switch. If the source is idle and a comparison shows that the mirrors equal it, copies the offsets and configs once more and makes the topics writable. The status is 409 if a partition is `diverged` or `overtaken`. Also needs `alter-configs` on the topics.',
    ...PROMOTES,
    body: exactObject('LinkPromotionRequest', {
      properties: {
        topics: CHOSEN_TOPICS,
        grant_writes: GRANT_WRITES,
        quiet_ms: integer(
          'How long no client of the source must have written or committed. Unless it is 0, a client that pauses for longer must have been idle for twice its pause, at most 90 s.',
          {
            minimum: 0,
            maximum: 15_000,
            default: 2_000,
          },
        ),
        dry_run: boolean("Promotes nothing, and checks only what does not depend on the source's clients.", {
          default: false,
        }),
      },
      required: [],
    }),
    handle(request, client: LinkClient) {
      const { topics, dry_run: isDryRun } = request.body
      const quietMs = isDryRun ? null : request.body.quiet_ms
      return promote(client, request, 'PromoteLink', topics, request.body.grant_writes && !isDryRun, () =>
        client.call('promote', { name: request.parameters.name, topics: topics ?? null, quietMs }),
      )
    },
  }),
  failOverLink: defineRoute('POST', '/v1/links/:name/failover', {
    summary: 'Fail over mirror topics',
    description:
      'Makes the topics writable without contacting the source. Records that were not mirrored are lost, and open transactions are aborted. `problems` lists what was not checked. Also needs `alter-configs` on the topics.',
    ...PROMOTES,
    body: exactObject('LinkFailoverRequest', {
      properties: { topics: CHOSEN_TOPICS, grant_writes: GRANT_WRITES },
      required: [],
    }),
    handle(request, client: LinkClient) {
      const { topics } = request.body
      return promote(client, request, 'FailOverLink', topics, request.body.grant_writes, () =>
        client.call('failover', { name: request.parameters.name, topics: topics ?? null }),
      )
    },
  }),
  repairLink: defineRoute('POST', '/v1/links/:name/repair', {
    summary: 'Repair mirror partitions',
    description:
      'Accepts the gaps of mirror partitions, or discards their records and copies them again. Also needs `delete` on the topics.',
    ...CHANGES,
    body: REPAIR_REQUEST_SCHEMA,
    responseSchemas: { 200: REPAIR_SCHEMA },
    example: {
      parameters,
      request: { action: 'copy_again' },
      response: { partitions: [{ topic: 'orders', partition: 3 }] },
    },
    async handle(request, client: LinkClient) {
      const { name } = request.parameters
      const {
        action,
        topics = null,
        partitions = null,
        is_erased_at_source: isErasedAtSource = false,
      } = request.body
      if (topics === null && (partitions !== null || isErasedAtSource))
        throw new LinkError('bad-request', 'partitions and is_erased_at_source need topics')
      const names = topics ?? mirrorTopicsOf(client.context, name).map((topic) => topic.name)
      for (const topic of names) requireAccess(request, { operation: 'delete', type: 'topic', name: topic })
      const repairing = client.call('repair', { name, action, topics: names, partitions, isErasedAtSource })
      const api = action === 'copy_again' ? 'CopyMirrorAgain' : 'AcceptMirrorGap'
      return jsonResponse(200, {
        partitions: await audited(client, request, api, [name, ...names], repairing),
      })
    },
  }),
  deleteLink: defineRoute('DELETE', '/v1/links/:name', {
    summary: 'Remove a link',
    description: 'Removes a link that has no mirror topics. Promoted topics, offsets and ACLs stay.',
    ...CHANGES,
    responseSchemas: {
      200: object('LinkRemoval', {
        description: 'The link was removed.',
        properties: { deleted: boolean('Always true.') },
      }),
    },
    example: { parameters, response: { deleted: true } },
    async handle(request, client: LinkClient) {
      const { name } = request.parameters
      await audited(client, request, 'DeleteLink', [name], client.call('remove', { name }))
      return jsonResponse(200, { deleted: true })
    },
  }),
}

/** Returns the routes under `/v1/links`. `control` is called only while `loadBackend` has a backend. */
export function linkRoutes(loadBackend: LoadBackend, control: () => LazyLinkControl): readonly HttpRoute[] {
  const routes: Record<string, UnboundRoute<AdminContext>> = {}
  for (const [id, route] of Object.entries(ROUTES))
    routes[id] = {
      ...route,
      async handle(request) {
        try {
          return await route.handle(request, await control().load())
        } catch (error) {
          if (!(error instanceof LinkError)) throw error
          return gatewayProblemResponse(error.type, error.message)
        }
      },
    }
  return bindAdminRoutes('Links', routes, loadBackend)
}
